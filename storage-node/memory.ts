/** Divides the memory of a storage process among its nodes and their budgets, and keeps its heap small. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { collectGarbage } from '../src/adapters/garbage.ts';
import { expectLiveData, governHeapGrowth } from '../src/adapters/heap-growth.ts';
import { everyInBackground } from '../src/adapters/timers.ts';
import { MIB } from '../src/base/limits.ts';
import type { Timer } from '../src/env/env.ts';
import { DEFAULT_EXTENT_LIMITS } from './adapters/extents/parts.ts';
import { LEVEL_DEFAULTS } from './adapters/level-store.ts';
import { type CoreLimits, DEFAULT_CORE_LIMITS, ITEM_BYTES } from './core/api/limits.ts';
import { LOG_STORE } from './store-files.ts';

export interface StorageMemoryPlan {
  /** The node's part of the process's memory. */
  readonly nodeBytes: number;
  readonly coreLimits: Pick<
    CoreLimits,
    | 'nodeHeldBytes'
    | 'sharedBytes'
    | 'pageCacheBytes'
    | 'nodePageHeads'
    | 'maxItems'
    | 'queuedBytes'
    | 'delayedBytes'
    | 'roundGrowth'
  >;
  /** True if the log store can have its large write buffers (store-files.ts). */
  readonly hasLargeBuffers: boolean;
  /** The size of each store's cache of blocks. */
  readonly blockCacheBytes: number;
}

/** Node.js, its heap, its garbage and the blocks of packed lists, which the nodes of a process share. */
const BASE_BYTES = 96 * MIB;
/** A node's queues, LevelDB's buffers and caches, and the least backlog with which the node makes progress. */
const MIN_NODE_BYTES = 64 * MIB;
/** With this much, a node has the full size of every buffer and of its cache of page heads. */
const FULL_NODE_BYTES = 256 * MIB;
/** The largest share for records that are not coalesced yet. */
const HELD_SHARE = 1 / 4;

/** The share for pages that change often. A page that stays in memory is never rebuilt from the store. */
const CACHE_SHARE = 1 / 32;
const MAX_CACHE_BYTES = 32 * MIB;
/** Evicted pages that await their round take a quarter more. */
const CACHE_OVERDRAFT = 1.25;
const PAGE_HEAD_BYTES = 150;

/** Items may take these shares of a node's memory and of V8's heap limit. The rest is for garbage and for a start. */
const ITEMS_MEMORY_SHARE = 1 / 3;
const ITEMS_HEAP_SHARE = 3 / 4;

/** A start needs about this much heap for each part of the hard state. */
const PART_HEAP_BYTES = 7 * MIB;

/** Memory is short once the resident size exceeds this share of the process's memory. */
const SHORT_SHARE = 2 / 3;
/** While memory is short, a collection follows whenever buffers have grown by this share of the process's memory. */
const DEAD_BUFFERS_SHARE = 1 / 20;
const BUFFER_CHECK_MS = 500;

let bufferWatch: Timer | undefined;

/** Returns the smallest memory in which a process with this many storage nodes works. */
export function minStorageMemoryBytes(nodes: number): number {
  return BASE_BYTES + nodes * MIN_NODE_BYTES;
}

/** Returns the budgets of each of the `nodes` that share `memoryBytes`. */
export function planStorageMemory(
  memoryBytes: number,
  nodes: number,
  heapBytes: number = getHeapStatistics().heap_size_limit,
): StorageMemoryPlan {
  const nodeBytes = Math.max(MIN_NODE_BYTES, (memoryBytes - BASE_BYTES) / nodes);
  const scale = Math.min(1, nodeBytes / FULL_NODE_BYTES);
  const itemsBytes = Math.min(nodeBytes * ITEMS_MEMORY_SHARE, (heapBytes / nodes) * ITEMS_HEAP_SHARE);
  const hasLargeBuffers = scale === 1;
  const blockCacheBytes = Math.floor(LEVEL_DEFAULTS.cacheBytes * scale);
  const own = {
    pageCacheBytes: Math.floor(Math.min(nodeBytes * CACHE_SHARE, MAX_CACHE_BYTES)),
    nodePageHeads: Math.floor(DEFAULT_CORE_LIMITS.nodePageHeads * scale),
    queuedBytes: Math.floor(DEFAULT_CORE_LIMITS.queuedBytes * scale),
    delayedBytes: Math.floor(DEFAULT_CORE_LIMITS.delayedBytes * scale),
  };
  // LevelDB fills a second write buffer while it flushes the first.
  const buffersBytes =
    2 * (LEVEL_DEFAULTS.writeBufferBytes + (hasLargeBuffers ? LOG_STORE : LEVEL_DEFAULTS).writeBufferBytes);
  const cachesBytes =
    own.pageCacheBytes * CACHE_OVERDRAFT +
    own.nodePageHeads * PAGE_HEAD_BYTES +
    2 * blockCacheBytes +
    DEFAULT_EXTENT_LIMITS.cachedMapBytes;
  return {
    nodeBytes,
    coreLimits: {
      ...own,
      maxItems: Math.min(DEFAULT_CORE_LIMITS.maxItems, Math.floor(itemsBytes / ITEM_BYTES)),
      nodeHeldBytes: Math.floor(nodeBytes * HELD_SHARE),
      roundGrowth: Math.min(nodeBytes, FULL_NODE_BYTES) / MIN_NODE_BYTES,
      sharedBytes: Math.floor(nodeBytes - buffersBytes - cachesBytes - own.queuedBytes - own.delayedBytes),
    },
    hasLargeBuffers,
    blockCacheBytes,
  };
}

/** Spares a starting node the full collections of a heap that grows with its hard state. */
export function expectHardState(partCount: number, { coreLimits }: StorageMemoryPlan): void {
  // The heap can reach more than twice the announced size before it is collected.
  expectLiveData(Math.min(partCount * PART_HEAP_BYTES, (coreLimits.maxItems * ITEM_BYTES) / 2));
}

/**
 * Limits heap growth, so that six storage nodes on one machine do not need a gigabyte. By default V8 lets a
 * small heap grow to several times its live size before it collects, and a node's live heap is only 20 to 30
 * MiB. The growth limit trades memory against CPU time.
 * (MALLOC_ARENA_MAX=2, which only the parent process can set in the environment, saves the rest.)
 */
export function keepHeapSmall(): void {
  // Run a full collection when the heap has grown by 150% since the last one.
  governHeapGrowth(150);
  // Keep the young generation at its initial size.
  setFlagsFromString('--semi-space-growth-factor=1');
}

/**
 * V8 lets 64 MiB of dead buffers pile up before it collects them, which a small process cannot afford. While memory is
 * short, this collects them sooner. A process has one such watch, which a later call replaces. It polls, unlike a compute
 * node's `notePassingBuffers`, because gRPC and LevelDB allocate most of a storage node's buffers.
 */
export function watchBuffers(memoryBytes: number, collect: () => Promise<void> = collectGarbage): void {
  let lowestBytes = Number.POSITIVE_INFINITY;
  bufferWatch?.cancel();
  bufferWatch = everyInBackground(BUFFER_CHECK_MS, () => {
    const bytes = getHeapStatistics().external_memory;
    lowestBytes = Math.min(lowestBytes, bytes);
    if (bytes - lowestBytes < DEAD_BUFFERS_SHARE * memoryBytes) return;
    if (process.memoryUsage.rss() < SHORT_SHARE * memoryBytes) return;
    // The next check starts from what is left, so live buffers cause only one collection.
    lowestBytes = Number.POSITIVE_INFINITY;
    void collect();
  });
}
