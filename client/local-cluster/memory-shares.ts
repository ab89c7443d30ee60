/** Divides one container's memory among the processes of a local cluster, which would otherwise each plan with all of it. */
import { AMPLE_MEMORY_BYTES, GIB, MIB } from '../../src/base/limits.ts';
import { DEFAULT_STORAGE_PROCESSES } from './storage-processes.ts';

/** The process that starts the others and watches them. */
const SUPERVISOR_BYTES = 64 * MIB;
/** The storage nodes get half of the memory, but no more than this each. */
const MAX_STORAGE_NODE_BYTES = 512 * MIB;
/** With less memory, the storage nodes share one process by default, which saves two copies of Node.js. */
const SEPARATE_ZONES_FROM_BYTES = 1.5 * GIB;
/**
 * Enlarges V8's young generation (in MiB). With thousands of clients, new objects are still live at each
 * collection and would be copied every time. A busy thread keeps twice the maximum resident.
 */
export const COMPUTE_NODE_ARGS = ['--max-semi-space-size=32', '--min-semi-space-size=16'];
/** A compute node with less memory cannot spare that for each of its threads. */
const LARGE_HEAP_FROM_BYTES = 2 * GIB;

export interface MemoryShares {
  /** The memory of each storage node, and of each compute node. */
  readonly storageNodeBytes: number;
  readonly computeNodeBytes: number;
}

/** On a machine that is ample for its compute nodes, each process plans with all of the memory. */
export function shareMemory(memoryBytes: number, storageNodes: number, computeNodes: number): MemoryShares {
  if (memoryBytes >= computeNodes * AMPLE_MEMORY_BYTES)
    return { storageNodeBytes: Math.floor(memoryBytes / storageNodes), computeNodeBytes: memoryBytes };
  const sharedBytes = Math.max(MIB, memoryBytes - SUPERVISOR_BYTES);
  const storageBytes = Math.min(sharedBytes / 2, storageNodes * MAX_STORAGE_NODE_BYTES);
  return {
    storageNodeBytes: Math.floor(storageBytes / storageNodes),
    computeNodeBytes: Math.floor((sharedBytes - storageBytes) / computeNodes),
  };
}

export function defaultStorageProcesses(memoryBytes: number): number {
  return memoryBytes < SEPARATE_ZONES_FROM_BYTES ? 1 : DEFAULT_STORAGE_PROCESSES;
}

/** Returns the flags of Node.js for a compute node with this much memory. */
export function computeNodeArgs(memoryBytes: number): readonly string[] {
  return memoryBytes >= LARGE_HEAP_FROM_BYTES ? COMPUTE_NODE_ARGS : [];
}
