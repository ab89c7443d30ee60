/** Collects the parts of a connection's large changesets in scratch files, and applies them. */
import type { ChangesetOutcome, ChangesetPart, ConflictPolicy, SqlFailure } from '../../engine/api.ts';
import { ByteFile } from '../../engine/scratch/byte-file.ts';
import type { ScratchSpace } from '../../engine/scratch/scratch-space.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import { MemoryFile } from '../../engine/worker/vfs/memory-file.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';
import type { Changesets } from '../../engine/worker/changesets.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { ChangesetApplier } from './apply-changeset.ts';

/** A callback is never freed, so an instance of SQLite has one applier. */
const appliers = new WeakMap<SqliteLibrary, ChangesetApplier>();

export class StagedChangesets implements Changesets {
  readonly #space: ScratchSpace;
  #files: Map<number, ByteFile> | null = null;

  constructor(space: ScratchSpace) {
    this.#space = space;
  }

  get isEmpty(): boolean {
    return (this.#files?.size ?? 0) === 0;
  }

  /** Returns the changeset so far. Throws TOO_LARGE if the scratch space is full, and it can then never be applied. */
  add({ id, offset, bytes }: ChangesetPart): PlainFile {
    this.#files ??= new Map();
    const file = this.#files.getOrInsertComputed(id, () => new ByteFile(this.#space));
    if (file.sizeBytes !== offset) throw failure('SQLITE_MISUSE', 'a part of the changeset is missing');
    file.write(bytes, offset);
    return file;
  }

  apply(handle: SqlHandle, last: ChangesetPart, policy: ConflictPolicy): ChangesetOutcome {
    const applier = appliers.getOrInsertComputed(handle.library, (lib) => new ChangesetApplier(lib));
    return this.#use(last, (changeset) => {
      const applied = handle.changeRows(() => applier.apply(handle.database, changeset, policy));
      if (applied.code !== 0) throw explainChangesetFailure(handle.lastError());
      return applied;
    });
  }

  /** Passes on the changeset that ends with `last`, and then discards it. */
  #use<Result>(last: ChangesetPart, work: (changeset: PlainFile) => Result): Result {
    if (last.offset === 0) return work(new MemoryFile(last.bytes));
    try {
      return work(this.add(last));
    } finally {
      this.#files?.get(last.id)?.close();
      this.#files?.delete(last.id);
    }
  }

  close(): void {
    for (const file of this.#files?.values() ?? []) file.close();
    this.#files = null;
  }
}

/** If an expression fails while a changeset is applied, SQLite replaces its message with a generic one. */
function explainChangesetFailure(failed: SqlFailure): SqlFailure {
  if (failed.error.message !== 'SQL logic error') return failed;
  return failure(
    failed.error.code,
    'an index, a CHECK constraint or a generated column cannot be computed for a changed row, for example because its vector has another length or its JSON is malformed',
  );
}
