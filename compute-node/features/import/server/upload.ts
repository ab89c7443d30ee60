/** Receives a database that `tidemark restore` has rebuilt and checked. */
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { receiveScratch } from '../../../../src/adapters/encryption/scratch-file.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { ImportSource } from '../../../engine/api.ts';
import { databasePages } from '../../../engine/database-file/sqlite-header.ts';
import { openPages } from '../../../engine/database-file/page-file.ts';
import { makeTempFolder } from '../../../engine/scratch/temp-folder.ts';

/** An upload may take as long as its bytes keep coming. */
export const MAX_SILENCE_MS = 60_000;
/** A temporary folder costs more than the rest of a small volume's restore. */
const MAX_BUFFERED_BYTES = 1 * MIB;
const SQLITE_MAGIC = 'SQLite format 3\0';

async function requireWholeDatabase({ pages, read }: ImportSource): Promise<void> {
  if (pages === 0) return;
  const first = Buffer.from(Number.isInteger(pages) ? await read(1, 1) : []);
  if (first.toString('latin1', 0, SQLITE_MAGIC.length) !== SQLITE_MAGIC || databasePages(first) !== pages)
    throw badRequest(`the request body is not a whole database with pages of ${PAGE_SIZE_BYTES} bytes`);
}

export async function withUpload(
  request: IncomingMessage,
  tempDirectory: string,
  use: (source: ImportSource) => Promise<void>,
): Promise<void> {
  const received = (file: Pick<ImportSource, 'read' | 'close'>, sizeBytes: number): Promise<void> => {
    request.setTimeout(0);
    const source = { ...file, pages: sizeBytes / PAGE_SIZE_BYTES, notes: [] };
    return requireWholeDatabase(source)
      .then(() => use(source))
      .finally(file.close);
  };
  request.setTimeout(MAX_SILENCE_MS);
  if (Number(request.headers['content-length']) <= MAX_BUFFERED_BYTES) {
    const bytes = Buffer.concat(await request.toArray());
    const read = async (first: number, pages: number): Promise<Uint8Array> =>
      new Uint8Array(bytes.subarray((first - 1) * PAGE_SIZE_BYTES, (first - 1 + pages) * PAGE_SIZE_BYTES));
    return received({ read, close: async () => {} }, bytes.length);
  }
  await using folder = await makeTempFolder('tidemark-import-', tempDirectory);
  const path = join(folder.path, 'upload.sqlite');
  const { key, sizeBytes } = await receiveScratch(request, path);
  await received(await openPages(path, key), sizeBytes);
}
