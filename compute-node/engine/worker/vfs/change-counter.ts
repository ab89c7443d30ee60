/**
 * Virtualizes SQLite's change counter (page 1, sqlite.org/fileformat2.html, section 1.3.8), by which a
 * connection detects that its cache is stale. SQLite increments it on every commit, so storing it would add a
 * second redo record to every single-page commit.
 *
 * Instead, the counter is inserted into page 1 on every read and removed on commit. It is not tied to a
 * database state: each connection counts how often its read point has moved, in either direction. A read
 * point does move back: after a commit that is not yet durable, the connection's next client reads the
 * earlier state. Also, SQLite compares the counter with the last one that it read or wrote, not with that of
 * its cached pages, and it reads none from an empty database.
 *
 * Invariants
 * 1. A connection's counter stays the same while its read point does. Its own commit leaves the counter at
 *    the value that SQLite wrote.
 * 2. Every other move increases the counter, so a value that SQLite remembers never recurs with other pages.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import { CHANGE_COUNTER_AT, putU32, u32, VALID_FOR_AT } from '../../database-file/sqlite-header.ts';

const FIELD_BYTES = 4;

/** The change counter of one connection. */
export class ChangeCounter {
  #readPoint: Lsn;
  #value = 0;

  constructor(readPoint: Lsn) {
    this.#readPoint = readPoint;
  }

  readFrom(readPoint: Lsn): void {
    if (readPoint === this.#readPoint) return;
    this.#readPoint = readPoint;
    this.#value += 1;
  }

  /**
   * Records a commit. `readPoint` is the resulting read point, and `written` the counter that SQLite wrote.
   */
  committed(readPoint: Lsn, written: number): void {
    this.#readPoint = readPoint;
    // In an empty database, SQLite increments the last counter that it saw, which may be very old.
    this.#value = written > this.#value ? written : this.#value + 1;
  }

  /** Writes the counter into `bytes`, which hold the file's content from `offset` on. */
  putInto(bytes: Uint8Array, offset: number): void {
    for (const at of [CHANGE_COUNTER_AT, VALID_FOR_AT]) {
      if (at >= offset && at + FIELD_BYTES <= offset + bytes.length) putU32(bytes, at - offset, this.#value);
    }
  }
}

export function changeCounterOf(page1: Uint8Array): number {
  return u32(page1, CHANGE_COUNTER_AT);
}

/** Restores the stored counter in the page 1 that SQLite wrote. */
export function keepStoredCounter(page1: Uint8Array, stored: Uint8Array): void {
  for (const at of [CHANGE_COUNTER_AT, VALID_FOR_AT]) page1.set(stored.subarray(at, at + FIELD_BYTES), at);
}
