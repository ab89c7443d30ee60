/**
 * Imports a database file into an empty volume. Pages are submitted as images, in MTRs of bounded size, from
 * the last page to the first. Page 1 is in the final MTR, and only page 1 makes the others part of the
 * database, so the import is atomic.
 *
 * The worker holds the writer lock throughout, so no other MTR is interleaved. The pages bypass the worker's
 * cache, so they must all be durable before the worker continues.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../src/log/lsn.ts';
import type { PageChange } from '../../src/log/record.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { obstacleError } from '../log/write-obstacle.ts';
import type { ImportSource, TransferProgress } from './api.ts';
import {
  CHANGE_COUNTER_AT,
  LOCK_BYTE_PAGE,
  putU32,
  u32,
  VALID_FOR_AT,
} from './database-file/sqlite-header.ts';

/**
 * The size of one MTR: 1 MiB, which the streams to storage nodes carry without delaying other writes much.
 */
const PAGES_PER_MTR = 256;
/** The limit on pages that are submitted but not yet durable. */
const MAX_PAGES_IN_FLIGHT = 4_096;
const WRITABLE_TIMEOUT_MS = 30_000;

const AT = {
  writeVersion: 18,
  readVersion: 19,
  pages: 28,
  schemaCookie: 40,
};

/**
 * Fields of the volume's current page 1. The imported page must differ in them, because that is how SQLite
 * detects that its cached schema is stale.
 */
export interface PresentHeader {
  readonly schemaCookie: number;
}

/** Submits all pages to the volume. Returns the last CPL, before which none of the import is visible. */
export async function submitPages(
  volume: VolumeLog,
  source: ImportSource,
  present: PresentHeader,
  onProgress: (progress: TransferProgress) => void,
): Promise<Lsn> {
  const totalBytes = source.pages * PAGE_SIZE_BYTES;
  const inFlight: { readonly cpl: Lsn; readonly pages: number }[] = [];
  let pagesInFlight = 0;
  let cpl = volume.headLsn;
  let end = source.pages;
  while (end > 0) {
    // Wait before the next MTR rather than after the previous one: once page 1 is submitted, a failure no
    // longer guarantees that nothing was imported.
    while (pagesInFlight > MAX_PAGES_IN_FLIGHT) {
      const oldest = inFlight.shift() as { readonly cpl: Lsn; readonly pages: number };
      await volume.whenDurable(oldest.cpl);
      pagesInFlight -= oldest.pages;
    }
    const first = Math.max(1, end - PAGES_PER_MTR + 1);
    const bytes = await source.read(first, end - first + 1);
    if (first === 1) adoptHeader(bytes, source.pages, present);
    const changes = imagesOf(bytes, first);
    if (changes.length > 0) {
      cpl = await submit(volume, changes);
      inFlight.push({ cpl, pages: changes.length });
      pagesInFlight += changes.length;
    }
    end = first - 1;
    onProgress({ doneBytes: totalBytes - end * PAGE_SIZE_BYTES, totalBytes });
  }
  return cpl;
}

async function submit(volume: VolumeLog, changes: readonly PageChange[]): Promise<Lsn> {
  for (;;) {
    if (volume.obstacle?.isPersistent) throw obstacleError(volume.obstacle);
    await volume.whenWritable(WRITABLE_TIMEOUT_MS);
    try {
      return volume.submit({ changes }).cpl;
    } catch (error) {
      if (!isTidemarkError(error, 'OVERLOADED')) throw error;
      // Other writes may have filled the volume's queue in the meantime, so wait and retry.
      await volume.whenDurable(volume.headLsn);
    }
  }
}

function imagesOf(bytes: Uint8Array, firstPage: number): PageChange[] {
  const changes: PageChange[] = [];
  for (let i = 0; i * PAGE_SIZE_BYTES < bytes.length; i += 1) {
    const page = firstPage + i;
    if (page === LOCK_BYTE_PAGE) continue;
    const body = bytes.subarray(i * PAGE_SIZE_BYTES, (i + 1) * PAGE_SIZE_BYTES);
    changes.push({ page: toPageNumber(page), kind: 'image', body });
  }
  return changes;
}

/** Patches page 1: rollback-journal format, the page count, and a schema cookie new to all connections. */
export function adoptHeader(page1: Uint8Array, pages: number, present: PresentHeader): void {
  page1[AT.writeVersion] = 1;
  page1[AT.readVersion] = 1;
  putU32(page1, VALID_FOR_AT, u32(page1, CHANGE_COUNTER_AT));
  putU32(page1, AT.pages, pages);
  const cookie = u32(page1, AT.schemaCookie);
  if (cookie <= present.schemaCookie) putU32(page1, AT.schemaCookie, present.schemaCookie + 1);
}
