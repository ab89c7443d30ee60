/** The decoder's page cache. */
import { expect, test } from 'vitest';
import { CachedPages, type FetchPages } from '../../../../../compute-node/features/changes/decoder/pages.ts';

/** Each page's only byte is the LSN at which it was read. */
const fetch: FetchPages = (lsn, pages) => pages.map(() => Uint8Array.of(lsn));

test.each([2, 1_500])('a cache of %i pages forgets a changed page that the step did not read', (count) => {
  const cache = new CachedPages(fetch, 1);
  cache.prefetch(Array.from({ length: count }, (_, index) => index + 1));
  cache.advance(new CachedPages(fetch, 2), new Set([1]));
  expect([cache.read(1)[0], cache.read(2)[0]]).toEqual([2, 1]);
});
