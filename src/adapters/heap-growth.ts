/**
 * Controls how far V8 lets the heap grow between full collections, in processes that Tidemark owns.
 *
 * Buffers count as growth, and up to 32 MiB of dead ones can await a minor collection. Under bulk page
 * traffic, a 25 MiB heap is therefore fully collected several times a second, which takes a fifth of the CPU
 * time. This module allows more growth while that lasts.
 */
import { constants, type PerformanceEntry, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { MIB } from '../base/limits.ts';
import { memoryAllowance, scaledToMemory } from './process-memory.ts';

/** The growth percentage that leaves the choice to V8. */
export const V8_DECIDES = 0;
/** V8 knows only the limit of the process's own cgroup, so with little memory the choice is not left to it. */
const SMALL_GROWTH_PERCENT = 50;
/** Nor is it for a large heap, which V8 would let grow fourfold. */
const LARGE_GROWTH_PERCENT = 30;
/** A thread that wakes many volumes would otherwise grow its young generation to 64 MiB or more. */
const THREAD_SEMI_SPACE_MIB = 8;
const TOO_SOON_MS = 1_500;
const HEADROOM_BYTES = 96 * MIB;
const HEADROOM_LASTS_MS = 10_000;

type Collection = PerformanceEntry & { readonly detail: { readonly kind: number } };

/** The normal growth, or null in a process that Tidemark does not own. */
let governedPercent: number | null = null;
/** The live data that has been announced since the last full collection, and when. */
let expectedBytes = 0;
let expectedAtMs = 0;

/** `wantedPercent` is the normal growth over the live heap after a full GC. Only the first call has effect. */
export function governHeapGrowth(wantedPercent: number): void {
  if (governedPercent !== null) return;
  const isSmall = memoryAllowance().scale < 1;
  governedPercent = isSmall ? SMALL_GROWTH_PERCENT : wantedPercent;
  const usualPercent = (): number => governedPercent ?? V8_DECIDES;
  // Keep the young generation of every thread at its initial size.
  if (isSmall) setFlagsFromString('--semi-space-growth-factor=1');
  growBy(usualPercent());
  // A minimum for the young generation is meant for the main thread. Every later thread would get it too.
  setFlagsFromString('--min-semi-space-size=0');
  // V8 shrinks the heap of a process that has become idle. Its second pass would free only about a megabyte.
  setFlagsFromString('--memory-reducer-gc-count=1');
  const backToUsual = setTimeout(() => growBy(usualPercent()), HEADROOM_LASTS_MS).unref();
  let lastMs = Number.NEGATIVE_INFINITY;
  new PerformanceObserver((list) => {
    for (const { startTime, detail } of list.getEntries() as Collection[]) {
      if (detail.kind !== constants.NODE_PERFORMANCE_GC_MAJOR) continue;
      if (expectedBytes > 0 && startTime >= expectedAtMs) {
        expectedBytes = 0;
        growBy(usualPercent());
      } else if (expectedBytes === 0 && startTime - lastMs < TOO_SOON_MS) {
        const percent = Math.round(
          (100 * scaledToMemory(HEADROOM_BYTES)) / getHeapStatistics().used_heap_size,
        );
        // A large heap already has that much headroom.
        growBy(percent > Math.max(100, usualPercent()) ? percent : usualPercent());
        backToUsual.refresh();
      }
      lastMs = startTime;
    }
  }).observe({ entryTypes: ['gc'] });
}

/** Call it well before the heap is large, because each full collection sets the size at which the next one starts. */
export function expectLargeHeap(): void {
  if (governedPercent !== V8_DECIDES) return;
  governedPercent = LARGE_GROWTH_PERCENT;
  growBy(governedPercent);
}

/** Limits the young generation of the threads that start from now on. */
export function limitThreadHeaps(): void {
  setFlagsFromString(`--max-semi-space-size=${THREAD_SEMI_SPACE_MIB}`);
}

/**
 * Announces data that is about to be loaded and will stay. The next full collection then leaves room for all of it,
 * because further ones on the way would free almost nothing.
 */
export function expectLiveData(bytes: number): void {
  if (governedPercent === null || bytes === 0) return;
  expectedBytes += bytes;
  expectedAtMs = performance.now();
  const percent = Math.round((100 * expectedBytes) / getHeapStatistics().used_heap_size);
  if (percent > Math.max(100, governedPercent)) growBy(percent);
}

function growBy(percent: number): void {
  setFlagsFromString(`--heap-growing-percent=${percent}`);
}
