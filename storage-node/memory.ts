/**
 * Six storage nodes on one machine should not need a gigabyte between them. V8 by default lets a small heap
 * grow to several times what lives in it before it collects; a storage node's live heap is 20 to 30 MiB, the
 * rest was garbage. How far it may grow is memory against processor time: docs/internals/performance.md has
 * the figures. (MALLOC_ARENA_MAX=2 in the environment, which only the parent can set, does the rest.)
 */
import { setFlagsFromString } from 'node:v8';
import { governHeapGrowth } from '../src/adapters/heap-growth.ts';

export function keepHeapSmall(): void {
  // A full collection when the heap has grown by one and a half times its size since the last one.
  governHeapGrowth(150);
  // The young generation stays as small as it began.
  setFlagsFromString('--semi-space-growth-factor=1');
}
