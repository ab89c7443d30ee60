/** A transition drains, closes and reopens its volume through a guard, which is valid until it ends. */
import { assert } from '../../src/base/assert.ts';
import type { TidemarkError } from '../../src/base/errors.ts';
import type { Clock } from '../../src/env/env.ts';
import type { NamedVolume } from '../cluster/io/directory.ts';
import type { Heartbeats } from '../cluster/io/heartbeats.ts';
import { epochOnceClosed } from '../log/take-over/io/run.ts';
import type { TakenOver } from '../log/take-over/taken-over.ts';
import type { Peer } from '../peers/messages.ts';
import type { TakeOverHow, VolumeOpener } from './opener.ts';
import type { OpenedVolume, VolumeRegistry } from './registry.ts';
import type { SlotTurn, VolumeSlot } from './slot.ts';
import { REOPENING } from './transitions.ts';

export interface Reopening extends Pick<TakeOverHow, 'force' | 'rewindTo' | 'openAboveLsn'> {
  /** Returns the volume to take over. It is called after the close. */
  readonly find: () => NamedVolume | Promise<NamedVolume>;
  /** Runs after the takeover, while requests for the name still wait. */
  readonly beforeOpening?: (takenOver: TakenOver) => void | Promise<void>;
}

interface SlotGuardParts {
  readonly name: string;
  readonly slot: VolumeSlot<OpenedVolume>;
  readonly turn: SlotTurn;
  readonly registry: VolumeRegistry;
  readonly opener: VolumeOpener;
  readonly heartbeats: Heartbeats;
  readonly clock: Clock;
}

export class SlotGuard {
  readonly #held: SlotGuardParts;

  constructor(parts: SlotGuardParts) {
    this.#held = parts;
  }

  /** True while an operation that is going to write keeps the volume open. */
  get isKept(): boolean {
    return this.#parts.slot.isKept;
  }

  /** Returns the volume once an opening in progress has ended, or null if it is not open here. */
  async current(): Promise<OpenedVolume | null> {
    const { registry, name } = this.#parts;
    return (await registry.peek(name)?.catch(() => null)) ?? null;
  }

  /** Works like `OpenVolumes.get`, which would wait for a planned failover that calls it. */
  async open(): Promise<OpenedVolume> {
    const { registry, opener, name } = this.#parts;
    return (await registry.enter(name, (onEnded) => opener.openByName(name, onEnded))).opening;
  }

  /** Directs requests to the next primary of a planned failover, or with null, no longer. */
  directTo(next: Peer | null): void {
    this.#parts.turn.next = next;
  }

  /** Holds back new batches until the volume is closed, and gives open transactions `timeoutMs` to end. */
  async drain(timeoutMs: number): Promise<void> {
    await (await this.current())?.engine.drain(timeoutMs);
  }

  /** Works like `drain`, but lets batches continue and returns false if a transaction outlasts it. */
  async tryDrain(timeoutMs: number): Promise<boolean> {
    return (await (await this.current())?.engine.tryDrain(timeoutMs)) ?? true;
  }

  /** Closes the volume, unless it is another than `only`. Its connections fail with `reason`. */
  close(reason: TidemarkError, only?: NamedVolume['volume']): Promise<void> {
    return this.#parts.slot.close(reason, only);
  }

  /**
   * Closes the volume and takes over the one that `find` returns. Existing connections fail with `reason`, and
   * new requests wait. Without `force`, it rejects with VOLUME_HELD if another node took the volume first.
   */
  async reopen(reason: TidemarkError, { find, beforeOpening, ...how }: Reopening): Promise<OpenedVolume> {
    const { slot, turn, opener, heartbeats, clock } = this.#parts;
    assert(REOPENING.includes(turn.by), `the transition '${turn.by}' must not reopen a volume`);
    const previous = this.current();
    const lastEpoch = await epochOnceClosed(previous, clock);
    const takeOver = async (named: NamedVolume): Promise<TakenOver> => {
      const ownLastEpoch = (await previous)?.log.volume === named.volume ? lastEpoch() : null;
      let takenOver = await opener.takeOver(named, { ...how, ownLastEpoch });
      // A clone's first run continues its parent's LSNs, so only its second can open above a given one.
      if (how.openAboveLsn !== undefined && takenOver.manifest.runs.length === 1)
        takenOver = await opener.takeOver(named, { ...how, ownLastEpoch: takenOver.epoch });
      await beforeOpening?.(takenOver);
      return takenOver;
    };
    const findAndTakeOver = async (): Promise<TakenOver> => {
      const named = await find();
      return how.force ? heartbeats.whileReopening(named.volume, () => takeOver(named)) : takeOver(named);
    };
    const replace = (): Promise<OpenedVolume> =>
      slot.replace(reason, (onEnded) => opener.open(findAndTakeOver, onEnded));
    // Until the name has moved to another volume, other nodes still look for the primary of this one.
    return (await previous)?.log.whileReopening(replace) ?? replace();
  }

  get #parts(): SlotGuardParts {
    const { turn, name } = this.#held;
    assert(turn.stage === 'running', `the transition '${turn.by}' of volume '${name}' has ended`);
    return this.#held;
  }
}
