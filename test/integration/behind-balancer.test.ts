/**
 * Three compute nodes run as processes, behind a load balancer that sends each request to a different one.
 * Clients see them as one server.
 */
import { createClient } from '@libsql/client';
import { eq, sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type BalancedNodes, startBalancedNodes } from '../support/processes/balanced-nodes.ts';
import { execute } from '../support/clients/hrana-requests.ts';
import { postJson } from '../support/clients/raw-clients.ts';

const NODES = ['compute-1', 'compute-2', 'compute-3'];
const ACCOUNTS = 8;

let nodes: BalancedNodes;
let { cluster, balancer, client } = {} as BalancedNodes;

beforeAll(async () => {
  nodes = await startBalancedNodes(
    NODES,
    `
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL);
    WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < ${ACCOUNTS})
    INSERT INTO accounts SELECT id, 100 FROM ids;
  `,
  );
  ({ cluster, balancer, client } = nodes);
});

afterAll(() => nodes?.close());

const total = async (): Promise<unknown> =>
  (await client.execute('SELECT sum(balance) AS total FROM accounts')).rows[0]?.total;

describe('clients of a load balancer', () => {
  it('have interactive transactions, several at once', async () => {
    const transfer = async (from: number, to: number): Promise<void> => {
      const transaction = await client.transaction('write');
      try {
        const { rows } = await transaction.execute({
          sql: 'SELECT balance FROM accounts WHERE id = ?',
          args: [from],
        });
        const amount = Math.min(7, Number(rows[0]?.balance));
        await transaction.execute({
          sql: 'UPDATE accounts SET balance = balance - ? WHERE id = ?',
          args: [amount, from],
        });
        await transaction.execute({
          sql: 'UPDATE accounts SET balance = balance + ? WHERE id = ?',
          args: [amount, to],
        });
        await transaction.commit();
      } finally {
        transaction.close();
      }
    };
    const before = [...balancer.counts];
    const transfers = Array.from({ length: 6 }, (_, i) =>
      transfer((i % ACCOUNTS) + 1, ((i * 3 + 1) % ACCOUNTS) + 1),
    );
    await Promise.all(transfers);
    expect(await total()).toBe(ACCOUNTS * 100);
    expect(balancer.counts.every((count, i) => count >= before[i]! + 6)).toBe(true);
  });

  it('lose what they roll back, and read at once what they commit', async () => {
    const transaction = await client.transaction('write');
    await transaction.execute('UPDATE accounts SET balance = 0');
    expect(await total()).toBe(ACCOUNTS * 100);
    await transaction.rollback();
    for (let i = 1; i <= 12; i += 1) {
      const [written, read] = await client.batch(
        [
          `INSERT INTO accounts VALUES (${1_000 + i}, 0)`,
          'SELECT count(*) AS n FROM accounts WHERE id > 1000',
        ],
        'write',
      );
      expect([written?.rowsAffected, read?.rows[0]?.n]).toEqual([1, i]);
      const { rows } = await client.execute('SELECT count(*) AS n FROM accounts WHERE id > 1000');
      expect(rows[0]?.n).toBe(i);
    }
  });

  it('use Drizzle', async () => {
    const accounts = sqliteTable('accounts', { id: integer().primaryKey(), balance: integer().notNull() });
    const db = drizzle(client);
    await db.transaction(async (transaction) => {
      await transaction.update(accounts).set({ balance: sql`balance - 5` }).where(eq(accounts.id, 1));
      await transaction.update(accounts).set({ balance: sql`balance + 5` }).where(eq(accounts.id, 2));
    });
    expect(await total()).toBe(ACCOUNTS * 100);
  });

  it('use WebSockets', async () => {
    const sockets = NODES.map(() => createClient({ url: balancer.url.replace('http', 'ws') }));
    for (const socket of sockets) {
      const transaction = await socket.transaction('write');
      await transaction.execute('UPDATE accounts SET balance = balance + 1 WHERE id = 3');
      await transaction.execute('UPDATE accounts SET balance = balance - 1 WHERE id = 4');
      await transaction.commit();
      expect(await total()).toBe(ACCOUNTS * 100);
      socket.close();
    }
  });

  it('read locally at /VOLUME~read/ from the first read on, and can still write', async () => {
    const statements = async (): Promise<number> => {
      const text = await (await fetch(`${cluster.url('compute-1')}/metrics`)).text();
      return Number(/^tidemark_statements_total\{volume="main"\} (\d+)$/m.exec(text)?.[1]);
    };
    const nearby = createClient({ url: `${cluster.url('compute-3')}/main~read` });
    const before = await statements();
    expect(before).toBeGreaterThan(0);
    for (let i = 0; i < 5; i += 1) {
      const { rows } = await nearby.execute('SELECT sum(balance) AS total FROM accounts');
      expect(rows[0]?.total).toBe(ACCOUNTS * 100);
    }
    const [counted] = await nearby.batch(['SELECT sum(balance) AS total FROM accounts', 'SELECT 1'], 'read');
    expect(counted?.rows[0]?.total).toBe(ACCOUNTS * 100);
    await expect(nearby.batch(['SELECT 1', 'SELECT * FROM nowhere'], 'read')).rejects.toThrow(
      /no such table/,
    );
    const body = JSON.stringify({ statements: ['SELECT sum(balance) FROM accounts'] });
    const plain = await fetch(`${cluster.url('compute-3')}/main~read/`, { method: 'POST', body });
    expect(await plain.json()).toMatchObject([{ results: { rows: [[ACCOUNTS * 100]] } }]);
    expect(await statements()).toBe(before);
    await nearby.execute('INSERT INTO accounts VALUES (5000, 0)');
    const { rows } = await client.execute('SELECT id FROM accounts WHERE id = 5000');
    expect(rows).toHaveLength(1);
    nearby.close();
  });

  it('get an error when the compute node of their transaction has died', async () => {
    const request = (node: string, baton: string | null, sqls: readonly string[]) =>
      postJson(`${cluster.url(node)}/v2/pipeline`, { baton, requests: sqls.map((text) => execute(text)) });
    const open = await request('compute-3', null, ['BEGIN IMMEDIATE', 'UPDATE accounts SET balance = 0']);
    const { baton } = open.body;
    await cluster.signal('compute-3', 'SIGKILL');
    const reported = await request('compute-2', baton, ['COMMIT']);
    expect(reported).toMatchObject({ status: 400, body: { code: 'STREAM_EXPIRED' } });
    const left = createClient({ url: cluster.url('compute-2') });
    const { rows } = await left.execute('SELECT sum(balance) AS total FROM accounts');
    expect(rows[0]?.total).toBe(ACCOUNTS * 100);
    left.close();
  });
});
