/** Loads a segment's log at startup: first from the store, and then what only the journal has (recovery.ts). */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { KvEntry, KvOp } from '../../../src/env/env.ts';
import { unpackBoxcar } from '../../../src/log/codec.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { admits } from '../../../src/timeline/visibility.ts';
import { type Coroutine, readRange } from '../api/coroutine.ts';
import type { DurableOp } from '../api/effects.ts';
import { after, trailingLsn } from '../api/keys.ts';
import { isChunkPointer } from '../api/rows.ts';
import type { NodeContext } from '../segment/context.ts';
import type { Segment } from '../segment/segment.ts';
import { forEachEntry } from './store-scans.ts';

/** Loads the chunks above the coalesced LSN, and deletes any cut records whose deletion was lost. */
export function* loadChunks(ctx: NodeContext, segment: Segment): Coroutine<void> {
  if (segment.manifest === null) return;
  const ops: DurableOp[] = [];
  // Records that the copied pages will contain are not needed in memory.
  const afterLsn = Math.max(segment.coalesced, segment.hydration?.throughLsn ?? NO_LSN) as Lsn;
  yield* forEachEntry(segment.keys.chunksAfter(afterLsn), (key, value) => {
    const taken = admit(ctx, segment, value);
    if (taken === null || taken.isAsStored) return;
    ops.push({ kind: 'home', key, value: null }, ...taken.ops);
  });
  if (ops.length > 0) ctx.persist(ops, []);
}

export function* replayChunks(
  ctx: NodeContext,
  segment: Segment,
  chunks: readonly KvEntry[],
): Coroutine<void> {
  if (segment.manifest === null) return;
  const ops: DurableOp[] = [];
  for (const chunk of chunks) {
    // Reading an extent again costs far more than decoding a chunk that is already in memory.
    const knownLsn = isChunkPointer(chunk.value) ? segment.scl : segment.coalesced;
    const value = trailingLsn(chunk.key) > knownLsn ? yield* bytesOf(chunk) : null;
    if (value !== null) ops.push(...(admit(ctx, segment, value)?.ops ?? []));
  }
  if (ops.length === 0) return;
  ctx.log('warn', 'recovered records from the journal that the store had lost', {
    segment: segment.name,
    changes: ops.length,
  });
  ctx.persist(ops, []);
}

/**
 * Adds to `lost` the journal's coalesced chunks that the store lacks. They are not needed in memory, but lagging
 * peers and redone rounds need them, and the log store may have lost more than the page store.
 */
export function* findLostLog(
  ctx: NodeContext,
  segment: Segment,
  chunks: readonly KvEntry[],
  lost: KvOp[],
): Coroutine<void> {
  const { manifest, coalesced, keys, log } = segment;
  const inPageForm = chunks.filter(({ key }) => trailingLsn(key) <= coalesced);
  if (manifest === null || inPageForm.length === 0) return;
  const oldest = inPageForm.reduce((lsn, { key }) => Math.min(lsn, trailingLsn(key)), coalesced as number);
  // Older keys matter only if a journaled chunk may have been collected.
  const afterLsn = (oldest > log.neededFrom ? oldest - 1 : NO_LSN) as Lsn;
  const stored = new Set<Lsn>();
  yield* forEachEntry({ ...keys.chunksAfter(afterLsn, coalesced), isKeysOnly: true }, (key) => {
    stored.add(trailingLsn(key));
  });
  // Chunks before the first stored one have been collected.
  const [first = log.neededFrom] = stored;
  for (const chunk of inPageForm) {
    const { key } = chunk;
    const lsn = trailingLsn(key);
    const isMissing = lsn > Math.min(first, log.neededFrom) && !stored.has(lsn);
    const value = isMissing ? yield* bytesOf(chunk) : null;
    if (value !== null && isOfRuns(ctx, segment, value)) lost.push({ type: 'put', key, value });
  }
}

/** Returns a journaled chunk, or null if it was in a file that is gone. The watermark shows whether it is missed. */
function* bytesOf({ key, value }: KvEntry): Coroutine<Uint8Array | null> {
  if (!isChunkPointer(value)) return value;
  const [chunk] = yield* readRange({ gte: key, lt: after(key), pointer: value });
  return chunk?.value ?? null;
}

/** Returns whether the chunk is readable and none of its records was cut. */
function isOfRuns(ctx: NodeContext, segment: Segment, bytes: Uint8Array): boolean {
  try {
    const { birthEpoch, records } = unpackBoxcar(bytes, ctx.crc32);
    const runs = segment.manifest?.value.runs ?? [];
    return [...records].every(({ lsn }) => admits(runs, lsn, birthEpoch));
  } catch (error) {
    reportUnreadable(ctx, segment, 'chunk', error);
    return false;
  }
}

interface Taken {
  readonly ops: readonly DurableOp[];
  /** True if the stored chunk needs no rewrite. */
  readonly isAsStored: boolean;
}

function admit(ctx: NodeContext, segment: Segment, bytes: Uint8Array): Taken | null {
  try {
    const admission = segment.sift(unpackBoxcar(bytes, ctx.crc32));
    switch (admission.kind) {
      case 'foreign':
        ctx.log('error', 'a stored chunk is under the wrong key', {
          segment: segment.name,
          why: admission.reason,
        });
        return null;
      case 'conflict':
        ctx.persist(segment.distrust(`stored record ${admission.lsn} conflicts with another record`), []);
        return null;
      case 'admitted':
        // A chunk is rewritten if it has cut records, but not if it merely has duplicates.
        return {
          isAsStored: admission.cutCount === 0,
          ops: segment.take(admission, bytes, ctx.now.monotonicMs),
        };
    }
  } catch (error) {
    reportUnreadable(ctx, segment, 'chunk', error);
    return null;
  }
}

export function reportUnreadable(ctx: NodeContext, segment: Segment, what: string, error: unknown): void {
  if (!isTidemarkError(error)) throw error;
  ctx.log('error', `a stored ${what} cannot be read`, { segment: segment.name, why: error.message });
}
