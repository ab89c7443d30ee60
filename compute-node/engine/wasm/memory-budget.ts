/**
 * One budget for the memory of SQLite in all threads of the process: its WebAssembly heaps and its temporary
 * files. What counts is the size of a heap, not what is in use, because a heap never shrinks
 * (worker/thread/heap-renewal.ts replaces it).
 *
 * Invariants
 * 1. Each thread writes only its own cell, and the main thread clears it at the thread's exit, so a terminated
 *    thread leaves nothing counted.
 * 2. A thread records its growth before it adds up the cells, so threads that grow at once cannot both pass.
 * 3. A thread's first `UNCOUNTED_BYTES` are always granted: ordinary statements run while the budget is spent.
 * 4. Beyond `FIRST_HEAP_BYTES`, nothing is granted for which the process has no memory left.
 */
import type { Worker, WorkerOptions } from 'node:worker_threads';
import { startThread } from '../../../src/adapters/node-flags.ts';
import { hasMemoryFor, hasSpareMemory, memoryAllowance } from '../../../src/adapters/process-memory.ts';
import { KIB, MIB } from '../../../src/base/limits.ts';
import { newShareCells, ScratchShares } from './scratch-shares.ts';

export const UNCOUNTED_BYTES = 32 * MIB;
/** SQLite's heap has this size once it has loaded and run a few statements. */
const FIRST_HEAP_BYTES = 16 * MIB;
/** The number of cells, which exceeds the threads that a machine has memory for. */
const MAX_THREADS = 16_384;
const LIMIT_CELL = 0;
/** The scratch cell that holds the sum of all threads. */
export const TOTAL_CELL = 0;
const NO_LIMIT_KIB = 0x7fff_ffff;

/** A thread's access to the budget: all cells, which count KiB, and the index of its own. */
export interface BudgetSlot {
  readonly cells: Int32Array;
  /** The sectors of each thread's scratch files (scratch/scratch-space.ts). */
  readonly scratchCells: Int32Array;
  /** The same sectors by volume (scratch-shares.ts). */
  readonly shareCells: Int32Array;
  readonly own: number;
}

export class MemoryBudget {
  readonly #cells = new Int32Array(new SharedArrayBuffer(4 * (MAX_THREADS + 1))).fill(NO_LIMIT_KIB, 0, 1);
  readonly #scratchCells = new Int32Array(new SharedArrayBuffer(4 * (MAX_THREADS + 1)));
  readonly #shareCells = newShareCells();
  readonly scratchShares = new ScratchShares(this.#shareCells);
  readonly #freeCells: number[] = [];
  #lastCell = LIMIT_CELL;
  #threads = 0;

  setLimit(bytes: number): void {
    Atomics.store(this.#cells, LIMIT_CELL, Math.min(NO_LIMIT_KIB, Math.ceil(bytes / KIB)));
  }

  get countedBytes(): number {
    return countedBytes(this.#cells);
  }

  /** True if the process has memory for a thread that the node could do without, such as a further reader. */
  get hasRoomForThread(): boolean {
    return this.#threads < memoryAllowance().maxThreads && hasMemoryFor(UNCOUNTED_BYTES) && hasSpareMemory();
  }

  /** True if the process is at its ceiling, or other threads have taken a further writer's place and no memory is spare. */
  get lacksRoomForWriter(): boolean {
    return this.#threads >= memoryAllowance().maxThreads
      ? !hasSpareMemory()
      : !hasMemoryFor(FIRST_HEAP_BYTES);
  }

  takeSlot(): BudgetSlot {
    return {
      cells: this.#cells,
      scratchCells: this.#scratchCells,
      shareCells: this.#shareCells,
      own: this.#freeCells.pop() ?? ++this.#lastCell,
    };
  }

  /** Starts a thread with a slot as `workerData.memory`, and frees the slot when the thread ends. */
  startWorker(url: URL, workerData: object, options: WorkerOptions = {}): Worker {
    const memory = this.takeSlot();
    const worker = startThread(url, { ...options, workerData: { ...workerData, memory } });
    this.#threads += 1;
    worker.once('exit', () => {
      this.#threads -= 1;
      Atomics.store(this.#cells, memory.own, 0);
      Atomics.sub(this.#scratchCells, TOTAL_CELL, Atomics.exchange(this.#scratchCells, memory.own, 0));
      this.scratchShares.freeThread(memory.own);
      this.#freeCells.push(memory.own);
    });
    return worker;
  }
}

export const processMemoryBudget = new MemoryBudget();
/** The slot of the thread that starts the others. */
export const mainThreadSlot = processMemoryBudget.takeSlot();

/** One thread's part of the budget. */
export class MemoryShare {
  readonly #slot: BudgetSlot;
  #heapBytes = 0;
  #fileBytes = 0;

  constructor(slot: BudgetSlot) {
    this.#slot = slot;
  }

  get slot(): BudgetSlot {
    return this.#slot;
  }

  get limitBytes(): number {
    return Atomics.load(this.#slot.cells, LIMIT_CELL) * KIB;
  }

  /** True if all threads together use more than half of the budget. */
  get isScarce(): boolean {
    return countedBytes(this.#slot.cells) > this.limitBytes / 2;
  }

  /** Reserves memory for a heap of this size. Returns false if the budget does not allow it. */
  growHeapTo(bytes: number): boolean {
    // A replacement heap starts small while the old one is still there.
    return bytes <= this.#heapBytes || this.#tryToSet(bytes, this.#fileBytes);
  }

  /** Records the size of the replacement heap, after the old heap has been freed. */
  heapReplaced(bytes: number): void {
    this.#set(bytes, this.#fileBytes);
  }

  /** Reserves additional bytes for temporary files. Returns false if the budget does not allow it. */
  growFiles(bytes: number): boolean {
    return this.#tryToSet(this.#heapBytes, this.#fileBytes + bytes);
  }

  releaseFiles(bytes: number): void {
    this.#set(this.#heapBytes, this.#fileBytes - bytes);
  }

  #tryToSet(heapBytes: number, fileBytes: number): boolean {
    const before = [this.#heapBytes, this.#fileBytes] as const;
    const addedBytes = heapBytes + fileBytes - this.#heapBytes - this.#fileBytes;
    if (heapBytes + fileBytes > FIRST_HEAP_BYTES && !hasMemoryFor(addedBytes)) return false;
    this.#set(heapBytes, fileBytes);
    if (heapBytes + fileBytes <= UNCOUNTED_BYTES || countedBytes(this.#slot.cells) <= this.limitBytes)
      return true;
    this.#set(...before);
    return false;
  }

  #set(heapBytes: number, fileBytes: number): void {
    this.#heapBytes = heapBytes;
    this.#fileBytes = fileBytes;
    const counted = Math.max(0, heapBytes + fileBytes - UNCOUNTED_BYTES);
    Atomics.store(this.#slot.cells, this.#slot.own, Math.ceil(counted / KIB));
  }
}

function countedBytes(cells: Int32Array): number {
  let kib = 0;
  for (let cell = LIMIT_CELL + 1; cell < cells.length; cell += 1) kib += Atomics.load(cells, cell);
  return kib * KIB;
}
