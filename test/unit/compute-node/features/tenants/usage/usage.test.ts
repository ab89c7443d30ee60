/** A compute node's usage on storage cores in virtual time, with scripted connections in place of SQL. */
import { beforeEach, describe, expect, it } from 'vitest';
import {
  type EngineConnection,
  NOTHING_DONE,
  type RunOptions,
} from '../../../../../../compute-node/engine/api.ts';
import { putU32 } from '../../../../../../compute-node/engine/database-file/sqlite-header.ts';
import { VolumeList } from '../../../../../../compute-node/timelines/listing/volume-list.ts';
import { ClusterFlush } from '../../../../../../compute-node/features/tenants/usage/cluster-flush.ts';
import { FLUSH_AFTER_MS } from '../../../../../../compute-node/features/tenants/usage/meter.ts';
import { parseRange } from '../../../../../../compute-node/features/tenants/usage/range.ts';
import { periodOf } from '../../../../../../compute-node/features/tenants/usage/report.ts';
import type { NodeUsage } from '../../../../../../compute-node/features/tenants/usage/usage.ts';
import { TidemarkError } from '../../../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../../../../../src/log/lsn.ts';
import {
  HOUR_MS,
  SkippingCluster,
  type SkippingNode,
} from '../../../../../support/compute/skipping-cluster.ts';
import { TEST_NODES } from '../../../../../support/storage/storage-cluster.ts';

describe('on a cluster', () => {
  const ALWAYS = { fromHour: 0, toHour: 1_000_000 };
  let cluster: SkippingCluster;
  let node: SkippingNode;
  let usage: NodeUsage;

  async function start(): Promise<void> {
    node = await cluster.startNode('http://one');
    // Until then, the list of compute nodes may still name the killed one.
    await cluster.finish(node.computeNodes.enter());
    usage = node.features.tenants.usage;
  }

  async function resize(name: string, pages: number): Promise<Lsn> {
    await cluster.finish(node.catalog.ensure(name));
    const { log } = await cluster.finish(node.volumes.get(name));
    const body = new Uint8Array(PAGE_SIZE_BYTES);
    putU32(body, 28, pages);
    const { cpl } = log.submit({ changes: [{ kind: 'image', page: toPageNumber(1), body }] });
    await cluster.finish(log.whenDurable(cpl));
    return cpl;
  }

  /** Runs a batch that reads so many rows, and then does `after`. */
  async function read(
    name: string,
    rowsRead: number,
    after = (_options: RunOptions): void => {},
  ): Promise<void> {
    const { volume } = await cluster.finish(node.volumes.lookup(name));
    const run = async (_steps: unknown, options: RunOptions): Promise<void> => {
      await options.onEvent({ ...NOTHING_DONE, rowsRead });
      options.onReceipt?.({ volume });
      after(options);
    };
    const options = { consistency: 'strong', onEvent: () => {}, onRestart: () => {} } as const;
    await usage.counted(name, { run } as unknown as EngineConnection).run([], options);
  }

  const report = (name: string) => cluster.finish(usage.report(name, ALWAYS));
  const rowsOf = async (name: string) => (await report(name)).total.rowsRead;
  const clone = (name: string) =>
    cluster.finish(node.timelines.clone({ name: 'a', pointInTime: null }, name));
  const page = (limit: number, after: string | null, includesDropped = true) =>
    cluster.finish(usage.page({ range: ALWAYS, isWanted: () => true, includesDropped, after, limit }));

  async function pagesOf(name: string): Promise<number | null> {
    const [summaryOf, named] = await cluster.finish(
      Promise.all([usage.summaries(), node.volumes.lookup(name)]),
    );
    const { storageBytes } = summaryOf(named);
    return storageBytes && storageBytes / PAGE_SIZE_BYTES;
  }

  beforeEach(async () => {
    cluster = new SkippingCluster();
    await start();
    await resize('a', 5);
  });

  it('counts by the hour, carries the size forward, and does nothing while idle', async () => {
    await read('a', 3);
    await cluster.pass(2 * FLUSH_AFTER_MS, FLUSH_AFTER_MS);
    await cluster.pass(HOUR_MS, HOUR_MS);
    await read('a', 4);
    await cluster.pass(2 * FLUSH_AFTER_MS, FLUSH_AFTER_MS);
    expect(cluster.calls.join()).toContain('registerAccept usage/history');
    cluster.calls.length = 0;
    await cluster.pass(2 * HOUR_MS, HOUR_MS);
    expect(cluster.calls.join()).not.toContain('usage/');
    const storageBytes = 5 * PAGE_SIZE_BYTES;
    expect((await report('a')).steps).toMatchObject([3, 4].map((rowsRead) => ({ rowsRead, storageBytes })));
  });

  it('counts only the attempt that the client saw, or that may have committed', async () => {
    await read('a', 100, ({ onRestart, onEvent }) => {
      onRestart?.();
      void onEvent({ ...NOTHING_DONE, rowsRead: 1 });
    });
    for (const [code, rows] of [
      ['DEPOSED', 1_000],
      ['OUTCOME_UNKNOWN', 10],
    ] as const) {
      const fail = (): never => {
        throw new TidemarkError(code, 'failed');
      };
      await expect(read('a', rows, fail)).rejects.toMatchObject({ code });
    }
    expect((await report('a')).total).toMatchObject({ rowsRead: 11, statements: 2 });
  });

  it('says how many dropped tenants it hides', async () => {
    await clone('b');
    await read('b', 1);
    await cluster.finish(node.timelines.drop('b'));
    const request = { range: ALWAYS, isWanted: () => true, includesDropped: true, after: null, limit: 9 };
    const hidden = await cluster.finish(usage.page({ ...request, hidesDropped: () => true }));
    expect(hidden).toMatchObject({ volumes: [{ name: 'a' }], omittedTenants: 1 });
  });

  it('loses only what is unflushed in a crash, and nothing in a stop', async () => {
    await read('a', 1);
    await cluster.pass(2 * FLUSH_AFTER_MS, FLUSH_AFTER_MS);
    await read('a', 10);
    node.kill();
    await start();
    await read('a', 100);
    expect(await cluster.finish(usage.stop())).toBe(true);
    node.kill();
    await start();
    expect(await rowsOf('a')).toBe(101);
  });

  it('keeps its counts without a quorum, and does not hang', async () => {
    await read('a', 7);
    for (const { nodeId } of TEST_NODES.slice(3)) cluster.unreachable.add(nodeId);
    expect(await cluster.finish(usage.flushBeforeExit())).toBe(false);
    await cluster.pass(6 * FLUSH_AFTER_MS, FLUSH_AFTER_MS);
    cluster.unreachable.clear();
    await cluster.pass(3 * FLUSH_AFTER_MS, FLUSH_AFTER_MS);
    expect([usage.isUnflushed, await rowsOf('a')]).toEqual([false, 7]);
  });

  it('knows the sizes of unopened, closed and backtracked volumes', async () => {
    const lsn = await resize('a', 6);
    await clone('b');
    await cluster.finish(node.catalog.create('empty'));
    await resize('a', 9);
    await node.close('a');
    expect([await pagesOf('a'), await pagesOf('b'), await pagesOf('empty')]).toEqual([9, 6, 0]);
    expect(node.volumes.opened()).toEqual([]);
    await cluster.finish(node.timelines.backtrack('a', { kind: 'lsn', lsn }));
    await clone('c');
    expect(await pagesOf('a')).toBe(6);
    await resize('a', 7);
    await clone('d');
    await cluster.finish(node.timelines.drop('a'));
    expect([await pagesOf('c'), await pagesOf('d'), usage.isUnflushed]).toEqual([6, 7, false]);
  });

  it('finds a size that was never recorded, without a takeover', async () => {
    await clone('b');
    await resize('a', 8);
    await node.close('a');
    node.kill();
    await start();
    expect(await pagesOf('a')).toBeNull();
    expect((await report('a')).total.storageBytes).toBe(8 * PAGE_SIZE_BYTES);
    expect((await report('b')).total.storageBytes).toBe(5 * PAGE_SIZE_BYTES);
    expect([await pagesOf('a'), node.volumes.opened()]).toEqual([8, []]);
  });

  it.each([
    ['name', 'a', 5],
    ['size', 'b', 8],
  ] as const)('measures unrecorded sizes for a list by %s', async (order, name, pages) => {
    await resize('b', 8);
    for (const open of ['a', 'b']) await node.close(open);
    node.kill();
    await start();
    const list = new VolumeList(node.context.directory, (wanted) => usage.summaries(wanted));
    const listing = list.page({ limit: 1, after: null, pattern: '*', order }, { isReadable: () => true });
    expect((await cluster.finish(listing)).volumes).toMatchObject([
      { name, storageBytes: pages * PAGE_SIZE_BYTES },
    ]);
  });

  it("keeps a name's tenants apart, and pages through them", async () => {
    await read('a', 1);
    await cluster.finish(node.timelines.drop('a'));
    for (const name of 'abcdefghijkl') await cluster.finish(node.catalog.create(name));
    await read('a', 10);
    expect(await rowsOf('a')).toBe(10);
    const { volumes } = await page(100, null);
    expect(volumes.filter(({ isDropped }) => isDropped)).toMatchObject([
      { name: 'a', total: { rowsRead: 1 } },
    ]);
    expect((await page(100, null, false)).volumes).toHaveLength(12);
    const pages = [await page(1, null)];
    while (pages.at(-1)!.next !== null) pages.push(await page(1, pages.at(-1)!.next));
    expect(pages.flatMap((one) => one.volumes)).toEqual(volumes);
  });

  it('names a silent node, waits for it only once, and notices its return', async () => {
    const { timers } = node.context;
    let isSilent = true;
    const flush = new ClusterFlush({
      incarnation: 'one',
      timers,
      others: async () => [{ incarnation: 'two', url: '', label: null, seenAtMicros: 0 }],
      flushHere: async () => true,
      flushAt: async () => !isSilent || new Promise((_, reject) => timers.after(2_000, reject)),
    });
    const run = () => cluster.finish(flush.run(null, 2_000));
    await run();
    const startMs = cluster.storage.nowMs;
    for (let i = 0; i < 20; i += 1) expect(await run()).toEqual({ isComplete: false, missingNodes: ['two'] });
    expect(cluster.storage.nowMs - startMs).toBeLessThan(500);
    isSilent = false;
    await cluster.pass(3_000, 3_000);
    expect((await run()).isComplete).toBe(true);
  });
});

describe('a range', () => {
  const NOW_MS = Date.parse('2027-03-15T12:30:00Z');

  it.each([
    [null, null, '2027-03-01T00', '2027-04-01T00'],
    ['2027-01-01', null, '2027-01-01T00', '2027-04-01T00'],
    [null, '2027-02-01', '2027-01-01T00', '2027-02-01T00'],
    ['2027-03-01T00:00:00+02:00', '2027-03-02t10:00:00.001z', '2027-02-28T22', '2027-03-02T11'],
    ['2027-03-01T00:00:00 05:30', '2027-03-01T00:00-08:00', '2027-02-28T19', '2027-03-01T08'],
  ])('from %s to %s', (from, to, ...hours) => {
    expect(Object.values(periodOf(parseRange(from, to, NOW_MS)))).toEqual(
      hours.map((hour) => `${hour}:00:00.000Z`),
    );
  });

  it.each([
    '',
    'yesterday',
    '1798761600000',
    '2027-02-30',
    '2027-13-01',
    '2027-03-01T10:00:00',
    '2027-03-01T10:61:00Z',
    '2028-01-01',
  ])('cannot begin with %j', (from) =>
    expect(() => parseRange(from, '2027-12-01', NOW_MS)).toThrow('"from"'),
  );
});
