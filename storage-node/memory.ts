/**
 * Limits heap growth, so that six storage nodes on one machine do not need a gigabyte. By default V8 lets a
 * small heap grow to several times its live size before it collects, and a node's live heap is only 20 to 30
 * MiB. The growth limit trades memory against CPU time; docs/internals/performance.md has the measurements.
 * (MALLOC_ARENA_MAX=2, which only the parent process can set in the environment, saves the rest.)
 */
import { setFlagsFromString } from 'node:v8';
import { governHeapGrowth } from '../src/adapters/heap-growth.ts';

export function keepHeapSmall(): void {
  // Run a full collection when the heap has grown by 150% since the last one.
  governHeapGrowth(150);
  // Keep the young generation at its initial size.
  setFlagsFromString('--semi-space-growth-factor=1');
}
