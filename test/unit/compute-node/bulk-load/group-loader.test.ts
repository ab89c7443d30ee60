import { setImmediate } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { CopyLoader, type RequestOf } from '../../../../compute-node/bulk-load/copy-loader.ts';
import { GroupLoader } from '../../../../compute-node/bulk-load/group-loader.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { PageNumber } from '../../../../src/log/lsn.ts';
import { digestWith } from '../../../../src/log/page-digest.ts';
import type { StorageNodeClient } from '../../../../src/messages/transport.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

const OF = {} as RequestOf<'beginFilling'>;
const BATCH_PAGES = 1_000;
const PAGES = 9 * BATCH_PAGES;
const DATA = new Uint8Array(BATCH_PAGES * PAGE_SIZE_BYTES);

/** Loads six nodes, of which the first few lose one page. Returns the checks that the last one got. */
async function load(isCheckedEarly: boolean, losers: number, lostPage = 0) {
  const checks: string[] = [];
  const copies = TEST_NODES.map(({ nodeId }, n) => {
    const stored = new Set<number>();
    const call = async (method: string, { firstPage, lastPage, isEarly }: RequestOf<'checkFilling'>) => {
      let digest = 0;
      if (method === 'fillPages') {
        await setImmediate();
        for (let page = firstPage; page < firstPage + BATCH_PAGES; page += 1) stored.add(page);
        if (n < losers) stored.delete(lostPage);
      } else {
        if (n === 5) checks.push(`${isEarly ? 'early ' : ''}${firstPage}-${lastPage}`);
        for (const page of [...stored].filter((page) => page >= firstPage && page <= lastPage))
          digest = digestWith(nodeCrc32, digest, page as PageNumber, DATA.subarray(0, PAGE_SIZE_BYTES));
      }
      return { digest, refusal: null };
    };
    return [nodeId, new CopyLoader(nodeId, { call } as unknown as StorageNodeClient, OF)] as const;
  });
  const group = new GroupLoader(OF, new Map(copies), nodeCrc32, isCheckedEarly);
  for (let page = 1; page < PAGES; page += BATCH_PAGES) await group.send(page as PageNumber, DATA);
  await group.check(1);
  return checks;
}

it('checks whole stretches early only if the level allows it, and always ends with a flush', async () => {
  expect(await load(true, 0)).toEqual(['early 1-4096', 'early 4097-8192', '0-0', '8193-9000']);
  expect(await load(false, 0)).toEqual(['0-0', '1-4096', '4097-8192', '8193-9000']);
});

it.each([1, 8_192, PAGES])('fails if three nodes have lost page %i', async (page) => {
  await expect(load(true, 3, page)).rejects.toThrow(/only 3 of 6 storage nodes.*differ from the pages/);
});
