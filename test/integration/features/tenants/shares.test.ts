/** The largest holder of scratch space, points in time or threads gives way to another customer. */
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { EngineConnection } from '../../../../compute-node/engine/api.ts';
import { processMemoryBudget } from '../../../../compute-node/engine/wasm/memory-budget.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { KIB, MIB } from '../../../../src/base/limits.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { testLimits } from '../../../support/engine/core-harness.ts';
import { InProcessCluster, runOn, sql } from '../../../support/processes/in-process-cluster.ts';
import { until } from '../../../support/until.ts';

const ENDLESS = 'WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r) SELECT max(n) FROM r';
const OPEN_VOLUMES = 4;
const lsns: Lsn[] = [];
let cluster: InProcessCluster;
let node: ComputeNode;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  node = await cluster.openCompute('c1', silentLogger, {
    engineLimits: {
      ...testLimits,
      tempBytes: 40 * MIB,
      transactionMemoryBytes: 64 * KIB,
      statementTimeoutMs: 0,
    },
    maxOpenVolumes: OPEN_VOLUMES,
    poolLimits: { maxSqlThreads: 2, maxWaitMs: 60_000, maxStallMs: 600_000 },
  });
  for (const name of ['greedy', 'quiet']) {
    await node.createVolume(name);
    await sql(node, name, 'CREATE TABLE t (a)');
  }
  for (let i = 0; i <= OPEN_VOLUMES; i += 1) {
    await sql(node, 'greedy', 'INSERT INTO t VALUES (1)');
    lsns.push((await node.volume('greedy')).log.vdl);
  }
});
afterAll(() => cluster?.destroy());

/** The setting keeps the connection's engine open, and its reads in a writer thread. */
async function hold(name: string, lsn?: Lsn): Promise<EngineConnection> {
  const past = lsn === undefined ? null : await node.timelines.open(name, { kind: 'lsn', lsn });
  const connection = await (past?.engine.connect({ readonly: true }).finally(past.release) ??
    node.connect(name));
  onTestFinished(() => connection.close());
  await runOn(connection, 'PRAGMA temp_store = FILE');
  return connection;
}

it('lends scratch space to a smaller holder, and takes it back from the largest without losing a commit', async () => {
  const [greedy, quiet] = [await hold('greedy'), await hold('quiet')];
  /** Returns the number of rows with which the quota was overdrawn. */
  const stage = async (connection: EngineConnection): Promise<bigint> => {
    await runOn(connection, 'CREATE TEMP TABLE staged (b)');
    let rows = 0n;
    for (; processMemoryBudget.scratchShares.debtor() === null; rows += 1n)
      await runOn(connection, `INSERT INTO staged VALUES (zeroblob(${MIB}))`);
    return rows;
  };
  await expect(stage(greedy)).rejects.toThrow('quota');
  const rows = await stage(quiet);
  await until(() => greedy.hasEnded);
  expect(await runOn(quiet, 'SELECT count(*) FROM staged')).toEqual([[rows]]);
  expect(await sql(node, 'greedy', 'SELECT count(*) FROM t')).toEqual([[BigInt(lsns.length)]]);
});

it('closes a point in time of the largest holder for another volume, but not for its own next one', async () => {
  const held = [await hold('greedy')];
  for (const lsn of lsns.slice(0, OPEN_VOLUMES - 1)) held.push(await hold('greedy', lsn));
  await expect(hold('greedy', lsns.at(-1))).rejects.toMatchObject({ code: 'OVERLOADED' });
  await sql(node, 'quiet', 'INSERT INTO t VALUES (1)');
  expect(held.map(({ hasEnded }) => hasEnded)).toEqual([false, false, false, true]);
});

it("takes back the threads that one volume's points in time keep", async () => {
  const held = [await hold('greedy', lsns[0]), await hold('greedy', lsns[1])];
  const reads = held.map((connection) => runOn(connection, ENDLESS).catch(({ message }) => message));
  while (!held[0]?.hasEnded) await sql(node, 'quiet', 'SELECT count(*) FROM t');
  for (const read of reads) expect(await read).toContain('ran out of SQL threads');
});
