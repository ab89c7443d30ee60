/**
 * Tests administration at a compute node that is not the volume's primary. Two compute nodes run as
 * processes, behind a load balancer that alternates between them.
 */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { postJson, RawWs } from '../support/clients/raw-clients.ts';
import { type BalancedNodes, startBalancedNodes } from '../support/processes/balanced-nodes.ts';
import { MAIN } from '../support/processes/real-cluster.ts';
import { untilTruthy } from '../support/until.ts';

const NODES = ['compute-1', 'compute-2'];
const ROWS = 20_000;

let nodes: BalancedNodes;
let { cluster, balancer, client } = {} as BalancedNodes;

beforeAll(async () => {
  nodes = await startBalancedNodes(
    NODES,
    `
    CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL);
    WITH RECURSIVE ids(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM ids WHERE id < ${ROWS})
    INSERT INTO notes SELECT id, hex(randomblob(50)) FROM ids;
  `,
  );
  ({ cluster, balancer, client } = nodes);
});

afterAll(() => nodes?.close());

async function tidemark(node: string, ...args: string[]): Promise<Record<string, unknown>> {
  const url = node === 'balancer' ? balancer.url : cluster.url(node);
  const { stdout } = await promisify(execFile)(process.execPath, [MAIN, ...args, '--url', url, '--json']);
  return JSON.parse(stdout) as Record<string, unknown>;
}

const countOf = async (volume: string): Promise<unknown> => {
  const reader = createClient({ url: `${cluster.url('compute-2')}/${volume}/` });
  const { rows } = await reader.execute('SELECT count(*) AS n FROM notes');
  reader.close();
  return rows[0]?.n;
};

describe('a volume whose primary is another compute node', () => {
  it('is exported, and imported elsewhere', async () => {
    const file = join(cluster.directory, 'main.sqlite');
    await tidemark('compute-2', 'export', 'main', file);
    await tidemark('balancer', 'import', file, 'copy');
    expect(await countOf('copy')).toBe(ROWS);
    // Whichever node is the primary now, both refuse a non-empty volume with the specific reason.
    for (const node of NODES) {
      await expect(tidemark(node, 'import', file, 'copy')).rejects.toThrow('already has tables');
    }
  });

  it('accepts an import if it exists and is empty', async () => {
    const file = join(cluster.directory, 'main.sqlite');
    await tidemark('compute-1', 'volumes', 'create', 'empty');
    const primary = createClient({ url: `${cluster.url('compute-1')}/empty` });
    await primary.execute('SELECT 1');
    primary.close();
    await tidemark('compute-2', 'import', file, 'empty');
    expect(await countOf('empty')).toBe(ROWS);
  });

  it('accepts a merge and a row restore', async () => {
    await postJson(`${cluster.url('compute-2')}/-/clones`, { source: 'main', name: 'dev' });
    const dev = createClient({ url: `${cluster.url('compute-2')}/dev` });
    await dev.execute("INSERT INTO notes VALUES (100001, 'from a clone')");
    dev.close();
    await tidemark('compute-2', 'merge', 'dev', 'main');
    const { rows } = await client.execute('SELECT text FROM notes WHERE id = 100001');
    expect(rows[0]?.text).toBe('from a clone');
    await tidemark('compute-2', 'snapshot', 'create', 'main', 'whole');
    await client.execute('DELETE FROM notes WHERE id = 100001');
    await tidemark('compute-2', 'restore-rows', 'main@whole', 'SELECT * FROM notes WHERE id = 100001');
    const { rows: back } = await client.execute('SELECT text FROM notes WHERE id = 100001');
    expect(back[0]?.text).toBe('from a clone');
  });

  it('merges a migration that spans a failover and a backtrack, and asks about what it cannot prove', async () => {
    await client.executeMultiple(`CREATE TABLE users (id INTEGER PRIMARY KEY, plan TEXT, mail TEXT);
      INSERT INTO users VALUES (1, NULL, 'ana@x')`);
    await tidemark('compute-2', 'clone', 'main', 'migrated');
    const run = (sql: string) => tidemark('compute-2', 'sql', 'migrated', '-e', `${sql}; SELECT 1`);
    await run("UPDATE notes SET text = 'a' WHERE id = 1; ALTER TABLE users RENAME plan TO level");
    await tidemark('compute-2', 'snapshot', 'create', 'migrated', 'good');
    await run('ALTER TABLE users DROP level; ALTER TABLE users ADD tier TEXT');
    await tidemark('compute-2', 'backtrack', 'migrated', '--to', 'good');
    await run("UPDATE notes SET text = 'b' WHERE id = 1; ALTER TABLE users RENAME level TO tier");
    await tidemark('compute-2', 'failover', 'migrated');
    await run(`BEGIN; CREATE TABLE n (id INTEGER PRIMARY KEY, tier TEXT, email TEXT); INSERT INTO n SELECT * FROM users;
      DROP TABLE users; ALTER TABLE n RENAME TO users; COMMIT; UPDATE notes SET text = 'c' WHERE id = 1`);
    await client.execute("INSERT INTO users VALUES (2, 'gold', 'bo@x')");

    await expect(tidemark('compute-2', 'merge', 'migrated', 'main', '--as-is')).rejects.toThrow(
      '--rename users.mail=email',
    );
    expect(
      await tidemark('compute-2', 'merge', 'migrated', 'main', '--as-is', '--rename', 'users.mail=email'),
    ).toMatchObject({
      applied: true,
      migrations: [
        'table users rebuilt in the source',
        'column users.plan renamed to tier in the source',
        'column users.mail renamed to email in the source',
      ],
    });
    const { rows } = await client.execute('SELECT tier, email FROM users WHERE id = 2');
    expect(rows).toEqual([{ tier: 'gold', email: 'bo@x' }]);
  });
});

describe('an unused volume', () => {
  it('is dropped from any compute node', async () => {
    const primary = createClient({ url: `${cluster.url('compute-1')}/short-lived` });
    await tidemark('compute-1', 'volumes', 'create', 'short-lived');
    await primary.execute('CREATE TABLE t (a)');
    primary.close();
    const dropped = await fetch(`${cluster.url('compute-2')}/-/volumes/short-lived`, { method: 'DELETE' });
    expect(await dropped.json()).toEqual({ name: 'short-lived' });
  });
});

describe('a statement that was forwarded', () => {
  it.each(NODES)('is listed at the node that received it, and killed from %s', async (node) => {
    const url = cluster.url('compute-2');
    const forwarded = createClient({ url });
    const endless = `INSERT INTO notes WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c)
      SELECT n, 'never' FROM c WHERE n < 0`;
    const ended = expect(forwarded.execute(endless)).rejects.toMatchObject({ code: 'KILLED' });
    const list = async () =>
      ((await (await fetch(`${url}/-/statements`)).json()) as { statements: { id: string }[] }).statements;
    await expect.poll(list).toMatchObject([{ volume: 'main', sql: endless }]);
    const { id } = (await list())[0]!;
    expect(await tidemark(node, 'kill', id)).toMatchObject({ id, ended: true });
    await ended;
    expect(await list()).toEqual([]);
    forwarded.close();
  });
});

describe.each(NODES)('at %s', (node) => {
  const statements = async (): Promise<{ id: string; sql: string; isIdle?: true }[]> => {
    const lists = NODES.map(async (each) => (await fetch(`${cluster.url(each)}/-/statements`)).json());
    return ((await Promise.all(lists)) as { statements: [] }[]).flatMap((list) => list.statements);
  };
  const kill = (id = '') => postJson(`${cluster.url(node)}/-/statements/${id}/kill`, {});
  const WRITE = "UPDATE notes SET text = 'other' WHERE id = 1";

  it('the endless write of a client that has vanished stops', async () => {
    const socket = await RawWs.open(cluster.url(node).replace('http', 'ws'));
    const sql =
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) UPDATE notes SET text = (SELECT max(i) FROM n)';
    socket.post({ type: 'open_stream', stream_id: 1 });
    socket.post({ type: 'execute', stream_id: 1, stmt: { sql } });
    socket.post({ type: 'close_stream', stream_id: 1 });
    await expect.poll(statements).toContainEqual(expect.objectContaining({ sql }));
    socket.webSocket.terminate();
    await expect.poll(statements).toEqual([]);
    await client.execute(WRITE);
  });

  it('an idle transaction is listed, and a kill rolls it back', async () => {
    const transaction = await createClient({ url: cluster.url(node) }).transaction('write');
    await transaction.execute('DELETE FROM notes WHERE id = 2');
    const idle = await untilTruthy(async () => (await statements()).find(({ isIdle }) => isIdle));
    expect(idle.sql).toContain('DELETE FROM notes');
    expect((await kill(idle.id)).body).toMatchObject({ ended: true });
    await expect(transaction.execute('DELETE FROM notes WHERE id = 3')).rejects.toThrow('TRANSACTION_LOST');
    transaction.close();
    await client.execute(WRITE);
    expect((await client.execute('SELECT id FROM notes WHERE id IN (2, 3)')).rows).toHaveLength(2);
    expect(await statements()).toEqual([]);
  });
});

it('kills a write that is in one endless call of a function', async () => {
  const url = cluster.url('compute-1');
  await postJson(`${url}/-/volumes`, { name: 'stuck' });
  const stuck = createClient({ url: `${url}/stuck/` });
  await stuck.execute('CREATE TABLE t (a)');
  const sql = "INSERT INTO t VALUES (instr(printf('%.8000000c', 'a'), printf('%.4000000c', 'a') || 'b'))";
  const outcome = stuck.execute(sql).catch((error: Error) => error.message);
  const { id } = await untilTruthy(async () => {
    const { statements } = (await (await fetch(`${url}/-/statements`)).json()) as {
      statements: RunningStatement[];
    };
    // A kill that comes sooner may find the statement before its call.
    return statements.find((statement) => statement.sql === sql && statement.ageMs > 1_000);
  });
  await postJson(`${url}/-/statements/${id}/kill`, {});
  expect(await outcome).toContain('KILLED');
  await stuck.execute('INSERT INTO t VALUES (7)');
  expect((await stuck.execute('SELECT a FROM t')).rows).toEqual([{ a: 7 }]);
});

it('undoes a commit through another node, and says so if a repetition after a failover changes nothing', async () => {
  await postJson(`${cluster.url('compute-1')}/-/volumes`, { name: 'undone' });
  const primary = createClient({ url: `${cluster.url('compute-1')}/undone/` });
  await primary.executeMultiple('CREATE TABLE notes (a); INSERT INTO notes VALUES (1), (2)');
  const requests = [{ type: 'execute', stmt: { sql: 'DELETE FROM notes' } }, { type: 'close' }];
  const { body } = await postJson(`${cluster.url('compute-1')}/undone/v2/pipeline`, { requests });
  const lsn = /"commit_lsn":"?(\d+)/.exec(JSON.stringify(body))![1]!;
  await primary.execute('INSERT INTO notes (rowid, a) VALUES (3, 3)');
  primary.close();
  const undo = () => tidemark('compute-2', 'undo', 'undone', lsn);
  expect(await undo()).not.toHaveProperty('wroteNothing');
  await cluster.signal('compute-1', 'SIGKILL');
  expect(await undo()).toMatchObject({ wroteNothing: true });
  expect(await countOf('undone')).toBe(3);
});
