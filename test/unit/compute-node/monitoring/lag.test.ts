import { expect, it, vi } from 'vitest';
import type { AdministeredLog } from '../../../../compute-node/log/volume-log.ts';
import { StorageLags } from '../../../../compute-node/monitoring/lag.ts';

function logOf(headLsn: number, scls: Record<string, number>) {
  const nodes = Object.entries(scls).map(([nodeId, scl]) => ({ nodeId, lagRecords: headLsn - scl }));
  return { headLsn, status: vi.fn(() => ({ nodes })) } as unknown as AdministeredLog;
}

it('adds up the volumes', () => {
  const logs = [logOf(1050, { a: 1050, b: 1010, c: 1000 }), logOf(1005, { a: 1005, b: 1004 })];
  expect(new StorageLags().measure(logs)).toEqual([
    { nodeId: 'b', records: 40 + 1 },
    { nodeId: 'c', records: 50 },
  ]);
});

it('asks an idle volume again only while a node lags', () => {
  const [even, uneven] = [logOf(1005, { a: 1005 }), logOf(1005, { a: 1004 })];
  const meter = new StorageLags();
  for (let i = 0; i < 3; i++) meter.measure([even, uneven]);
  expect(even.status).toHaveBeenCalledTimes(1);
  expect(uneven.status).toHaveBeenCalledTimes(3);
  meter.measure([Object.assign(even, { headLsn: 1006 })]);
  expect(even.status).toHaveBeenCalledTimes(2);
});
