import { LivePages } from '../../../compute-node/engine/database-file/live-pages.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type PageNumber, toPageNumber } from '../../../src/log/lsn.ts';

/** Returns the bytes that an export of this database file has, which lack its free pages and unused space. */
export async function asExported(file: Buffer): Promise<Buffer> {
  const read = async (pages: readonly PageNumber[]) =>
    pages.map((page) => ({
      page,
      data: file.subarray((page - 1) * PAGE_SIZE_BYTES, page * PAGE_SIZE_BYTES),
    }));
  const live = await LivePages.open(read, file);
  const all = Array.from({ length: file.length / PAGE_SIZE_BYTES }, (_, at) => toPageNumber(at + 1));
  return Buffer.concat((await live.clean(await read(all))).map(({ data }) => data));
}
