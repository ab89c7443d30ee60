/** Reads the pages of a database file on this machine. */
import { open } from 'node:fs/promises';
import { readScratch } from '../../../src/adapters/encryption/scratch-file.ts';
import { readUpTo } from '../../../src/adapters/read-file.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';

export interface OpenPages {
  read(firstPage: number, count: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** Opens a file for reading pages. `key` decrypts a scratch file and is null for an ordinary one. */
export async function openPages(path: string, key: Uint8Array | null): Promise<OpenPages> {
  const handle = await open(path, 'r');
  return {
    read: async (firstPage, count) => {
      const [offset, length] = [(firstPage - 1) * PAGE_SIZE_BYTES, count * PAGE_SIZE_BYTES];
      const bytes = await (key === null
        ? readUpTo(handle, offset, length)
        : readScratch(handle, key, offset, length));
      if (bytes.length === length) return bytes;
      throw new TidemarkError('IO_ERROR', 'the file was truncated during the import', {
        nextStep: 'Import a copy that no other program writes to.',
      });
    },
    close: () => handle.close(),
  };
}
