/**
 * Supplies what a statement reads besides the database and its arguments: the time, random numbers and
 * reserved rowids. A replayed statement receives the same inputs as in its first run.
 *
 * SQLite takes the time from the VFS, and seeds its random number generator from the VFS after each reset. So
 * `random()` and `randomblob()` remain SQLite's own functions, and one seed reproduces any amount of output.
 */
import { randomBytes, randomFillSync } from 'node:crypto';
import type { RowChanges } from '../../worker-messages.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { ChangeWatcher } from './row-changes.ts';

/** The offsets of two methods in sqlite3_vfs. */
const RANDOMNESS_AT = 56;
const CURRENT_TIME_AT = 72;
const UNIX_EPOCH_JULIAN_MS = 210_866_760_000_000n;
const COUNTER_BYTES = 4;

/** The inputs of one statement. The time and the seed are chosen when the statement first needs them. */
export class StatementInputs {
  timeMs: number | null = null;
  seed: Uint8Array | null = null;
  /** How often this run has seeded the generator. Each seeding must produce different numbers. */
  seedings = 0;
  firstRowid: bigint | null = null;
}

/** The latest time that a volume's statements have read, not counting the private runs of concurrent transactions. */
export class PublicTime {
  latestMs = Date.now();
}

const sources = new WeakMap<SqliteLibrary, InputSource>();

export class InputSource {
  /** It belongs to the volume that is running. */
  publicTime = new PublicTime();
  readonly #lib: SqliteLibrary;
  #current: StatementInputs | null = null;
  #isPrivate = false;

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const randomness = lib.callback('i(pip)', (_vfs: Pointer, length: number, out: Pointer) => {
      this.#fillSeed(out, length);
      return length;
    });
    const currentTime = lib.callback('i(pp)', (_vfs: Pointer, out: Pointer) => {
      const timeMs = this.#timeMs();
      if (!this.#isPrivate) this.notePublicTime(timeMs);
      lib.view.setBigInt64(out, BigInt(timeMs) + UNIX_EPOCH_JULIAN_MS, true);
      return 0;
    });
    const defaultVfs = lib.c.sqlite3_vfs_find(0);
    lib.view.setUint32(defaultVfs + RANDOMNESS_AT, randomness, true);
    lib.view.setUint32(defaultVfs + CURRENT_TIME_AT, currentTime, true);
  }

  /** Returns the library's only source. Call it before `installVfs`, which copies the default VFS's clock. */
  static of(lib: SqliteLibrary): InputSource {
    return sources.getOrInsertComputed(lib, () => new InputSource(lib));
  }

  notePublicTime(timeMs: number): void {
    this.publicTime.latestMs = Math.max(this.publicTime.latestMs, timeMs);
  }

  /** The first rowid that is reserved for the running statement, or null. */
  get firstRowid(): bigint | null {
    return this.#current?.firstRowid ?? null;
  }

  /** Steps a statement with the given inputs, and adds the rows that it changes to `changes`. Returns true if a row is available. */
  step(
    handle: SqlHandle,
    statement: PreparedStatement,
    inputs: StatementInputs,
    changes: RowChanges | null,
  ): boolean {
    const { c } = this.#lib;
    const { seedings } = inputs;
    const outer = this.#current;
    const wasPrivate = this.#isPrivate;
    this.#current = inputs;
    this.#isPrivate = handle.file.isPrivate;
    c.sqlite3_randomness(0, 0);
    try {
      if (changes === null || !statement.changesRows) return handle.step(statement);
      return ChangeWatcher.of(this.#lib).watch(handle, changes, () => handle.step(statement));
    } finally {
      this.#current = outer;
      this.#isPrivate = wasPrivate;
      // All connections share the generator, and no other statement may receive numbers from this seed.
      if (inputs.seedings !== seedings) c.sqlite3_randomness(0, 0);
    }
  }

  #timeMs(): number {
    const inputs = this.#current;
    if (inputs === null) return Date.now();
    inputs.timeMs ??= Date.now();
    return inputs.timeMs;
  }

  #fillSeed(out: Pointer, length: number): void {
    const inputs = this.#current;
    if (inputs === null) {
      randomFillSync(this.#lib.bytes(out, length));
      return;
    }
    inputs.seed ??= randomBytes(length - COUNTER_BYTES);
    inputs.seedings += 1;
    this.#lib.view.setUint32(out, inputs.seedings, true);
    this.#lib.heap.set(inputs.seed, out + COUNTER_BYTES);
  }
}
