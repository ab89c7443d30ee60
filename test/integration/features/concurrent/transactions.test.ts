/** Concurrent transactions with real clients, through both of two compute nodes. */
import { type Client, createClient, type Transaction } from '@libsql/client';
import { openHttp } from '@libsql/hrana-client';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { concurrentTransaction, isConflict, retryOnConflict } from '../../../../client/retry.ts';
import { builtPackage } from '../../../support/clients/built-package.ts';
import { postJson } from '../../../support/clients/raw-clients.ts';
import { RealCluster, STORAGE_NODES } from '../../../support/processes/real-cluster.ts';
import { eventually } from '../../../support/until.ts';

const [FIRST, SECOND] = ['compute-1', 'compute-2'] as const;
const SCHEMA = `CREATE TABLE counter (n); INSERT INTO counter VALUES (0);
  CREATE TABLE log (id INTEGER PRIMARY KEY, n CHECK (n >= 0))`;

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [] });
  await cluster.startCompute(SECOND);
});

afterAll(async () => {
  const crashes = cluster?.crashes;
  await cluster?.destroy();
  expect(crashes).toEqual([]);
});

function clientOf(node: string, volume: string, scheme = 'http'): Client {
  const client = createClient({ url: `${cluster.url(node).replace('http', scheme)}/${volume}/` });
  onTestFinished(() => client.close());
  return client;
}

/** Creates a volume whose primary is the first node. */
async function newVolume(name: string, settings = {}): Promise<Client> {
  expect((await postJson(`${cluster.url(FIRST)}/-/volumes`, { name, ...settings })).status).toBe(201);
  const client = clientOf(FIRST, name);
  await client.executeMultiple(SCHEMA);
  return client;
}

async function begin(client: Client): Promise<Transaction> {
  const transaction = await client.transaction('deferred');
  await transaction.batch(['ROLLBACK', 'BEGIN CONCURRENT', 'SELECT 1']);
  return transaction;
}

async function increment(transaction: Pick<Transaction, 'execute'>): Promise<void> {
  const n = await numberOf(transaction, 'SELECT n FROM counter');
  await transaction.execute({ sql: 'INSERT INTO log (n) VALUES (:n)', args: { n } });
  await transaction.execute({ sql: 'UPDATE counter SET n = ?', args: [n + 1] });
}

async function numberOf(client: Pick<Transaction, 'execute'>, query: string): Promise<number> {
  return Number((await client.execute(query)).rows[0]?.[0]);
}

describe('concurrent transactions', () => {
  it('overlap on every protocol and node, and report a conflict once', async () => {
    const client = await newVolume('overlap');
    const routes = [FIRST, SECOND].flatMap((node) =>
      ['http', 'ws'].map((scheme) => clientOf(node, 'overlap', scheme)),
    );
    const transactions = await Promise.all(routes.map(begin));
    const loser = await begin(clientOf(SECOND, 'overlap'));
    await increment(loser);
    for (const transaction of transactions)
      await transaction.batch([
        'UPDATE counter SET n = n + 1',
        'INSERT INTO log (n) VALUES (7) RETURNING id',
      ]);
    const hrana = openHttp(`${cluster.url(SECOND)}/overlap/`, undefined, undefined, undefined, 3);
    onTestFinished(() => hrana.close());
    await hrana.getVersion();
    const stream = hrana.openStream();
    await stream.sequence('BEGIN CONCURRENT');
    const cursor = stream.batch(true);
    await Promise.all([cursor.step().run('UPDATE counter SET n = n + 1'), cursor.execute()]);

    await Promise.all(transactions.map((transaction) => transaction.commit()));
    await stream.sequence('COMMIT');
    expect(await loser.commit().catch(isConflict)).toBe(true);
    expect(await numberOf(client, 'SELECT n FROM counter')).toBe(5);
    expect(await numberOf(client, 'SELECT count(*) FROM log')).toBe(4);

    const metrics = await (await fetch(`${cluster.url(FIRST)}/metrics`)).text();
    expect(metrics).toMatch(/^tidemark_transaction_conflicts_total\{.*overlap.*\} 1$/m);
    const insights = await (await fetch(`${cluster.url(SECOND)}/-/insights?volume=overlap`)).json();
    const { statements } = insights as { statements: { sql: string; calls: number; conflicts: number }[] };
    expect(statements.filter(({ conflicts }) => conflicts > 0)).toMatchObject([
      { sql: 'COMMIT', conflicts: 1 },
    ]);
    expect(statements.find((statement) => statement.sql.includes('RETURNING'))).toMatchObject({ calls: 4 });
  });

  it('are retried until each has committed once, with either client', async () => {
    const client = await newVolume('retried');
    const { open } = await builtPackage();
    const nodes = STORAGE_NODES.map((node) => cluster.listEntry(node)).join(',');
    const embedded = await open({ nodes, volume: 'retried', computeId: 'program' });
    onTestFinished(() => embedded.close());
    const remote = [client, clientOf(SECOND, 'retried', 'ws')];
    await Promise.all(
      [1, 2, 3, 4].flatMap(() => [
        ...remote.map((each) => concurrentTransaction(each, increment)),
        concurrentTransaction(embedded, increment),
      ]),
    );
    expect(await numberOf(client, 'SELECT n FROM counter')).toBe(12);
    expect(await numberOf(client, 'SELECT count(DISTINCT n) * count(*) FROM log')).toBe(144);
  });

  it('never continue in autocommit after a rollback or a failover', async () => {
    const client = await newVolume('lost');
    const vetoed = concurrentTransaction(client, async (transaction) => {
      await transaction.execute('INSERT OR ROLLBACK INTO log (n) VALUES (-1)').catch(() => {});
      await transaction.execute('INSERT INTO log (n) VALUES (1)');
    });
    await expect(vetoed).rejects.toMatchObject({ code: 'TRANSACTION_LOST' });

    const transaction = await begin(clientOf(SECOND, 'lost', 'ws'));
    await increment(transaction);
    // On a busy machine, the second node may not respond in time to be chosen.
    const failOver = async (): Promise<void> => {
      const { status, body } = await postJson(`${cluster.url(FIRST)}/-/volumes/lost/failover`, {
        to: SECOND,
      });
      expect(status, JSON.stringify(body)).toBe(200);
    };
    await eventually(failOver, { interval: 500 });
    await expect(transaction.execute('INSERT INTO log (n) VALUES (1)')).rejects.toMatchObject({
      code: 'TRANSACTION_LOST',
    });
    await expect(transaction.commit()).rejects.toThrow();
    expect(await numberOf(client, 'SELECT count(*) FROM log')).toBe(0);
  });

  it('replace BEGIN IMMEDIATE under the volume setting, which clones inherit', async () => {
    const client = await newVolume('setting');
    await clientOf(SECOND, 'setting').execute('ALTER VOLUME SET concurrent_transactions = ON');
    const waiting = await client.transaction('write');
    await increment(waiting);
    const db = drizzle(clientOf(SECOND, 'setting'));
    const throughDrizzle = (): Promise<void> =>
      db.transaction(async (transaction) => {
        const { rows } = await transaction.run(sql`SELECT n FROM counter`);
        await transaction.run(sql`UPDATE counter SET n = ${Number(rows[0]?.[0]) + 1}`);
      });
    await Promise.all([1, 2, 3, 4].map(() => retryOnConflict(throughDrizzle)));
    expect(await waiting.commit().catch(isConflict)).toBe(true);
    expect(await numberOf(client, 'SELECT n FROM counter')).toBe(4);

    await client.execute('CREATE CLONE child');
    const settings = await (await fetch(`${cluster.url(SECOND)}/-/volumes/child/settings`)).json();
    expect(settings).toEqual({
      name: 'child',
      foreignKeys: true,
      concurrentTransactions: true,
      maxBytes: null,
    });
  });
});
