/**
 * Deletes what this node has of forgotten volumes: segments, registers, and what it remembers of its peers'.
 *
 * Invariant: a tombstone goes only when no start can find the segment again. Its entries are durably deleted from
 * the store first, and a journaled deletion of its manifest cancels its entries in the journal (recovery.ts).
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { MemoryRegister } from '../../../src/messages/memory.ts';
import { keysOfVolume } from '../../../src/register/forgetting.ts';
import { type Coroutine, journaled, readRanges, writeStoreDurably } from '../api/coroutine.ts';
import type { DurableOp } from '../api/effects.ts';
import { discardSegment } from '../members/drops.ts';
import { removeData } from '../members/membership.ts';
import type { PeerMemory } from '../recovery/peer-memory.ts';
import type { Registers } from '../registers/acceptor.ts';
import type { NodeContext } from '../segment/context.ts';
import { SegmentHardStates } from '../segment/hard-state-ops.ts';

/** This bounds a step's time, and the size of a journal entry. */
const KEYS_PER_STEP = 100;

export interface NodeState {
  readonly ctx: NodeContext;
  readonly registers: Registers;
  readonly memory: PeerMemory;
}

export interface Remains {
  readonly volumes: readonly VolumeId[];
  readonly keys: readonly string[];
  /** Decides for each of `keys` whether this node's own state goes, and whether a remembered one does. */
  readonly isOwnGone: (item: MemoryRegister) => boolean;
  readonly isRememberedGone: (item: MemoryRegister) => boolean;
}

/** Returns what the node's round lists. */
export function listedRemains({ round }: Registers): Remains {
  const { volumes, values } = round.value;
  const reusable = new Set(values.map(({ key }) => key));
  return {
    volumes: volumes.map(({ volume }) => volume),
    keys: [...volumes.flatMap(keysOfVolume), ...reusable],
    // The floor cannot stand in for a higher promise.
    isOwnGone: (item) => round.covers(item) && (!reusable.has(item.key) || round.isBelowFloor(item.promised)),
    isRememberedGone: (item) => round.covers(item),
  };
}

/** Returns once the deletions are durable. Throws UNAVAILABLE if it must be repeated after the next tick. */
export function* erase(state: NodeState, remains: Remains): Coroutine<void> {
  const { ctx, registers, memory } = state;
  yield* eraseStored(ctx, remains.volumes);
  yield* inSteps(remains.volumes, (volume) => {
    for (const name of [...memory.names(`segment/${volume}/`)]) ctx.persist(memory.forget(name), []);
    for (const segment of [...ctx.segments.knownOf(volume)]) {
      ctx.segments.remove(segment);
      const cancelled: DurableOp = { kind: 'home', key: segment.keys.manifest, value: null };
      ctx.persist([cancelled, ...new SegmentHardStates(volume, segment.pg).dropAll()], []);
    }
  });
  yield* inSteps(remains.keys, (key) => {
    ctx.persist(memory.forgetRegister(key, remains.isRememberedGone), []);
    if (remains.isOwnGone(registers.itemOf(key))) ctx.persist(registers.remove(key), []);
  });
}

/** Normally the drop has left only tombstones without data. A node with an old disk image has more. */
function* eraseStored(ctx: NodeContext, volumes: readonly VolumeId[]): Coroutine<void> {
  const segments = volumes.flatMap((volume) => ctx.segments.knownOf(volume));
  if (segments.length === 0) return;
  const kept = segments.filter(({ left }) => left?.isBase !== false);
  for (const segment of kept) discardSegment(ctx, segment);
  if (kept.length > 0 || segments.some(({ isAtWork }) => isAtWork))
    throw new TidemarkError('UNAVAILABLE', 'segments of a dropped volume are still being closed');
  yield* journaled();
  for (const segment of segments) {
    const found = yield* readRanges(segment.keys.all().map((range) => ({ ...range, limit: 1 })));
    if (found.some((entries) => entries.length > 0)) yield* removeData(ctx, segment);
  }
  yield* writeStoreDurably([]);
}

function* inSteps<Key>(keys: readonly Key[], act: (key: Key) => void): Coroutine<void> {
  for (let at = 0; at < keys.length; at += KEYS_PER_STEP) {
    for (const key of keys.slice(at, at + KEYS_PER_STEP)) act(key);
    yield* journaled();
  }
}
