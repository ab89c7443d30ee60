/**
 * How far V8 lets the heap grow between full collections, in a process that is ours.
 *
 * Buffers count as growth, and up to 32 MiB of dead ones wait for a young collection. So where pages pass through
 * in bulk, a heap of 25 MiB is collected in full several times a second, for a fifth of the processor time.
 * While that goes on it is given room.
 */
import {
  constants,
  type NodeGCPerformanceDetail,
  type PerformanceEntry,
  PerformanceObserver,
} from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { MIB } from '../base/limits.ts';

/** As a percentage: V8 decides. */
export const V8_DECIDES = 0;
const TOO_SOON_MS = 1_500;
const ROOM_BYTES = 96 * MIB;
const ROOM_LASTS_MS = 10_000;

type Collection = PerformanceEntry & { readonly detail: NodeGCPerformanceDetail };

let isGoverned = false;

/** `usualPercent`: of what was alive after the last full collection. The first call counts. */
export function governHeapGrowth(usualPercent: number): void {
  if (isGoverned) return;
  isGoverned = true;
  growBy(usualPercent);
  const backToUsual = setTimeout(() => growBy(usualPercent), ROOM_LASTS_MS).unref();
  let lastMs = Number.NEGATIVE_INFINITY;
  new PerformanceObserver((list) => {
    for (const { startTime, detail } of list.getEntries() as Collection[]) {
      if (detail.kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue;
      if (startTime - lastMs < TOO_SOON_MS) {
        const percent = Math.round((100 * ROOM_BYTES) / getHeapStatistics().used_heap_size);
        // A large heap has that room anyway.
        growBy(percent > Math.max(100, usualPercent) ? percent : usualPercent);
        backToUsual.refresh();
      }
      lastMs = startTime;
    }
  }).observe({ entryTypes: ['gc'] });
}

function growBy(percent: number): void {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
}
