import { expect, it } from 'vitest';
import { NodeOperations, type OperationsOptions } from '../../../../compute-node/operations/nodes.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

const SPARE = 'az1-c' as NodeId;

it.each([
  [0, 'az1-c can be shut down.'],
  [1, 'az1-c still stores 1 segment(s): leave it running'],
])('ends a drain that leaves %i segments with "%s"', async (segments, note) => {
  const cluster = { nodes: [...TEST_NODES, { nodeId: SPARE, az: 'az1', address: '' }], draining: [] };
  const view = { value: cluster, refresh: async () => cluster, change: async () => cluster };
  const listing = { provenManifests: async () => new Map() };
  const status = { refusal: null, totals: { segments }, segments: [] };
  let readings = 0;
  const operations = new NodeOperations({
    directory: {
      cluster,
      view,
      metadata: { members: TEST_NODES.map(({ nodeId }) => nodeId) },
      listing,
      list: async () => [],
      records: { list: async () => [] },
    },
    clients: new Map([[SPARE, { call: async () => status }]]),
    clock: { now: () => ({ monotonicMs: 60_000 * readings++ }) },
    timers: nodeTimers,
    sweep: async () => {},
  } as unknown as OperationsOptions);
  let last: unknown;
  const drain = async () => {
    for await (const progress of operations.drain(SPARE, () => false)) last = progress;
  };
  if (segments > 0) return expect(drain()).rejects.toThrow(note);
  await drain();
  expect(last).toMatchObject({ kind: 'end', notes: expect.arrayContaining([note]) });
});
