/** Compares a database file that is assembled from images and deltas with a model in memory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, expect, it } from 'vitest';
import { PageFile } from '../../../../../../compute-node/features/backup/restore/page-file.ts';
import { openPages } from '../../../../../../compute-node/engine/database-file/page-file.ts';
import { newScratchKey } from '../../../../../../src/adapters/encryption/scratch-file.ts';
import { PAGE_SIZE_BYTES } from '../../../../../../src/base/limits.ts';
import { toPageNumber } from '../../../../../../src/log/lsn.ts';
import type { PageChange } from '../../../../../../src/log/record.ts';
import { scaledRuns } from '../../../../../support/property-runs.ts';

const PAGES = 150;
const folder = mkdtempSync(join(tmpdir(), 'tidemark-page-file-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const stretch = fc.record({
  first: fc.integer({ min: 2, max: PAGES }),
  count: fc.nat(140),
  isImage: fc.boolean(),
  byte: fc.nat(127),
});

it.each([
  ['plain', null],
  ['encrypted', newScratchKey()],
])('has the newest state of every page, %s', async (name, key) => {
  const path = join(folder, name);
  await fc.assert(
    fc.property(fc.array(fc.array(stretch, { maxLength: 4 }), { maxLength: 4 }), async (steps) => {
      rmSync(path, { force: true });
      const file = new PageFile(path, key);
      const wanted = Buffer.alloc((2 * PAGES + 1) * PAGE_SIZE_BYTES);
      const pageOf = (page: number) => wanted.subarray((page - 1) * PAGE_SIZE_BYTES, page * PAGE_SIZE_BYTES);
      wanted.writeUInt32BE(PAGES, 28);
      file.apply([{ page: toPageNumber(1), kind: 'image', body: pageOf(1) }]);
      for (const stretches of steps) {
        const changes = stretches.flatMap(({ first, count, isImage, byte }) =>
          Array.from({ length: count }, (_, i): PageChange => {
            const page = toPageNumber(first + i);
            if (isImage) return { page, kind: 'image', body: new Uint8Array(pageOf(page).fill(byte + i)) };
            pageOf(page)[byte] = i;
            return { page, kind: 'delta', body: Uint8Array.of(byte, 1, i) };
          }),
        );
        file.apply(changes);
      }
      const sizeBytes = file.finish();
      file.close();
      const pages = await openPages(path, key);
      const found = Buffer.concat([await pages.read(1, 3), await pages.read(4, PAGES - 3)]);
      await pages.close();
      expect(found.equals(wanted.subarray(0, sizeBytes))).toBe(true);
    }),
    { numRuns: scaledRuns(30) },
  );
});
