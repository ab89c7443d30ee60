/** Serves a SQL thread's page requests from the volume. */
import { isTidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../src/log/lsn.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import type { PageResponse } from './worker-messages.ts';

export async function fetchPages(
  volume: VolumeLog,
  request: number,
  at: Lsn,
  pages: readonly number[],
): Promise<PageResponse> {
  try {
    return pack(request, at, pages, await volume.readPages(at, pages.map(toPageNumber)));
  } catch (error) {
    const code = isTidemarkError(error) ? error.code : 'INTERNAL';
    const message = error instanceof Error ? error.message : String(error);
    return { request, error: { code, message: `a page could not be read from storage: ${message}` } };
  }
}

function pack(
  request: number,
  at: Lsn,
  pages: readonly number[],
  versions: readonly PageVersion[],
): PageResponse {
  const lsns: number[] = [];
  const data = new Uint8Array(versions.reduce((sum, v) => sum + (v.lsn === 0 ? 0 : PAGE_SIZE_BYTES), 0));
  let offset = 0;
  for (const version of versions) {
    lsns.push(version.lsn);
    if (version.lsn === 0) continue;
    data.set(version.data, offset);
    offset += PAGE_SIZE_BYTES;
  }
  return { request, error: null, at, pages, lsns, data };
}
