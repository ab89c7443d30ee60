/**
 * Finds what a node must forget after it has missed rounds, because its disk is an old image or damaged, or
 * because it was drained and switched off. The lists of those rounds no longer exist, so the node compares all that
 * it holds with the registers of the metadata nodes (witnesses.ts).
 *
 * Invariants
 * 1. Only what the node held before it asked can go. A volume has its record before it has any segment.
 * 2. A name or record that still exists takes the witness's value if that is newer. Other nodes may have forgotten
 *    the tombstone in between, and this node's old value would win against their empty registers.
 * 3. The node remembers nothing of its peers that a tombstone covers. They may have deleted it, because a late
 *    cleanup writes a forgotten tombstone again. They would then all take themselves for suspect.
 */
import { compareEpochs } from '../../../src/log/epoch.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { MemoryRegister } from '../../../src/messages/memory.ts';
import {
  hasFloor,
  keysOfVolume,
  RECORD_PREFIX,
  proofKeyOf,
  volumeOfKey,
} from '../../../src/register/forgetting.ts';
import type { Coroutine } from '../api/coroutine.ts';
import { isLiveRecord } from '../recovery/item-limit.ts';
import { parseItemName } from '../registers/memory-items.ts';
import type { NodeState, Remains } from './erase.ts';
import type { Witnesses } from './witnesses.ts';

type Held = Pick<Remains, 'volumes' | 'keys'>;

/** Returns what the missed rounds forgot. The node must not vote until that is erased. Throws UNAVAILABLE. */
export function* findMissed(
  state: NodeState,
  witnesses: Witnesses,
  members: readonly NodeId[],
): Coroutine<Remains> {
  const { ctx, registers, memory } = state;
  const held = heldBy(state);
  const asked = proofKeysOf(held);
  const gone = yield* witnesses.findAbsent(ctx, members, asked, ({ key, ballot, version, value }) => {
    if (!hasFloor(key)) return;
    if (!isLiveRecord(value)) forgetReportsUnder(state, key);
    const isOlder = ({ acceptedBallot, promised }: MemoryRegister): boolean =>
      compareEpochs(acceptedBallot ?? promised, ballot) < 0;
    ctx.persist(memory.forgetRegister(key, isOlder), []);
    if (registers.get(key).acceptedBallot === null) return;
    const found = {
      promised: ballot,
      acceptedBallot: ballot,
      acceptedVersion: version,
      value: new Uint8Array(value),
    };
    ctx.persist(registers.merge(key, found), []);
  });
  return remainsOf(held, gone);
}

/**
 * Returns the forgotten segments and remembered items that damage has brought back, by undoing their deletion. It
 * spares the node's registers, so the node may vote meanwhile. Throws UNAVAILABLE.
 */
export function* findRevived(state: NodeState, witnesses: Witnesses): Coroutine<Remains> {
  const { ctx, registers } = state;
  const held = heldBy(state);
  const asked = proofKeysOf(held).filter((key) => !registers.states().has(key));
  const gone = yield* witnesses.findAbsent(ctx, registers.round.value.members, asked, () => {});
  return { ...remainsOf(held, gone), isOwnGone: () => false };
}

function forgetReportsUnder({ ctx, memory }: NodeState, tombstoneKey: string): void {
  ctx.persist(memory.forget(`register/${tombstoneKey}`), []);
  const volume = volumeOfKey(tombstoneKey);
  if (volume === null) return;
  // The keys of later generations begin with those of the first.
  const prefixes = keysOfVolume({ volume, generation: 0 }).map((key) => `register/${key}`);
  for (const prefix of [`segment/${volume}/`, ...prefixes])
    for (const name of [...memory.names(prefix)]) ctx.persist(memory.forget(name), []);
}

function heldBy({ ctx, registers, memory }: NodeState): Held {
  const volumes = new Set([...ctx.segments.all()].map(({ volume }) => volume));
  const keys = new Set(registers.keys(''));
  for (const name of memory.names('')) {
    const subject = parseItemName(name);
    if (subject?.kind === 'segment') volumes.add(subject.volume);
    else if (subject !== null) keys.add(subject.key);
  }
  return { volumes: [...volumes], keys: [...keys] };
}

function proofKeysOf({ volumes, keys }: Held): readonly string[] {
  return volumes.map((volume) => RECORD_PREFIX + volume).concat(keys.flatMap((key) => proofKeyOf(key) ?? []));
}

function remainsOf({ volumes, keys }: Held, gone: ReadonlySet<string | null>): Remains {
  return {
    volumes: volumes.filter((volume) => gone.has(RECORD_PREFIX + volume)),
    keys: keys.filter((key) => gone.has(proofKeyOf(key))),
    isOwnGone: () => true,
    isRememberedGone: () => true,
  };
}
