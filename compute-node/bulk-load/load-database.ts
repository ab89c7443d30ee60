/** Bulk-loads a database file into a new volume. Pages are sent in order, with one chunk of read-ahead. */
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { ImportSource, TransferProgress } from '../engine/api.ts';
import { adoptHeader } from '../engine/import-database.ts';
import { LOCK_BYTE_PAGE } from '../engine/database-file/sqlite-header.ts';
import type { BulkLoadedVolume, BulkLoad } from './api.ts';

const PIECE_PAGES = (2 * MIB) / PAGE_SIZE_BYTES;
/** A new volume has no earlier schema that a connection could have cached. */
const NO_HEADER = { schemaCookie: 0 };

export async function bulkLoadDatabase(
  bulkLoad: BulkLoad,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<BulkLoadedVolume> {
  const { pages } = source;
  const totalBytes = pages * PAGE_SIZE_BYTES;
  const read = (first: number): Promise<Uint8Array> | null =>
    first > pages ? null : source.read(first, Math.min(PIECE_PAGES, pages - first + 1));
  let next = read(1);
  for (let first = 1; next !== null; first += PIECE_PAGES) {
    const piece: Uint8Array = await next;
    next = read(first + PIECE_PAGES);
    // A rejection is thrown later, when this read is awaited.
    next?.catch(() => undefined);
    if (first === 1) adoptHeader(piece, pages, NO_HEADER);
    await write(bulkLoad, first, piece);
    onProgress({ doneBytes: (first - 1) * PAGE_SIZE_BYTES + piece.length, totalBytes });
  }
  return bulkLoad.finish(pages);
}

/** Writes the pages except for the lock-byte page, which SQLite never writes. */
async function write(bulkLoad: BulkLoad, first: number, piece: Uint8Array): Promise<void> {
  const lockAt = (LOCK_BYTE_PAGE - first) * PAGE_SIZE_BYTES;
  if (lockAt < 0 || lockAt >= piece.length) {
    await bulkLoad.write(first, piece);
    return;
  }
  await bulkLoad.write(first, piece.subarray(0, lockAt));
  await bulkLoad.write(LOCK_BYTE_PAGE + 1, piece.subarray(lockAt + PAGE_SIZE_BYTES));
}
