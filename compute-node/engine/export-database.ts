/**
 * Streams a volume's database at one read point as the bytes of a SQLite file. Pages come directly from
 * storage, bypassing the SQL worker, with several requests in flight. What SQLite no longer uses is cleared.
 */
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Lsn, type PageNumber, toPageNumber } from '../../src/log/lsn.ts';
import type { TransferProgress } from './api.ts';
import { LivePages, type StoredPage } from './database-file/live-pages.ts';
import { databasePages } from './database-file/sqlite-header.ts';

const PAGES_PER_READ = 64;
const READS_IN_FLIGHT = 4;

/**
 * Yields the file in chunks. An empty database is an empty file, as in SQLite. The lock-byte page is never
 * written and is exported as zeros.
 */
export async function* exportPages(
  volume: { readPages(at: Lsn, pages: readonly PageNumber[]): Promise<readonly StoredPage[]> },
  at: Lsn,
  onProgress: (progress: TransferProgress) => void,
): AsyncGenerator<Uint8Array> {
  const [first] = await volume.readPages(at, [toPageNumber(1)]);
  if (first === undefined || first.data.length === 0) return;
  const pages = databasePages(first.data);
  const live = await LivePages.open((wanted) => volume.readPages(at, wanted), first.data);
  const totalBytes = pages * PAGE_SIZE_BYTES;
  const reads: Promise<readonly StoredPage[]>[] = [];
  let requested = 0;
  let given = 0;
  const request = (): void => {
    const count = Math.min(PAGES_PER_READ, pages - requested);
    const wanted = Array.from({ length: count }, (_, i) => toPageNumber(requested + i + 1));
    requested += count;
    const read = volume.readPages(at, wanted);
    // Avoid an unhandled rejection. The error is thrown when the read is awaited.
    read.catch(() => {});
    reads.push(read);
  };
  while (given < pages) {
    while (requested < pages && reads.length < READS_IN_FLIGHT) request();
    const versions = await live.clean(await (reads.shift() as Promise<readonly StoredPage[]>));
    const chunk = new Uint8Array(versions.length * PAGE_SIZE_BYTES);
    versions.forEach(({ data }, i) => {
      chunk.set(data, i * PAGE_SIZE_BYTES);
    });
    given += versions.length;
    onProgress({ doneBytes: given * PAGE_SIZE_BYTES, totalBytes });
    yield chunk;
  }
}
