import { expect, it } from 'vitest';
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { blockOf, PageRows } from '../../../src/log/page-rows.ts';
import { BULK_LOADED_LSN } from '../../../src/register/bulk-loaded.ts';
import { World } from '../../sim/world/world.ts';
import { BulkLoadedVolumes } from '../../sim/checks/bulk-loaded-volumes.ts';

function blockWith(page: number): Uint8Array {
  const table = PageRows.allocate(1);
  table.put(0, page as PageNumber, BULK_LOADED_LSN, true, NO_LSN, PAGE_SIZE_BYTES);
  return blockOf(table, () => new Uint8Array(PAGE_SIZE_BYTES)).bytes;
}

it('reports pages that reach one protection group after the check of another has begun', () => {
  const reports: number[][] = [];
  const volumes = new BulkLoadedVolumes(new World(1, null), ({ pages }) => reports.push([...pages.keys()]));
  const exchange = (method: 'loadPages' | 'checkBulkLoad', pg: number, firstPage: number): void =>
    volumes.onExchange(
      {
        method,
        body: { volume: 'v', pg, firstPage, rows: blockWith(firstPage) },
      } as unknown as IncomingRequest,
      { method, body: { refusal: null } } as OutgoingReply,
    );
  exchange('loadPages', 0, 1);
  exchange('checkBulkLoad', 0, 0);
  exchange('loadPages', 1, 4);
  exchange('checkBulkLoad', 1, 0);
  // A straggler's check may end after the volume has been written to, and must not reset the oracle.
  exchange('checkBulkLoad', 0, 1);
  expect(reports).toEqual([[1], [1, 4]]);
});
