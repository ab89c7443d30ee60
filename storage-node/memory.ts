/** Divides the memory of a storage process among its nodes and their budgets, and keeps its heap small. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { expectLiveData, governHeapGrowth } from '../src/adapters/heap-growth.ts';
import { MIB } from '../src/base/limits.ts';
import { type CoreLimits, DEFAULT_CORE_LIMITS } from './core/api/limits.ts';

export interface StorageMemoryPlan {
  readonly coreLimits: Pick<CoreLimits, 'nodeHeldBytes' | 'pageCacheBytes' | 'nodePageHeads' | 'maxItems'>;
  /** True if the log store can have its large write buffers (store-files.ts). */
  readonly hasLargeBuffers: boolean;
}

/** Node.js, its heap and its garbage, which the nodes of a process share. */
const BASE_BYTES = 96 * MIB;
/** A node's queues, LevelDB's buffers and caches, and the least backlog with which the node makes progress. */
const MIN_NODE_BYTES = 64 * MIB;
/** With this much, a node has the full size of every buffer and of its cache of page heads. */
const FULL_NODE_BYTES = 256 * MIB;
/** The share for records that are not coalesced yet. With their index and garbage, they take about twice that. */
const HELD_SHARE = 1 / 4;

/** The share for pages that change often. A page that stays in memory is never rebuilt from the store. */
const CACHE_SHARE = 1 / 32;
const MAX_CACHE_BYTES = 32 * MIB;

/** The live memory of a segment or register, averaged over a volume's six and with the peers' reports about it. */
const ITEM_BYTES = 2_500;
/** Items may take these shares of a node's memory and of V8's heap limit. The rest is for garbage and for a start. */
const ITEMS_MEMORY_SHARE = 1 / 3;
const ITEMS_HEAP_SHARE = 3 / 4;

/** A start needs about this much heap for each part of the hard state. */
const PART_HEAP_BYTES = 7 * MIB;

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
  return {
    coreLimits: {
      maxItems: Math.min(DEFAULT_CORE_LIMITS.maxItems, Math.floor(itemsBytes / ITEM_BYTES)),
      nodeHeldBytes: Math.floor(nodeBytes * HELD_SHARE),
      pageCacheBytes: Math.floor(Math.min(nodeBytes * CACHE_SHARE, MAX_CACHE_BYTES)),
      nodePageHeads: Math.floor(DEFAULT_CORE_LIMITS.nodePageHeads * scale),
    },
    hasLargeBuffers: scale === 1,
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
