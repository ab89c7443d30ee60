/** Opening a volume costs its backup no request unless something has changed, and restores stay right. */
import { expect, it, vi } from 'vitest';
import { MAX_ROUNDS } from '../../../../../compute-node/features/backup/upload/permits.ts';
import { DAY_MS } from '../../../../../src/backup/limits.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { isSealed } from '../../../../../src/log/run.ts';
import { backedUp, WEEK_MS } from '../../../../support/features/backup/backed-up-cluster.ts';

async function scene(nodeCount: number) {
  const parts = await backedUp(nodeCount);
  const { cluster, nodes, pass, archive } = parts;
  const open = async (rank = 0) => {
    const { log } = await cluster.finish(nodes[rank]!.volumes.get('open'));
    await pass(10_000);
    return log;
  };
  const reopen = () => nodes[0]!.close('open').then(() => open());
  return { ...parts, open, reopen, survey: async () => (await archive.survey('open'))[0]! };
}

it('makes no request for a volume across reads, a failover, a crash, a drain and restarts', async () => {
  const { cluster, nodes, open, reopen, start, stop, pass, requests, requestsFor, survey } = await scene(3);
  const { place } = (await survey()).archive;
  const settles = async (): Promise<number> => {
    await pass(150_000);
    expect([requestsFor('open'), requestsFor('closed')]).toEqual([0, 0]);
    for (const { backups } of nodes) expect(backups?.statusOfClosed(place).state).toBe('complete');
    return nodes[0]!.context.directory.listing.manifest(place.volume)!.runs.length;
  };
  requests.length = 0;
  await reopen();
  await nodes[0]!.close('open');
  await open(1);
  await nodes[1]!.close('open');
  expect(await settles()).toBe(3);

  // After a crash or a loan, exactly one node takes the volume over to find where it ends.
  await open(2);
  nodes[2]!.kill();
  await start(2);
  expect(await settles()).toBe(5);
  const loan = nodes[0]!.volumes.borrowLog('open')!;
  await cluster.finish(loan.log);
  await pass(120_000);
  expect(loan.isOver).toBe(false);
  await cluster.finish(loan.end());
  expect(await settles()).toBe(7);

  await open(1);
  for (const rank of [0, 1, 2]) await stop(rank);
  for (const rank of [0, 1, 2]) await start(rank);
  expect(await settles()).toBe(8);
});

it('trims the backup of a volume that is reopened every week, and then only inspects it', async () => {
  const { reopen, pass, requests, requestsFor, survey, restored } = await scene(2);
  const weekly: number[] = [];
  for (let week = 0; week < 9; week += 1) {
    requests.length = 0;
    await reopen();
    await pass(WEEK_MS);
    weekly.push(requestsFor('open'));
    expect((await survey()).catalogue.ranges).toHaveLength(1);
  }
  // The trial restore, the new base and the deletion follow from the last commit.
  expect(weekly).toEqual([20, 7, 7, 7, 7, 17, 16, 7, 7]);
  expect((await survey()).catalogue.pieces.map(({ kind }) => kind)).toEqual(['base']);
  expect(await restored('open')).toBe(7);
});

it('restores the openings that it has not uploaded, also after their runs are sealed', async () => {
  const { cluster, node, reopen, pass, requests, requestsFor, store, survey, restoredAt } = await scene(1);
  requests.length = 0;
  let log = await reopen();
  const points = [
    { kind: 'lsn', lsn: log.vdl },
    { kind: 'time', micros: cluster.storage.nowMs * 1_000 },
  ] as const;
  for (let count = 0; count < 36; count += 1) log = await reopen();
  expect([log.past.manifest.runs.some(isSealed), requestsFor('open')]).toEqual([true, 0]);
  expect([...store.objects.keys()].filter((key) => key.startsWith('v1/index/')).length).toBeLessThan(10);
  for (const point of points) expect(await restoredAt('open', point)).toBe(7);

  const written = { kind: 'lsn', lsn: await node.write('open', 8) } as const;
  await expect(restoredAt('open', written)).rejects.toMatchObject({ code: 'NO_BACKUP' });
  await pass(10_000);
  for (const point of points) expect(await restoredAt('open', point)).toBe(7);
  expect(await restoredAt('open', written)).toBe(8);
  expect((await survey()).catalogue.ranges).toHaveLength(1);
});

it.each([0, 2])('finds the commit of a primary that died after %i openings', async (openings) => {
  const { node, reopen, pass, restored } = await scene(2);
  for (let count = 0; count < openings; count += 1) await reopen();
  await pass(60_000);
  await node.write('open', 8);
  node.kill();
  expect(await restored('open')).toBe(7);
  await pass(120_000);
  expect(await restored('open')).toBe(8);
});

it('uploads a snapshot of an opening, and a backtrack', async () => {
  const { cluster, node, reopen, pass, restored, restoredAt, survey } = await scene(1);
  const before = { kind: 'lsn', lsn: await node.write('open', 8) } as const;
  await node.write('open', 9);
  await pass(30_000);
  await reopen();
  await cluster.finish(node.timelines.createSnapshot('open', 'kept', null));
  await pass(30_000);
  await reopen();
  await cluster.finish(node.timelines.backtrack('open', before));
  await pass(30_000);
  expect([await restored('open'), await restoredAt('open', { kind: 'snapshot', name: 'kept' })]).toEqual([
    8, 9,
  ]);
  expect((await survey()).catalogue.pieces.map(({ kind }) => kind)).not.toContain('snapshot');
});

it.each(['/index/', '/open/', '_log_', '/labels/'])(
  'recovers from the loss of %s while it was stopped',
  async (lost) => {
    const { store, open, stop, start, pass, restored, survey } = await scene(1);
    await pass(WEEK_MS + DAY_MS);
    await stop(0);
    for (const key of [...store.objects.keys()]) if (key.includes(lost)) store.objects.delete(key);
    await start(0);
    await open();
    await pass(WEEK_MS + 2 * DAY_MS);
    expect([await restored('open'), await restored('closed')]).toEqual([7, 7]);
    expect((await survey()).label).not.toBeNull();
  },
);

it('bounds the rounds and the trial restores that run at once, and lets a request go first', async () => {
  const { cluster, node, store, pass, trials, restored, archive } = await scene(1);
  const names = Array.from({ length: MAX_ROUNDS + 4 }, (_, index) => `open-${index}`);
  for (const name of names) await node.write(name, 1);
  await pass(60_000);
  const waiting: (() => void)[] = [];
  const wait = (): Promise<void> => new Promise((resolve) => waiting.push(resolve));
  const put = store.put.bind(store);
  const stalled = vi.spyOn(store, 'put').mockImplementation(async (key, bytes) => {
    if (key.includes('/open-')) await wait();
    return put(key, bytes);
  });
  store.objects.clear();
  await pass(60_000);
  expect(waiting).toHaveLength(MAX_ROUNDS);
  expect(await cluster.finish(node.backups!.catchUp('open'))).toBe(true);
  stalled.mockRestore();
  for (const resume of waiting.splice(0)) resume();
  await pass(60_000);
  expect(await Promise.all(names.map(restored))).toEqual(names.map(() => 1));

  await cluster.finish(node.timelines.drop('closed'));
  trials.pause = wait;
  await pass(WEEK_MS + DAY_MS);
  expect(waiting).toHaveLength(1);
  expect(node.backups?.lagging).toHaveLength(names.length + 1);
  trials.pause = async () => {};
  waiting[0]!();
  await pass(300_000);
  expect(node.backups?.lagging).toEqual([]);
  for (const name of names) expect((await archive.survey(name))[0]?.label?.verified?.problem).toBeNull();
});

it('reports an unreachable store without waking the resting backups', async () => {
  const { node, store, pass } = await scene(1);
  const { backups } = node;
  const failing = vi.spyOn(store, 'list').mockRejectedValue(new TidemarkError('UNAVAILABLE', 'unreachable'));
  await pass(60_000);
  expect([backups?.failingCount, backups?.lagging, backups?.of('open')?.error?.code]).toEqual([
    2,
    [],
    'UNAVAILABLE',
  ]);
  failing.mockRestore();
  await pass(20_000);
  expect([backups?.failingCount, backups?.of('open')?.error]).toEqual([0, null]);
});

it.each([
  { lost: 'v1/', nodeCount: 2 },
  { lost: '/open/', nodeCount: 1 },
  { lost: '_base_', nodeCount: 1 },
])('finishes the repair of $lost that a dead primary began', async ({ lost, nodeCount }) => {
  const { cluster, node, store, open, start, pass, restored } = await scene(nodeCount);
  await node.close('open');
  await pass(90_000);
  await open();
  const put = store.put.bind(store);
  const stalled = vi.spyOn(store, 'put');
  const copying = new Promise<void>((onPiece) =>
    stalled.mockImplementation((key, bytes) =>
      /open.*pieces/.test(key) ? new Promise(() => onPiece()) : put(key, bytes),
    ),
  );
  for (const key of [...store.objects.keys()]) if (key.includes(lost)) store.objects.delete(key);
  node.backups?.onChanged('open');
  await cluster.finish(copying);
  node.kill();
  stalled.mockRestore();
  if (nodeCount === 1) await start(0);
  await pass(150_000);
  expect(await restored('open')).toBe(7);
});

it('does not let an outdated entry hide what another primary has stored', async () => {
  const { cluster, node, nodes, open, pass, restoredAt, survey } = await scene(2);
  await node.close('open');
  await pass(90_000);
  const verified = await cluster.finish(nodes[1]!.backups!.verify('open'));
  await nodes[1]!.close('open');
  const { vdl } = await open();
  await pass(10_000);
  expect.soft(await restoredAt('open', { kind: 'lsn', lsn: vdl }).catch(String)).toBe(7);
  await pass(60_000);
  expect.soft(node.backups?.of('open')?.summary?.verified).toEqual(verified);
  await node.close('open');
  await pass(150_000);
  const { place } = (await survey()).archive;
  for (const { backups } of nodes)
    expect(backups?.statusOfClosed(place)).toMatchObject({ state: 'complete', backup: { verified } });
});

it('inspects and expires backups although the compute node runs only briefly', async () => {
  const { cluster, node, store, stop, start, pass, archive, restored } = await scene(1);
  await cluster.finish(node.timelines.drop('open'));
  await node.write('open', 8);
  await pass(60_000);
  await pass(WEEK_MS + DAY_MS);
  for (const key of [...store.objects.keys()]) if (/closed.*_base_/.test(key)) store.objects.delete(key);
  for (let day = 1; day <= 40; day += 1) {
    await stop(0);
    cluster.storage.nowMs += DAY_MS;
    await start(0);
    await pass(40_000);
    if (day === 16) expect.soft(await restored('closed')).toBe(7);
  }
  expect(await archive.named('open')).toHaveLength(1);
});
