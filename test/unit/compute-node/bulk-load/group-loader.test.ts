import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { CopyLoader, type RequestOf } from '../../../../compute-node/bulk-load/copy-loader.ts';
import { GroupLoader } from '../../../../compute-node/bulk-load/group-loader.ts';
import { PageBatches } from '../../../../compute-node/bulk-load/page-batches.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { PageNumber } from '../../../../src/log/lsn.ts';
import { digestWithRow, rowSeed, verifyBlock } from '../../../../src/log/page-rows.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

const OF = { volume: 'v', pg: 0 } as RequestOf<'beginBulkLoad'>;
const BATCH_PAGES = 1_000;
const PAGES = 9 * BATCH_PAGES;
const DATA = new Uint8Array(BATCH_PAGES * PAGE_SIZE_BYTES);

/** Loads six nodes, of which the first few lose one page. Returns the checks that the last one got. */
async function load(losers: number, lostPage = 0) {
  const checks: string[] = [];
  const copies = TEST_NODES.map(({ nodeId }, n) => {
    const stored = new Map<number, (before: number) => number>();
    const call = async (method: string, request: RequestOf<'checkBulkLoad'> & RequestOf<'loadPages'>) => {
      const { firstPage, lastPage, isEarly, rows: block } = request;
      let digest = 0;
      if (method === 'loadPages') {
        await setImmediate();
        const rows = verifyBlock(block, rowSeed(OF.volume, OF.pg), nodeCrc32);
        for (let i = 0; i < rows.length; i += 1)
          stored.set(rows.pageAt(i), (before) => digestWithRow(before, rows.checksumAt(i)));
        if (n < losers) stored.delete(lostPage);
      } else {
        if (n === 5) checks.push(`${isEarly ? 'early ' : ''}${firstPage}-${lastPage}`);
        for (const [page, add] of stored) if (page >= firstPage && page <= lastPage) digest = add(digest);
      }
      return { digest, refusal: null };
    };
    return [nodeId, new CopyLoader(nodeId, { call } as unknown as StorageNodeClient, OF)] as const;
  });
  const group = new GroupLoader(OF, new Map(copies), new PageBatches(OF, nodeCrc32));
  for (let page = 1; page < PAGES; page += BATCH_PAGES) await group.send(page as PageNumber, DATA);
  await group.check(1);
  return checks;
}

it('checks whole stretches early, and always ends with a flush', async () => {
  expect(await load(0)).toEqual(['early 1-4096', 'early 4097-8192', '0-0', '8193-9000']);
});

it.each([1, 8_192, PAGES])('fails if three nodes have lost page %i', async (page) => {
  await expect(load(3, page)).rejects.toThrow(/only 3 of 6 storage nodes.*differ from the pages/);
});
