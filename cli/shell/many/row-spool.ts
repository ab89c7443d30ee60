/** Keeps one volume's rows until they are printed: the first in memory, and the rest in a file without a name. */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { deserialize, serialize } from 'node:v8';
import type { Rows } from '../../../client/remote/connection.ts';
import { MIB } from '../../../src/base/limits.ts';

/** Most results fit, and each job has one spool. */
const MAX_MEMORY_BYTES = MIB;

export class RowSpool {
  /** Each batch of rows, or its size if it is in the file. */
  #batches: (Buffer | number)[] = [];
  #sizeBytes = 0;
  #file: FileHandle | null = null;

  async add(rows: Rows): Promise<void> {
    const bytes = serialize(rows);
    this.#sizeBytes += bytes.length;
    if (this.#sizeBytes <= MAX_MEMORY_BYTES) {
      this.#batches.push(bytes);
      return;
    }
    if (this.#file === null) {
      const path = join(tmpdir(), `tidemark-rows-${randomUUID()}`);
      this.#file = await open(path, 'ax+', 0o600);
      await unlink(path);
    }
    await this.#file.appendFile(bytes);
    this.#batches.push(bytes.length);
  }

  async *batches(): AsyncGenerator<Rows> {
    let position = 0;
    for (const batch of this.#batches) {
      if (typeof batch === 'number') {
        const bytes = Buffer.alloc(batch);
        await this.#file?.read(bytes, 0, batch, position);
        position += batch;
        yield deserialize(bytes) as Rows;
      } else yield deserialize(batch) as Rows;
    }
  }

  async clear(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
    this.#batches = [];
    this.#sizeBytes = 0;
  }
}
