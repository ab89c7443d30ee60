/**
 * Orders the calls into one LevelDB, which is safe only if they do not overlap in certain ways.
 * docs/internals/storage-node.md has the reason for each rule, under "What LevelDB does not promise".
 *
 * Invariants
 * 1. Writes take turns, in the order of their calls. A manual compaction and the start of a flush count as writes.
 * 2. A read overlaps at most one write. Only a later write can send that one's entries to a table, so no compaction
 *    ever keeps two versions of a key for a read's snapshot.
 * 3. No write runs after one has failed.
 * 4. A read never waits.
 * 5. No read overlaps the closing of LevelDB, which would abort the process (level-range.ts).
 */
export class LevelTurns {
  /** Resolves when the next write may begin. After a failure, it stays rejected. */
  #next: Promise<unknown> = Promise.resolve();
  readonly #reads = new Set<Promise<unknown>>();
  #isClosed = false;

  async read<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#isClosed) throw new Error('it is closed');
    const reading = work();
    this.#reads.add(reading);
    try {
      return await reading;
    } finally {
      this.#reads.delete(reading);
    }
  }

  write<Result>(work: () => Promise<Result>): Promise<Result> {
    const writing = this.#next.then(work);
    this.#next = writing.then(() => Promise.allSettled(this.#reads));
    // The caller handles the failure, and no further write may come.
    this.#next.catch(() => undefined);
    return writing;
  }

  /** Refuses further reads, and resolves when all calls so far have ended, even in a failure. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.allSettled([this.#next, ...this.#reads]);
  }
}
