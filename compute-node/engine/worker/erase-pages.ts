/**
 * Overwrites pages beyond the database's end with zeros, in one MTR (timelines/forget/page-eraser.ts says
 * why).
 *
 * Invariants
 * 1. Only pages beyond the end of the newest state are erased, under the writer lock.
 * 2. No connection is reading meanwhile: its transaction could not write any more after this commit.
 */
import { tryOr } from '../../../src/base/errors.ts';
import { toPageNumber } from '../../../src/log/lsn.ts';
import { databasePages } from '../database-file/sqlite-header.ts';
import type { VolumeState } from './volume-state.ts';

/** The caller holds the writer lock. Returns false if the pages cannot be erased now. */
export function erasePages(volume: VolumeState, pages: readonly number[]): boolean {
  const sizePages = volume.isBeingRead ? null : newestSize(volume);
  if (sizePages === null) return false;
  const changes = pages
    .filter((page) => page > sizePages)
    .map(
      (page) =>
        ({ page: toPageNumber(page), kind: 'image', body: volume.cache.takeFrame().fill(0) }) as const,
    );
  if (changes.length > 0)
    volume.submit(
      changes,
      changes.map(({ body }) => body),
    );
  return true;
}

/** Returns the page count of the newest state, or null if page 1 cannot be read. */
function newestSize(volume: VolumeState): number | null {
  return tryOr(() => databasePages(volume.newestFirstPage()), null);
}
