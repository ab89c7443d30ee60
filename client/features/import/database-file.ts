/**
 * Reads a local SQLite database file for upload to a compute node. The pages reflect any write-ahead log or
 * hot rollback journal that SQLite left beside the file. None of the files is modified.
 */
import { type Stats, statSync } from 'node:fs';
import { realpath } from 'node:fs/promises';
import { PatchedFile } from '../../../compute-node/features/import/patched-file.ts';
import { openRecovered } from '../../../compute-node/features/import/recovered-file.ts';
import { SqliteLibrary } from '../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { installVfs } from '../../../compute-node/engine/worker/vfs/vfs.ts';
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import { inspectSqliteFile } from '../../../compute-node/engine/database-file/sqlite-file.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';

const CHUNK_BYTES = MIB;
/** The suffixes of the files that SQLite keeps beside a database. */
const BESIDE = ['-wal', '-journal'] as const;

export class DatabaseFile {
  /** The path without symbolic links, because SQLite keeps its journals beside a link's target. */
  readonly path: string;
  readonly #file: PatchedFile;
  /** The inode, size and modification time of the file and its journals when it was opened. */
  readonly #state: string;

  private constructor(path: string, file: PatchedFile, state: string) {
    this.path = path;
    this.#file = file;
    this.#state = state;
  }

  /** Opens the file. Rejects with NOT_A_DATABASE, CORRUPT or IO_ERROR. */
  static async open(name: string): Promise<DatabaseFile> {
    // The inspection explains why a path cannot be resolved.
    const path = await realpath(name).catch(() => name);
    const state = stateOf(path);
    const { isInWalMode } = await inspectSqliteFile(path, name);
    const isAlone = BESIDE.every((end) => (statSync(path + end, { throwIfNoEntry: false })?.size ?? 0) === 0);
    // The recovery also ends WAL mode, which tells the compute node that no commit is left behind.
    if (isAlone && !isInWalMode) return new DatabaseFile(path, new PatchedFile(path), state);
    const lib = await SqliteLibrary.load();
    const bugs: unknown[] = [];
    const vfs = installVfs(lib, (error) => bugs.push(error));
    try {
      return new DatabaseFile(path, openRecovered(lib, vfs, path), state);
    } catch (error) {
      if (bugs.length > 0) throw bugs[0];
      if (!(error instanceof SqlFailure)) throw error;
      throw new TidemarkError('CORRUPT', `${name} cannot be opened by SQLite: ${error.message}`, {
        cause: error,
        nextStep:
          'Check the file with PRAGMA integrity_check in sqlite3. Its .recover command may salvage some data.',
      });
    }
  }

  get sizeBytes(): number {
    return this.#file.sizeBytes;
  }

  /**
   * Yields the database in chunks. Throws IN_USE instead of the last chunk if another program has written to
   * the file, because the chunks would then mix old and new data.
   */
  *chunks(): Generator<Uint8Array> {
    for (let offset = 0; offset < this.sizeBytes; offset += CHUNK_BYTES) {
      const chunk = new Uint8Array(Math.min(CHUNK_BYTES, this.sizeBytes - offset));
      this.#file.read(chunk, offset);
      if (offset + chunk.length === this.sizeBytes) this.#refuseChanged();
      yield chunk;
    }
  }

  close(): void {
    this.#file.close();
  }

  #refuseChanged(): void {
    if (stateOf(this.path) === this.#state) return;
    throw new TidemarkError(
      'IN_USE',
      `${this.path} was modified while it was being read; nothing was imported`,
      {
        nextStep: `Close the programs that use it, or import a copy: sqlite3 '${this.path}' ".backup copy.sqlite"`,
      },
    );
  }
}

function stateOf(path: string): string {
  const files = ['', ...BESIDE].map((end) => statSync(path + end, { throwIfNoEntry: false }));
  return JSON.stringify(files.map((stats: Stats | undefined) => [stats?.ino, stats?.size, stats?.mtimeMs]));
}
