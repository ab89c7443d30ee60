/** Collects the parts of a connection's large changesets in scratch files, until they are applied. */
import { assert } from '../../../src/base/assert.ts';
import type { ChangesetPart } from '../api.ts';
import { ByteFile } from '../scratch/byte-file.ts';
import type { ScratchSpace } from '../scratch/scratch-space.ts';
import { failure } from './sqlite/sql-errors.ts';

export class StagedChangesets {
  readonly #space: ScratchSpace;
  #files: Map<number, ByteFile> | null = null;

  constructor(space: ScratchSpace) {
    this.#space = space;
  }

  /** Throws TOO_LARGE if the scratch space is full. The changeset can then never be applied. */
  add({ id, offset, bytes }: ChangesetPart): void {
    this.#files ??= new Map();
    const file = this.#files.get(id) ?? new ByteFile(this.#space);
    this.#files.set(id, file);
    if (file.sizeBytes !== offset) throw failure('SQLITE_MISUSE', 'a part of the changeset is missing');
    file.write(bytes, offset);
  }

  /** Passes on the changeset that ends with `last`, and then discards it. */
  use<Result>(last: ChangesetPart, work: (changeset: Uint8Array | ByteFile) => Result): Result {
    if (last.offset === 0) return work(last.bytes);
    try {
      this.add(last);
      const file = this.#files?.get(last.id);
      assert(file !== undefined, 'a staged changeset has no file');
      return work(file);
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
