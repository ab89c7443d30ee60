/**
 * The memory that a node's plan allows this process, for the code that holds large data outside the budgets. Threads
 * that start later inherit it. Until a node sets it, nothing is reduced or refused.
 *
 * Budgets cannot count garbage or what the allocator keeps, so large allocations also check the resident size.
 */
import { getHeapStatistics } from 'node:v8';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { TidemarkError } from '../base/errors.ts';
import { KIB, MIB } from '../base/limits.ts';
import { collectGarbage } from './garbage.ts';

export interface MemoryAllowance {
  /** Large allocations are refused if they would take the resident size of the process beyond this. */
  readonly ceilingBytes: number;
  /** The factor for the limits on what one operation holds in memory. It is 1 unless memory is small. */
  readonly scale: number;
  /** Threads that the node can do without are not started beyond this number. */
  readonly maxThreads: number;
}

const KEY = 'tidemark-memory-allowance';
const UNLIMITED: MemoryAllowance = {
  ceilingBytes: Number.POSITIVE_INFINITY,
  scale: 1,
  maxThreads: Number.POSITIVE_INFINITY,
};
/** Smaller allocations are always granted, so that ordinary statements keep working and pay for no check. */
const CHECKED_FROM_BYTES = 256 * KIB;
/**
 * Moderate allocations may pass the ceiling by this part of it. The allocator keeps memory that large ones have
 * freed, which would otherwise have the moderate ones refused long afterwards.
 */
const MARGIN = 1 / 14;
/** Memory is short if less than this is left below the ceiling, and less than half of it. */
const SHORT_BYTES = 256 * MIB;
/** Memory is usually lent up to this part of the ceiling, so that the large allocations of others still find room. */
const LENT_SHARE = 6 / 7;
/** The part of V8's limit on the heap that borrowed memory may fill. On a large machine, it comes before the ceiling. */
const HEAP_SHARE = 1 / 2;
/** The resident size is checked whenever buffers of this part of the ceiling have passed. Each is copied several times. */
const PASSED_SHARE = 1 / 96;
/** An operation may always gather this much. */
const GATHERED_BYTES = 4 * MIB;
const COLLECTION_INTERVAL_MS = 1_000;
/** The data may still be in use at the first collection after its allocation. */
const COLLECTIONS = 3;
/** A collection stops its thread. Unless the process grows, the next one waits this many times as long, within a limit. */
const REST_FACTOR = 30;
const MAX_REST_MS = 10_000;

let allowance = (getEnvironmentData(KEY) as MemoryAllowance | undefined) ?? UNLIMITED;
let collectionsLeft = 0;
let rest = { untilMs: 0, belowBytes: 0 };
let passedBytes = 0;
/** The last size that `mayGather` has checked. It spares a check for every row. */
let grantedMib = 0;

export function setMemoryAllowance(next: MemoryAllowance): void {
  allowance = next;
  setEnvironmentData(KEY, next);
}

export function memoryAllowance(): MemoryAllowance {
  return allowance;
}

/** Reduces a limit that suits a large machine to the memory of this process. The result is in whole MiB. */
export function scaledToMemory(bytes: number, scale: number = allowance.scale): number {
  return Math.min(bytes, Math.ceil((bytes * scale) / MIB) * MIB);
}

/** Reports memory outside the heap that only a collection frees. One follows soon if memory is short. */
export function expectGarbage(): void {
  if (allowance.ceilingBytes === Number.POSITIVE_INFINITY) return;
  if (collectionsLeft === 0) setTimeout(collectIfShort, COLLECTION_INTERVAL_MS).unref();
  collectionsLeft = COLLECTIONS;
}

/**
 * Reports buffers that pass through this thread. V8 lets 64 MiB of them pile up once they have survived a minor
 * collection, so they are collected sooner while the process has no memory to spare.
 */
export function notePassingBuffers(bytes: number): void {
  passedBytes += bytes;
  if (passedBytes < PASSED_SHARE * allowance.ceilingBytes) return;
  passedBytes = 0;
  if (process.memoryUsage.rss() > LENT_SHARE * allowance.ceilingBytes) void collectGarbage();
}

/** Returns true if the process can take `bytes` more and stay below its ceiling. */
export function hasMemoryFor(bytes: number): boolean {
  const { ceilingBytes } = allowance;
  if (bytes < CHECKED_FROM_BYTES || ceilingBytes === Number.POSITIVE_INFINITY) return true;
  expectGarbage();
  const marginBytes = MARGIN * ceilingBytes;
  return process.memoryUsage.rss() + bytes <= ceilingBytes + (bytes <= marginBytes / 4 ? marginBytes : 0);
}

/**
 * Returns whether an operation that gathers data is within its own limit, which suits a large machine. Several of them
 * could still exhaust the process, so one that has grown beyond GATHERED_BYTES fails with OVERLOADED at the ceiling.
 */
export function mayGather(heldBytes: number, limitBytes: number): boolean {
  if (heldBytes > scaledToMemory(limitBytes)) return false;
  const heldMib = Math.floor(heldBytes / MIB);
  if (heldBytes <= GATHERED_BYTES || heldMib === grantedMib) return true;
  if (!hasMemoryFor(GATHERED_BYTES))
    throw new TidemarkError(
      'OVERLOADED',
      `the compute node has no memory beyond this operation's ${heldMib} MiB`,
      {
        nextStep: 'Retry when other large diffs, merges or imports have ended.',
      },
    );
  grantedMib = heldMib;
  return true;
}

/** Returns true if the process has memory to lend, below `share` of its ceiling, to something that has spent its budget. */
export function hasSpareMemory(share = LENT_SHARE): boolean {
  const { ceilingBytes } = allowance;
  if (ceilingBytes === Number.POSITIVE_INFINITY) return true;
  expectGarbage();
  const heap = getHeapStatistics();
  return (
    process.memoryUsage.rss() < share * ceilingBytes &&
    heap.used_heap_size < HEAP_SHARE * heap.heap_size_limit
  );
}

/**
 * Frees this thread's garbage after its large allocations, if memory is short. V8 would not, because it sees only
 * the thread's own heap, and the other threads would be refused for as long as this one is idle.
 */
async function collectIfShort(): Promise<void> {
  const { ceilingBytes } = allowance;
  const residentBytes = process.memoryUsage.rss();
  const startMs = performance.now();
  const isResting = startMs < rest.untilMs && residentBytes < rest.belowBytes;
  if (!isResting && ceilingBytes - residentBytes < Math.min(SHORT_BYTES, ceilingBytes / 2)) {
    await collectGarbage();
    const untilMs = startMs + Math.min(MAX_REST_MS, REST_FACTOR * (performance.now() - startMs));
    rest = { untilMs, belowBytes: process.memoryUsage.rss() + MARGIN * ceilingBytes };
  }
  if (!isResting) collectionsLeft -= 1;
  if (collectionsLeft > 0) setTimeout(collectIfShort, COLLECTION_INTERVAL_MS).unref();
}
