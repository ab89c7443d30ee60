import { tmpdir } from 'node:os';
import { expect, it } from 'vitest';
import { ScratchSpace } from '../../../../../../compute-node/engine/scratch/scratch-space.ts';
import { SectorFile } from '../../../../../../compute-node/engine/scratch/sector-file.ts';
import { type Bases, LargeCommit } from '../../../../../../compute-node/engine/worker/vfs/large-commit.ts';
import { toLsn } from '../../../../../../src/log/lsn.ts';
import { applyChange } from '../../../../../../src/log/page-diff.ts';

const PAGE = 4096;
const PART_PAGES = 32;
const PAGES = 40 * PART_PAGES;
const OLD = new Uint8Array(PAGE);

/** Sends a commit none of whose old versions is cached. Returns each record's kind, and the number of fetched pages. */
function send(changedBytes: (page: number) => number): { kinds: string[]; fetchedCount: number } {
  const versionOf = (page: number): Uint8Array => new Uint8Array(PAGE).fill(1, 0, changedBytes(page));
  const file = new SectorFile(new ScratchSpace({ tempDirectory: tmpdir(), tempBytes: null }));
  for (let page = 1; page <= PAGES; page += 1) file.write(page, versionOf(page));
  const fetched = new Set<number>();
  const bases: Bases = {
    get: (page) => (fetched.has(page) ? OLD : null),
    fetch: (pages) => {
      for (const page of pages) fetched.add(page);
    },
    waitFor: () => {},
  };
  const commit = new LargeCommit(file, toLsn(1), PAGES);
  const changes = [];
  while (!commit.isSent) changes.push(...commit.nextPart(PART_PAGES, bases));
  file.close();
  expect(changes.filter((c) => Buffer.compare(applyChange(OLD, c), versionOf(c.page)) !== 0)).toEqual([]);
  return { kinds: changes.map(({ kind }) => kind), fetchedCount: fetched.size };
}

it('sends slightly changed pages as deltas', () => {
  expect(send(() => PAGE / 4).kinds).toEqual(Array(PAGES).fill('delta'));
});

it('sends mostly changed pages as images, and fetches few of their old versions', () => {
  const { kinds, fetchedCount } = send(() => PAGE / 2);
  expect(kinds).toEqual(Array(PAGES).fill('image'));
  expect(fetchedCount).toBeLessThan(PAGES / 10);
});

it('returns to deltas when they pay again', () => {
  const { kinds } = send((page) => (page <= PAGES / 4 ? PAGE : 10));
  expect(kinds.slice(PAGES / 2)).toEqual(Array(PAGES / 2).fill('delta'));
});
