/** A merge starts from the last one between its volumes, or asks for a base. */
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { MergeRegisters } from '../../../../compute-node/cluster/io/merge-registers.ts';
import { type MergeRequest, merge } from '../../../../compute-node/features/diff/merge/merge.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { MAX_MERGE_RECORDS } from '../../../../src/register/merges.ts';
import { InProcessCluster, sql } from '../../../support/processes/in-process-cluster.ts';

let cluster: InProcessCluster;
let node: ComputeNode;
let pairs = 0;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  node = await cluster.openCompute('c1');
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster?.destroy());

const merged = (from: string, into: string, options: Partial<MergeRequest> = {}) =>
  merge(node.features.diff, { from, into, base: null, policy: 'abort', dryRun: false, ...options });
const add = (volume: string, key: string) => sql(node, volume, `INSERT INTO t (k) VALUES ('${key}')`);
const remove = (volume: string, key: string) => sql(node, volume, `DELETE FROM t WHERE k = '${key}'`);
const keys = async (volume: string) => (await sql(node, volume, 'SELECT k FROM t ORDER BY k')).flat();
const lsnOf = async (volume: string) => (await node.timelines.resolve(volume, null)).point.lsn;
const clone = (name: string, as: string) => node.timelines.clone({ name, pointInTime: null }, as);
const backtrack = (volume: string, lsn: Lsn) => node.timelines.backtrack(volume, { kind: 'lsn', lsn });

async function script(volume: string, text: string): Promise<void> {
  const connection = await (await node.volume(volume)).engine.connect({ readonly: false });
  await connection.runScript(text, { consistency: 'strong' }).finally(() => connection.close());
}

/** Returns a new volume, and a clone of it that has added the key `a`. */
async function pair(): Promise<[string, string]> {
  pairs += 1;
  const [main, dev] = [`main-${pairs}`, `dev-${pairs}`];
  await node.createVolume(main);
  await sql(node, main, 'CREATE TABLE t (k TEXT PRIMARY KEY, v)');
  await clone(main, dev);
  await add(dev, 'a');
  return [main, dev];
}

/** Expects a refusal, and returns the bases that it offers. */
async function offeredBases(from: string, into: string, message: RegExp): Promise<string[]> {
  const error = await merged(from, into).catch((failure: TidemarkError) => failure);
  expect(error).toMatchObject({ message: expect.stringMatching(message) });
  return (error as TidemarkError).nextStep?.match(/(?<=--base )\S+\d/g) ?? [];
}

/** Writes to the volume until the LSN has left its history window. */
async function expire(volume: string, lsn: Lsn): Promise<void> {
  await node.timelines.setWindow(volume, 1_000);
  const floorAfterWrite = async () => {
    await sql(node, volume, 'UPDATE t SET v = random() WHERE k = (SELECT max(k) FROM t)');
    return (await node.timelines.window(volume)).floorLsn;
  };
  await expect.poll(floorAfterWrite, { interval: 250 }).toBeGreaterThan(lsn);
  await node.timelines.setWindow(volume, 3_600_000);
}

async function failOver(): Promise<void> {
  await cluster.closeCompute(node);
  node = await cluster.openCompute(`after-${pairs}`);
}

describe('clones of a volume that was reopened after its last commit', () => {
  async function reopenedFamily() {
    pairs += 1;
    const [main, dev, other] = [`main-${pairs}`, `dev-${pairs}`, `other-${pairs}`];
    await node.createVolume(main);
    await sql(node, main, 'CREATE TABLE t (k TEXT PRIMARY KEY, v)');
    await failOver();
    for (const name of [dev, other]) await clone(main, name);
    await add(dev, 'a');
    return { main, dev, other };
  }

  it('merge after that commit has left the history window', async () => {
    const { main, dev } = await reopenedFamily();
    await node.timelines.createSnapshot(main, 'opened', null);
    await add(main, 'b');
    await expire(main, await lsnOf(main));
    expect(await merged(dev, main, { base: `${main}@opened`, dryRun: true })).toMatchObject({ tables: [{}] });
    await node.timelines.dropSnapshot(main, 'opened');
    await merged(dev, main);
    expect(await keys(main)).toEqual(['a', 'b']);
  });

  it('merge with each other after the volume was dropped', async () => {
    const { main, dev, other } = await reopenedFamily();
    await add(other, 'b');
    await node.timelines.drop(main);
    await merged(dev, other);
    expect(await keys(other)).toEqual(['a', 'b']);
  });
});

describe('a second merge', () => {
  it('keeps deleted rows deleted and carries undone changes, on another compute node too', async () => {
    const [main, dev] = await pair();
    await add(dev, 'b');
    expect(await merged(dev, main, { dryRun: true })).toMatchObject({ isRecorded: false });
    const outcomes = await Promise.all([merged(dev, main), merged(dev, main)]);
    expect(outcomes.map(({ tables, isRecorded }) => [tables.length, isRecorded])).toEqual([
      [1, true],
      [0, true],
    ]);
    await failOver();
    await remove(main, 'a');
    await remove(dev, 'b');
    await add(dev, 'c');
    await merged(dev, main);
    expect(await keys(main)).toEqual(['c']);
  });

  it('forgets a merge that a backtrack of the target has undone', async () => {
    const [main, dev] = await pair();
    const before = await lsnOf(main);
    await merged(dev, main);
    await backtrack(main, before);
    await add(main, 'b');
    await merged(dev, main);
    expect(await keys(main)).toEqual(['a', 'b']);
  });

  it('does not repeat a conflict that a policy has settled', async () => {
    const [main, dev] = await pair();
    await sql(node, main, "INSERT INTO t VALUES ('a', 'ours')");
    await merged(dev, main, { policy: 'ours' });
    expect(await merged(dev, main)).toMatchObject({ applied: true, conflictCount: 0 });
    await merged(main, dev);
    expect(await sql(node, dev, 'SELECT v FROM t')).toEqual([['ours']]);
  });

  it('does not take an earlier merge for a migration, unless it carried one', async () => {
    const [main, dev] = await pair();
    for (const name of ['early', 'late']) await clone(main, name);
    await sql(node, dev, 'CREATE INDEX i ON t (v)');
    await merged(dev, main, { asIs: true });
    await add('early', 'b');
    await merged('early', main);
    await merged(main, dev);
    await script(dev, "BEGIN; UPDATE t SET v = 'migrated'; PRAGMA user_version = 1; COMMIT");
    await merged(dev, main);
    await add('late', 'c');
    await expect(merged('late', main)).rejects.toThrow(/has missed the rows that 'late' changed/);
    await sql(node, main, 'CREATE INDEX j ON t (v, k)');
    await add(main, 'd');
    await add(dev, 'e');
    await merged(dev, main, { asIs: true });
    expect(await keys(main)).toEqual(['a', 'b', 'd', 'e']);
  });

  it('asks for a base after a merge that left out changes, and again if the next one is undone', async () => {
    const [main, dev] = await pair();
    const skipped = await lsnOf(dev);
    await add(dev, 'b');
    expect(await merged(dev, main, { base: `${dev}@lsn:${skipped}` })).toMatchObject({ isRecorded: false });
    const [, all] = await offeredBases(dev, main, /left out some changes/);
    const before = await lsnOf(main);
    const { lsn } = await merged(dev, main, { base: all! });
    expect(await merged(dev, main)).toMatchObject({ tables: [] });
    await merged(`${main}@lsn:${before}`, main, { base: `${main}@lsn:${lsn}` });
    expect(await keys(main)).toEqual(['b']);
    await offeredBases(dev, main, /left out some changes/);
    await merged(dev, main, { base: all! });
    expect(await keys(main)).toEqual(['a', 'b']);
  });

  it('asks for a base if the last merge has left the history window', async () => {
    const [main, dev] = await pair();
    const { fromLsn } = await merged(dev, main);
    await add(dev, 'b');
    await expire(dev, fromLsn);
    const [base] = await offeredBases(dev, main, /left the history window/);
    expect(await merged(dev, main, { base: base! })).toMatchObject({ applied: true, isRecorded: true });
  });

  it('asks for a base if its record had to make room', async () => {
    const [main, dev] = await pair();
    await merged(dev, main);
    const { volume } = (await node.timelines.resolve(main, null)).point;
    const { merges } = node.features.diff.context.directory;
    const [record] = (await merges.read(volume)).records;
    const other = { ...record!, mergeId: 'other', source: { ...record!.source, volume: 'other' as never } };
    await merges.write(volume, 'other', Array(MAX_MERGE_RECORDS).fill(other));
    const [base] = await offeredBases(dev, main, /older than the merges that are recorded/);
    await merged(dev, main, { base: base! });
    expect(await merged(dev, main)).toMatchObject({ applied: true, tables: [] });
  });
});

describe('a migration that both sides have run', () => {
  const MIGRATION = `BEGIN; CREATE TABLE _prisma_migrations (id TEXT PRIMARY KEY, checksum, migration_name);
    INSERT INTO _prisma_migrations VALUES (random(), 'c0ffee', 'gift'); INSERT INTO t VALUES (random(), 'gift'); COMMIT`;
  const gifts = (volume: string) => sql(node, volume, "SELECT k FROM t WHERE v = 'gift'");

  it('counts once through merges in both directions', async () => {
    const [main, dev] = await pair();
    await merged(dev, main);
    await add(main, 'b');
    for (const volume of [dev, main]) await script(volume, MIGRATION);
    const own = await gifts(main);
    await add(dev, 'c');
    expect(await merged(dev, main)).toMatchObject({ applied: true, isRecorded: true });
    const before = await lsnOf(dev);
    await sql(node, dev, "DELETE FROM t WHERE v = 'gift'");
    expect(await merged(dev, main)).toMatchObject({
      applied: false,
      conflicts: [{ isOfSharedMigration: true }],
    });
    await backtrack(dev, before);
    await merged(main, dev);
    expect(await keys(dev)).toEqual([...own.flat(), 'a', 'b', 'c']);
    await sql(node, dev, "DELETE FROM t WHERE v = 'gift'");
    await merged(dev, main);
    expect(await keys(main)).toEqual(['a', 'b', 'c']);
    for (const volume of [dev, main])
      expect(await sql(node, volume, 'SELECT migration_name FROM _prisma_migrations')).toEqual([['gift']]);
  });

  it('does not hide the writes that have expired with it', async () => {
    const [main, dev] = await pair();
    for (const volume of [dev, main]) await script(volume, MIGRATION);
    await expire(dev, await lsnOf(dev));
    await expect(merged(dev, main)).rejects.toThrow(/cannot be told from the other writes/);
  });
});

describe('a merge whose record cannot be written', () => {
  const { write } = MergeRegisters.prototype;
  const failure = new TidemarkError('NO_QUORUM', 'no response');

  it('is not committed, which the next merge finds out', async () => {
    const [main, dev] = await pair();
    vi.spyOn(MergeRegisters.prototype, 'write').mockImplementationOnce(async function (
      this: MergeRegisters,
      ...args
    ) {
      await write.apply(this, args);
      throw failure;
    });
    await expect(merged(dev, main)).rejects.toBe(failure);
    await failOver();
    await add(main, 'b');
    expect(await keys(main)).toEqual(['b']);
    await merged(dev, main);
    expect(await keys(main)).toEqual(['a', 'b']);
  });

  it('after its commit makes the next merge ask for a base, once', async () => {
    const [main, dev] = await pair();
    vi.spyOn(MergeRegisters.prototype, 'write').mockImplementationOnce(write).mockRejectedValueOnce(failure);
    expect(await merged(dev, main)).toMatchObject({ applied: true, isRecorded: false });
    await remove(main, 'a');
    await add(dev, 'b');
    const [base] = await offeredBases(dev, main, /may or may not have been committed/);
    await merged(dev, main, { base: base! });
    await remove(main, 'b');
    await merged(dev, main);
    expect(await keys(main)).toEqual([]);
  });
});
