/**
 * Limits the surplus statements of all handles on one instance of SQLite: those that a handle keeps beyond its most
 * recent ones, because their texts recur (prepared-statements.ts).
 *
 * Invariants
 * 1. The handle with the most bytes loses a statement first, so that one volume cannot displace the others.
 * 2. The surplus takes nothing from the budget for running statements, and is dropped if the process lacks memory.
 */
import { memoryAllowance, scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { MIB } from '../../../../src/base/limits.ts';
import type { SqliteLibrary } from './sqlite-library.ts';

/** An ORM's statement takes 3 to 100 KiB. This much fits in a heap that is never replaced (thread/heap-renewal.ts). */
const MAX_SURPLUS_BYTES = 8 * MIB;
/** No more texts than this would fit in the budget. */
const MAX_DROPPED_TEXTS = 4_096;
const FNV_PRIME = 0x0100_0193;

export interface SurplusHolder {
  readonly surplusBytes: number;
  /** Drops the least recently used surplus statement, and reports that with `count`. */
  dropOldest(): void;
}

export class StatementBudget {
  readonly #lib: SqliteLibrary;
  readonly #holders = new Set<SurplusHolder>();
  /** The hashes of the texts that were dropped after one run. A collision only keeps a statement needlessly. */
  readonly #dropped = new Set<number>();
  #lastSeed = 0;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
  }

  /** Returns a number that keeps one handle's texts apart from the others'. */
  newSeed(): number {
    this.#lastSeed += 1;
    return Math.imul(this.#lastSeed, FNV_PRIME);
  }

  /** Returns true if a recent call had the same arguments. This finds the texts that recur at long intervals. */
  recurs(seed: number, sql: string): boolean {
    let hash = seed;
    for (let i = 0; i < sql.length; i += 1) hash = Math.imul(hash ^ sql.charCodeAt(i), FNV_PRIME);
    if (this.#dropped.delete(hash)) return true;
    if (this.#dropped.size >= MAX_DROPPED_TEXTS) this.#dropped.clear();
    this.#dropped.add(hash);
    return false;
  }

  /** Records a change of the holder's `surplusBytes`. Growth may evict statements of any holder. */
  count(holder: SurplusHolder, addedBytes: number): void {
    this.#lib.surplusBytes += addedBytes;
    if (holder.surplusBytes > 0) this.#holders.add(holder);
    else this.#holders.delete(holder);
    if (addedBytes <= 0) return;
    const hasRoom = process.memoryUsage.rss() + MAX_SURPLUS_BYTES < memoryAllowance().ceilingBytes;
    const limitBytes = hasRoom ? scaledToMemory(MAX_SURPLUS_BYTES) : 0;
    while (this.#lib.surplusBytes > limitBytes) {
      let largest = holder;
      for (const other of this.#holders) if (other.surplusBytes > largest.surplusBytes) largest = other;
      largest.dropOldest();
    }
  }
}
