/** When resting volumes must close their connections, and when a thread takes no further transactions. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { MemoryBudget, MemoryShare } from '../../../../../compute-node/engine/wasm/memory-budget.ts';
import type { SqliteModule } from '../../../../../compute-node/engine/wasm/sqlite-module.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { HeapRenewal } from '../../../../../compute-node/engine/worker/thread/heap-renewal.ts';
import { MIB } from '../../../../../src/base/limits.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers().restoreAllMocks());

function heapOf(usedMib: number, sizeMib: number) {
  const budget = new MemoryBudget();
  budget.setLimit(400 * MIB);
  const library = { usedBytes: usedMib * MIB, surplusBytes: 0, heap: { length: sizeMib * MIB } };
  const heap = new HeapRenewal(
    {} as SqliteModule,
    new MemoryShare(budget.takeSlot()),
    library as SqliteLibrary,
  );
  return { heap, library, spendBudget: () => new MemoryShare(budget.takeSlot()).heapReplaced(400 * MIB) };
}

it.each([
  [10, 16, false, false],
  [60, 100, false, false],
  [60, 64, false, true],
  [120, 300, true, true],
])(
  'a heap with %i of %i MiB in use is crowded: %s, and while memory is scarce: %s',
  (used, size, ...expected) => {
    const { heap, spendBudget } = heapOf(used, size);
    const before = heap.isCrowded;
    spendBudget();
    vi.advanceTimersByTime(100);
    expect([before, heap.isCrowded]).toEqual(expected);
  },
);

it('a thread drains while its transactions keep a wasteful heap', async () => {
  const { heap, library } = heapOf(10, 300);
  vi.spyOn(SqliteLibrary, 'load').mockResolvedValue({} as SqliteLibrary);
  const setDraining = vi.fn();
  heap.consider({ replaceLibrary: () => false, setDraining });
  await vi.advanceTimersByTimeAsync(11_000);
  expect(setDraining).toHaveBeenLastCalledWith(true);
  library.usedBytes = 200 * MIB;
  await vi.advanceTimersByTimeAsync(100);
  expect(setDraining).toHaveBeenLastCalledWith(false);
});
