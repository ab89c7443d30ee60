/** In-memory implementations of the object store and of a restore's page sink. */
import type { ObjectCodec } from '../../../../compute-node/features/backup/archive/codec.ts';
import type { PageSink } from '../../../../compute-node/features/backup/restore/replay.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { FolderListing, ObjectStore } from '../../../../src/env/object-store.ts';
import { applyChange } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';

export class MemoryObjectStore implements ObjectStore {
  readonly url = 'memory';
  readonly objects = new Map<string, Uint8Array>();

  async put(key: string, bytes: Uint8Array): Promise<void> {
    this.objects.set(key, new Uint8Array(bytes));
  }

  async get(key: string): Promise<Uint8Array | null> {
    return this.objects.get(key) ?? null;
  }

  async list(folder: string, after = ''): Promise<FolderListing> {
    const objects: string[] = [];
    const folders = new Set<string>();
    for (const key of this.objects.keys()) {
      if (!key.startsWith(`${folder}/`) || key <= `${folder}/${after}`) continue;
      const [name = '', below] = key.slice(folder.length + 1).split('/');
      if (below === undefined) objects.push(name);
      else folders.add(name);
    }
    return { objects, folders: [...folders] };
  }

  async delete(key: string): Promise<void> {
    this.objects.delete(key);
  }

  close(): void {}
}

/** Replaces the real codec, which works in other threads and so outside virtual time. */
export function plainCodec(): ObjectCodec {
  let count = 0;
  return {
    prepare: async () => {},
    encode: async (content) => Buffer.concat([new Uint8Array(Uint32Array.of(count++).buffer), content]),
    decode: async (stored) => stored.subarray(Uint32Array.BYTES_PER_ELEMENT),
    hash: async (stored) => nodeCrc32(stored).toString(16),
  };
}

export class MemoryPages implements PageSink {
  readonly #pages = new Map<number, Uint8Array>();

  clear(): void {
    this.#pages.clear();
  }

  apply(changes: readonly PageChange[]): void {
    for (const change of changes) this.#pages.set(change.page, applyChange(this.read(change.page), change));
  }

  read(page: number): Uint8Array {
    return this.#pages.get(page) ?? new Uint8Array(PAGE_SIZE_BYTES);
  }
}
