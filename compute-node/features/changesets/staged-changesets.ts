/** Collects the parts of a connection's large changesets in scratch files, until they are applied. */
import type { ChangesetPart } from '../../engine/api.ts';
import { ByteFile } from '../../engine/scratch/byte-file.ts';
import type { ScratchSpace } from '../../engine/scratch/scratch-space.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import { MemoryFile } from '../../engine/worker/vfs/memory-file.ts';
import type { PlainFile } from '../../engine/worker/vfs/plain-file.ts';

export class StagedChangesets {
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

  /** Passes on the changeset that ends with `last`, and then discards it. */
  use<Result>(last: ChangesetPart, work: (changeset: PlainFile) => Result): Result {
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
