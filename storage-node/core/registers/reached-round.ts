/** The forgetting round (src/register/forgetting.ts) that this node has reached, indexed for lookups. */
import { compareEpochs, type Epoch } from '../../../src/log/epoch.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { MemoryRegister } from '../../../src/messages/memory.ts';
import {
  FLOOR_WRITER,
  type ForgettingRound,
  type ForgottenValue,
  hasFloor,
  volumeOfKey,
} from '../../../src/register/forgetting.ts';
import type { MemoryItem } from './memory-items.ts';

export class ReachedRound {
  readonly value: ForgettingRound;
  readonly floor: Epoch;
  readonly #volumes: ReadonlySet<VolumeId | null>;
  readonly #values: ReadonlyMap<string, ForgottenValue>;

  constructor(round: ForgettingRound) {
    this.value = round;
    this.floor = { number: round.floor, writerId: FLOOR_WRITER };
    this.#volumes = new Set(round.volumes.map(({ volume }) => volume));
    this.#values = new Map(round.values.map((value) => [value.key, value]));
  }

  get isEmpty(): boolean {
    return this.#volumes.size === 0 && this.#values.size === 0;
  }

  listsVolume(volume: VolumeId): boolean {
    return this.#volumes.has(volume);
  }

  /** Returns whether the round forgets this state of a register. It spares a name that was used again. */
  covers({ key, promised, acceptedBallot, acceptedVersion }: MemoryRegister): boolean {
    if (this.isEmpty) return false;
    const listed = this.#values.get(key);
    if (listed === undefined) return this.#volumes.has(volumeOfKey(key));
    if (acceptedBallot === null) return this.isBelowFloor(promised);
    const order = compareEpochs(acceptedBallot, listed.acceptedBallot);
    return (order || acceptedVersion - listed.acceptedVersion) <= 0;
  }

  forgets(item: MemoryItem): boolean {
    return item.kind === 'segment' ? this.listsVolume(item.volume) : this.covers(item);
  }

  /** A node without a seat may have a copy from a repair or from an earlier seat, which no tombstone has replaced. */
  mayBeOutdatedAt(node: NodeId, key: string, members = this.value.members): boolean {
    return this.value.number > 0 && hasFloor(key) && !members.includes(node);
  }

  isBelowFloor(ballot: Epoch): boolean {
    return ballot.number < this.value.floor;
  }
}
