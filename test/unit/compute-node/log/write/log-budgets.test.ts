import { expect, it } from 'vitest';
import { LogBudgets } from '../../../../../compute-node/cluster/log-budgets.ts';
import { LogCharges } from '../../../../../compute-node/log/write/io/log-charges.ts';
import type { NodeId } from '../../../../../src/log/lsn.ts';
import { mtrOf, NODES, WriterNet } from '../../../../support/log/writer-net.ts';

const PRESENT = NODES.slice(0, 5);

function setUp(count: number) {
  const budgets = new LogBudgets({ hardeningBytes: 3_000, laggingBytes: 10_000, backlogBytes: 0 });
  const writers = Array.from({ length: count }, () => {
    const net = new WriterNet({ nodeHardening: budgets.hardening });
    const charges = new LogCharges(net.writer, budgets);
    net.upAll();
    const deliver = (nodes = NODES): void => {
      net.deliverAll(nodes);
      charges.update(true);
    };
    const commit = (nodes = NODES): void => {
      net.writer.submit(mtrOf([1], 1_000), { monotonicMs: net.nowMs, wallMicros: 0 });
      net.step({ kind: 'flush' });
      deliver(nodes);
    };
    return { net, charges, commit, deliver };
  });
  return { budgets, writers };
}

it('keeps the log for an absent node within one budget, and delays no commit', () => {
  const { budgets, writers } = setUp(4);
  for (let round = 0; round < 5; round += 1) {
    for (const { net, commit } of writers) {
      commit(PRESENT);
      expect([net.writer.isWritable, net.writer.vdl]).toEqual([true, net.writer.headLsn]);
      const keptBytes = writers.reduce((sum, other) => sum + other.net.writer.laggingBytes, 0);
      expect(keptBytes).toBeLessThanOrEqual(10_000);
      expect(budgets.lagging.usedBytes).toBe(keptBytes);
    }
  }
  expect(budgets.lagging.shedBytes).toBeGreaterThan(0);
  const dropped = writers.flatMap(({ net }) =>
    [...net.writer.links].filter(({ isLeftBehind }) => isLeftBehind),
  );
  expect(new Set(dropped.map(({ nodeId }) => nodeId))).toEqual(new Set(NODES.slice(5)));
  for (const { charges } of writers) charges.release();
  expect(budgets.lagging.usedBytes).toBe(0);
});

it('gives up no record that lacks its quorum', () => {
  const { budgets } = setUp(0);
  const net = new WriterNet({ pgCount: 2 });
  const charges = new LogCharges(net.writer, budgets);
  const [slow] = NODES.slice(5) as [NodeId];
  net.upAll();
  net.step({ kind: 'node-full', node: slow });
  // The slow node lacks a record of each PG. The first has its quorum, and the second needs that node for it.
  const durableLsn = net.commit(1);
  net.deliverAll(PRESENT);
  const waitingLsn = net.commit(9);
  net.deliverAll(NODES.slice(0, 3));
  expect(net.writer.laggingBytes).toBeGreaterThan(0);
  expect([charges.shed(), net.writer.vdl]).toEqual([0, durableLsn]);
  net.step({ kind: 'node-drained', node: slow });
  net.deliverAll([slow]);
  expect(net.writer.vdl).toBe(waitingLsn);
});

it('holds back the writers with commits in flight while the node has too many', () => {
  const { budgets, writers } = setUp(4);
  const writable = (): boolean[] => writers.map(({ net }) => net.writer.isWritable);
  for (const { commit } of writers.slice(0, 2)) commit([]);
  expect(writable()).toEqual([true, true, true, true]);
  writers[2]?.commit([]);
  expect(writable()).toEqual([false, false, false, true]);
  for (const { deliver } of writers) deliver();
  expect([writable(), budgets.hardening.usedBytes]).toEqual([[true, true, true, true], 0]);
});
