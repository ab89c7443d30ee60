/**
 * Real clients on two compute nodes, while volumes fail over, close as idle and go back in time: no part of a
 * lost transaction commits, session state is right or refused, and every node answers.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Client, createClient } from '@libsql/client';
import { openWs } from '@libsql/hrana-client';
import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/libsql';
import Database from 'libsql';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { StatementRun } from '../../cli/shell/many/statement-run.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { parseTarget } from '../../client/remote/target.ts';
import { peerHeaders } from '../../compute-node/peers/peer-key.ts';
import type { Topology } from '../../compute-node/monitoring/topology.ts';
import { builtPackage } from '../support/clients/built-package.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { MAIN, RealCluster, STORAGE_NODES } from '../support/processes/real-cluster.ts';
import {
  PRAGMA_SCHEMA,
  plainOpener,
  plainOutcome,
  STATES,
  STORED,
  WRITING,
} from '../support/engine/writing-pragmas.ts';

const [FIRST, SECOND] = ['compute-1', 'compute-2'] as const;
const SCHEMA = `CREATE TABLE t (id INTEGER PRIMARY KEY, n);
  CREATE TRIGGER nine BEFORE INSERT ON t WHEN new.n = 9 BEGIN SELECT RAISE(ROLLBACK, 'no'); END`;

let cluster: RealCluster;
let volumes = 0;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], environment: { TIDEMARK_IDLE_CLOSE_MS: '500' } });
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

async function admin(node: string, path: string, body: object): Promise<void> {
  const response = await postJson(`${cluster.url(node)}/-/${path}`, body);
  expect(response.status, JSON.stringify(response.body)).toBeLessThan(300);
}

/** Creates a volume that is open at the first node. */
async function newVolume(): Promise<string> {
  volumes += 1;
  const name = `shop-${volumes}`;
  await admin(FIRST, 'volumes', { name });
  await clientOf(FIRST, name).executeMultiple(SCHEMA);
  return name;
}

const failOver = (volume: string) => admin(FIRST, `volumes/${volume}/failover`, {});

async function untilClosed(volume: string): Promise<void> {
  const isOpen = async (): Promise<boolean> => {
    const { nodes } = (await (await fetch(`${cluster.url(FIRST)}/-/topology`)).json()) as {
      nodes: { volumes: { name: string; role: string }[] }[];
    };
    return nodes.some((node) => node.volumes.some(({ name, role }) => name === volume && role === 'holder'));
  };
  await expect.poll(isOpen).toBe(false);
}

async function kept(volume: string, node: string = FIRST): Promise<unknown[]> {
  return (await clientOf(node, volume).execute('SELECT n FROM t')).rows.map(({ n }) => n);
}

/** Sends each statement before the previous one is answered. Returns the error codes. */
async function pipelined(send: (text: string) => PromiseLike<unknown>, texts: readonly string[]) {
  const codes: PromiseLike<string>[] = [];
  for (const text of texts) {
    codes.push(
      send(text).then(
        () => 'ok',
        ({ code, cause }) => code ?? cause.code,
      ),
    );
    await new Promise(setImmediate);
  }
  return Promise.all(codes);
}

const insert = (n: number | string): string => `INSERT INTO t (n) VALUES (${n})`;
const REST = [insert(2), 'SAVEPOINT nested', insert(3), 'RELEASE nested', insert(4)];
const WAYS = [FIRST, SECOND].flatMap((node) => ['http', 'ws'].map((scheme) => [node, scheme] as const));

describe('the rest of a lost transaction', () => {
  it('is refused after a failover, with TRANSACTION_LOST from the first statement on', async () => {
    await Promise.all(
      WAYS.map(async ([node, scheme]) => {
        const volume = await newVolume();
        const transaction = await clientOf(node, volume, scheme).transaction('write');
        await transaction.execute(insert(1));
        await failOver(volume);
        expect(await pipelined((text) => transaction.execute(text), REST)).toEqual(
          REST.map(() => 'TRANSACTION_LOST'),
        );
        await expect(transaction.executeMultiple(insert(5))).rejects.toMatchObject({
          code: 'TRANSACTION_LOST',
        });
        await transaction.rollback();
        expect(await kept(volume)).toEqual([]);
      }),
    );
  });

  it('is refused after RAISE(ROLLBACK), even if the volume is closed and reopened in between', async () => {
    await Promise.all(
      WAYS.map(async ([node, scheme]) => {
        const volume = await newVolume();
        const transaction = await clientOf(node, volume, scheme).transaction('write');
        await transaction.executeMultiple(insert(1));
        const send = (text: string) => transaction.execute(text);
        expect(await pipelined(send, [insert(9), insert(2)])).toEqual([
          'SQLITE_CONSTRAINT',
          'TRANSACTION_LOST',
        ]);
        await untilClosed(volume);
        expect(await pipelined(send, REST)).toEqual(REST.map(() => 'TRANSACTION_LOST'));
        await expect(transaction.commit()).rejects.toMatchObject({ code: 'TRANSACTION_LOST' });
        expect(await kept(volume)).toEqual([]);
      }),
    );
  });

  it('is refused after a backtrack under Drizzle', async () => {
    const volume = await newVolume();
    await admin(SECOND, `volumes/${volume}/snapshots`, { name: 'empty' });
    await drizzle(clientOf(SECOND, volume))
      .transaction(async (transaction) => {
        await transaction.run(sql.raw(insert(1)));
        await admin(SECOND, `volumes/${volume}/backtrack`, { to: 'empty' });
        const codes = await pipelined((text) => transaction.run(sql.raw(text)), REST);
        expect(codes).toEqual(['BACKTRACKED', ...REST.slice(1).map(() => 'TRANSACTION_LOST')]);
      })
      .then(
        () => expect.unreachable('the commit succeeded'),
        (error: unknown) => expect(error).toMatchObject({ code: 'TRANSACTION_LOST' }),
      );
    expect(await kept(volume)).toEqual([]);
  });

  it('is refused for the native client, which continues after ROLLBACK', async () => {
    const volume = await newVolume();
    const db = new Database(`${cluster.url(SECOND)}/${volume}/`);
    db.exec('BEGIN');
    db.exec(insert(1));
    await failOver(volume);
    for (const n of [2, 3, 4]) expect(() => db.prepare(insert(n)).run()).toThrow('TRANSACTION_LOST');
    db.exec('ROLLBACK');
    db.exec(insert(5));
    expect(await kept(volume)).toEqual([5]);
  });

  it('is refused for a statement that the native client prepared before it', async () => {
    const volume = await newVolume();
    const db = new Database(`${cluster.url(SECOND)}/${volume}/`);
    db.exec('PRAGMA foreign_keys = OFF');
    const statement = db.prepare('INSERT INTO t (n) SELECT ? + foreign_keys FROM pragma_foreign_keys');
    db.exec('BEGIN');
    statement.run(1);
    await failOver(volume);
    for (const n of [2, 3]) expect(() => statement.run(n)).toThrow('TRANSACTION_LOST');
    db.exec('ROLLBACK');
    statement.run(5);
    expect(await kept(volume)).toEqual([5]);
  });
});

it.each([FIRST, SECOND])(
  "keeps the native client's PRAGMA foreign_keys through a failover, at %s",
  async (node) => {
    const volume = await newVolume();
    const db = new Database(`${cluster.url(node)}/${volume}/`);
    const setting = () => db.prepare('PRAGMA foreign_keys').raw().all();
    db.exec('PRAGMA foreign_keys = OFF');
    expect(setting()).toEqual([[0]]);
    await failOver(volume);
    expect(setting()).toEqual([[0]]);
  },
);

it('stores what SQLite stores for the PRAGMAs that write, through a second node and through a pattern', async () => {
  const volume = 'pragmas-1';
  await admin(FIRST, 'volumes', { name: volume });
  const [first, second] = [clientOf(FIRST, volume), clientOf(SECOND, volume)];
  await first.executeMultiple(PRAGMA_SCHEMA);
  // A connection with a setting keeps the volume open at the first node.
  const pin = openWs(`${cluster.url(FIRST).replace('http', 'ws')}/${volume}/`);
  onTestFinished(() => pin.close());
  await pin.openStream().run('PRAGMA busy_timeout = 1');
  const target = parseTarget(cluster.url(SECOND), null);
  const throughPattern = async (text: string): Promise<void> => {
    const run = new StatementRun({ target, suffix: '', sql: text, jobs: 1, confirm: async () => true });
    for await (const [, outcome] of run.outcomes([volume])) if ('error' in outcome) throw outcome.error;
  };
  const open = await plainOpener();
  for (const text of WRITING) {
    for (const state of Object.values(STATES).slice(0, /optimize/i.test(text) ? 2 : 1)) {
      const expected = plainOutcome(open(state), [text]);
      for (const run of [(sql: string) => second.execute(sql), throughPattern]) {
        await first.executeMultiple(state);
        const error = await run(text).then(() => null, String);
        const stored = (await first.execute(STORED)).rows[0]?.[0];
        expect({ failed: [error !== null], stored }, `${text}: ${error}`).toEqual(expected);
      }
    }
  }
});

describe.each([FIRST, SECOND])('session state at %s', (node) => {
  async function streamOf(volume: string) {
    const socket = openWs(`${cluster.url(node).replace('http', 'ws')}/${volume}/`);
    onTestFinished(() => socket.close());
    await socket.getVersion();
    return socket.openStream();
  }

  it('refuses write counts after an idle close, until the next write', async () => {
    const volume = await newVolume();
    const stream = await streamOf(volume);
    await stream.run(insert(1));
    await untilClosed(volume);
    const refusal = { message: expect.stringContaining('last_insert_rowid() was lost') };
    await expect(stream.run(insert('last_insert_rowid()'))).rejects.toMatchObject(refusal);
    await expect(stream.sequence(insert('last_insert_rowid()'))).rejects.toMatchObject(refusal);
    await stream.query("SELECT * FROM pragma_table_info('t')");
    await stream.sequence(`${insert(5)}; ${insert('last_insert_rowid()')}`);
    expect(await kept(volume)).toEqual([1, 5, 2]);
  });

  it('reports lost settings even if a ROLLBACK is the first to meet the failover', async () => {
    const volume = await newVolume();
    const stream = await streamOf(volume);
    await stream.sequence('PRAGMA foreign_keys = OFF; BEGIN');
    await failOver(volume);
    await stream.run('ROLLBACK');
    await expect(stream.run(insert(1))).rejects.toThrow('PRAGMA settings of this connection were lost');
    await stream.run(insert(2));
    expect(await kept(volume)).toEqual([2]);
  });
});

describe('every compute node', () => {
  it('answers after a failover and an idle close', async () => {
    const volume = await newVolume();
    await clientOf(SECOND, volume).execute(insert(1));
    await failOver(volume);
    await clientOf(FIRST, volume).execute(insert(2));
    await untilClosed(volume);
    expect([await kept(volume, FIRST), await kept(volume, SECOND)]).toEqual([
      [1, 2],
      [1, 2],
    ]);
  });

  it("drops another node's volume, unless it has connections", async () => {
    const volume = await newVolume();
    const transaction = await clientOf(FIRST, volume).transaction('write');
    await transaction.execute(insert(1));
    const drop = () => clientOf(SECOND, 'main').execute(`DROP VOLUME ${volume}`);
    await expect(drop()).rejects.toMatchObject({ code: 'IN_USE' });
    await transaction.commit();
    await drop();
    await expect(kept(volume)).rejects.toMatchObject({ code: 'VOLUME_NOT_FOUND' });
  });

  it.each([
    [FIRST, FIRST],
    [FIRST, SECOND],
    [SECOND, FIRST],
    [SECOND, SECOND],
  ])('serves nothing of a volume that %s has dropped by force, seen from %s', async (dropper, reader) => {
    const volume = await newVolume();
    const drop = async () => {
      const url = `${cluster.url(dropper)}/-/volumes/${volume}?force=true`;
      expect((await fetch(url, { method: 'DELETE' })).status).toBe(200);
    };
    const body = JSON.stringify({ stmt: { sql: insert(1) } });
    const { headers } = await fetch(`${cluster.url(FIRST)}/${volume}/v1/execute`, { method: 'POST', body });
    const past = `${volume}@lsn:${headers.get('tidemark-lsn')}`;
    expect([await kept(past, reader), await kept(volume, reader)]).toEqual([[1], [1]]);
    await drop();
    for (const name of [volume, past])
      await expect(kept(name, reader)).rejects.toMatchObject({ code: 'VOLUME_NOT_FOUND' });

    await admin(FIRST, 'volumes', { name: volume });
    await clientOf(FIRST, volume).executeMultiple(SCHEMA);
    await drop();
    await admin(dropper, 'volumes', { name: volume });
    await expect(kept(volume, reader)).rejects.toThrow(/no such table/);
  });

  it("keeps a dropped volume's late drop and its readers of the past away from the name's next volume", async () => {
    const name = await newVolume();
    await admin(FIRST, `volumes/${name}/snapshots`, { name: 'empty' });
    const past = clientOf(SECOND, `${name}@empty`, 'ws');
    await past.execute('SELECT * FROM t');
    const listed = (await (await fetch(`${cluster.url(FIRST)}/-/volumes`)).json()) as {
      volumes: { name: string; volume: string }[];
    };
    const { volume } = listed.volumes.find((entry) => entry.name === name)!;
    const drop = async () =>
      (
        await fetch(`${cluster.url(FIRST)}/-/volumes/${name}?force=true&volume=${volume}`, {
          method: 'DELETE',
        })
      ).json();
    expect(await drop()).toEqual({ name });

    await admin(FIRST, 'volumes', { name });
    await clientOf(FIRST, name).executeMultiple(`${SCHEMA}; ${insert(1)}`);
    await expect.soft(past.execute('SELECT * FROM t')).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
    expect(await drop()).toMatchObject({ code: 'WRONG_MODE' });
    expect(await kept(name)).toEqual([1]);
  });

  it('lets a native client roll back a transaction that died with it, and continue', async () => {
    const volume = await newVolume();
    const db = new Database(`${cluster.url(SECOND)}/${volume}/`);
    const begin = { requests: [{ type: 'sequence', sql: 'PRAGMA foreign_keys = OFF; BEGIN' }] };
    const pipeline = `${cluster.url(SECOND)}/${volume}/v2/pipeline`;
    const { baton } = (await postJson(pipeline, begin)).body;
    db.exec('BEGIN');
    db.exec(insert(1));
    const neverRollsBack = new Database(`${cluster.url(SECOND)}/${volume}/`);
    neverRollsBack.exec('BEGIN');
    await cluster.signal(SECOND, 'SIGKILL');
    await cluster.startCompute(SECOND);
    for (const text of [insert(2), 'COMMIT']) expect(() => db.exec(text)).toThrow('STREAM_EXPIRED');
    db.exec('ROLLBACK');
    db.exec(insert(3));
    expect(await kept(volume)).toEqual([3]);
    // A client whose ROLLBACK never arrived can read again, but writes only in a new transaction.
    const read = () => neverRollsBack.prepare('SELECT n FROM t').all();
    expect(read).toThrow('STREAM_EXPIRED');
    // The new stream reports the lost state, in a cursor error that this client cannot parse.
    expect(read).toThrow();
    expect(read()).toEqual([{ n: 3 }]);
    expect(() => neverRollsBack.exec(insert(4))).toThrow('ROLLBACK');
    for (const text of ['BEGIN', insert(5), 'COMMIT']) neverRollsBack.exec(text);
    expect(await kept(volume)).toEqual([3, 5]);
    // A client that keeps its stream must learn that its PRAGMA is gone.
    const requests = ['ROLLBACK', 'SELECT 1', 'SELECT 1'].map((text) => ({
      type: 'execute',
      stmt: { sql: text },
    }));
    expect((await postJson(pipeline, { baton, requests })).body.results).toMatchObject([
      { type: 'ok' },
      { error: { code: 'STREAM_EXPIRED' } },
      { type: 'ok' },
    ]);
  });

  it('lets forwarded transactions end when it stops, and idle native clients continue after its restart', async () => {
    const volume = await newVolume();
    const db = new Database(`${cluster.url(SECOND)}/${volume}/`);
    // An open transaction keeps the volume at the first node.
    const pin = await clientOf(FIRST, volume).transaction('read');
    await pin.execute('SELECT n FROM t');
    expect(db.prepare('SELECT n FROM t').all()).toEqual([]);
    const transaction = await clientOf(SECOND, volume, 'ws').transaction('write');
    await transaction.execute(insert(1));
    const stopped = cluster.signal(SECOND, 'SIGTERM');
    const isReady = () =>
      fetch(`${cluster.url(SECOND)}/readyz`).then(
        ({ ok }) => ok,
        () => false,
      );
    await expect.poll(isReady).toBe(false);
    await transaction.commit();
    await stopped;
    pin.close();
    await cluster.startCompute(SECOND);
    expect(db.prepare('SELECT n FROM t').all()).toEqual((await kept(volume)).map((n) => ({ n })));
  });
});

describe('a volume whose primary is an application that uses open()', () => {
  it('is exported and failed over through a server, and the application refuses clients', async () => {
    const nodes = STORAGE_NODES.map((node) => cluster.listEntry(node)).join(',');
    const db = await (await builtPackage()).open({
      nodes,
      volume: 'embedded',
      create: true,
      computeId: 'program',
    });
    onTestFinished(() => db.close());
    await db.executeMultiple(`${SCHEMA}; ${insert(7)}`);
    const exported = await fetch(`${cluster.url(FIRST)}/-/volumes/embedded/database`);
    expect(await exported.text()).toMatch(/^SQLite format 3.*CREATE TRIGGER nine/s);

    const topology = (await (await fetch(`${cluster.url(FIRST)}/-/topology`)).json()) as Topology;
    const program = topology.nodes.find(({ computeId }) => computeId === 'program');
    expect(program?.volumes).toMatchObject([{ name: 'embedded', role: 'holder' }]);
    const direct = (headers: Record<string, string>) =>
      fetch(`${program?.url}/-/volumes/embedded/database`, { headers });
    expect((await direct({})).status).toBe(404);
    expect((await direct(peerHeaders('a guess', 'program'))).status).toBe(401);

    await admin(SECOND, 'volumes/embedded/failover', { to: FIRST });
    await db.execute(insert(8));
    expect(await kept('embedded')).toEqual([7, 8]);
  });
});

it('does not report a backtrack to a request that begins after it', async () => {
  const volume = await newVolume();
  const client = clientOf(SECOND, volume);
  const moment = await fetch(`${cluster.url(FIRST)}/-/volumes/${volume}/moment`);
  const { lsn } = (await moment.json()) as { lsn: number };
  for (let round = 0; round < 3; round += 1) {
    // The primary loads its short path only after some requests.
    for (let i = 0; i < 50; i += 1) await client.execute('INSERT INTO t (n) VALUES (1)');
    await admin(FIRST, `volumes/${volume}/backtrack`, { to: `lsn:${lsn}` });
    await client.execute('INSERT INTO t (n) VALUES (2)');
    expect(await kept(volume)).toEqual([2]);
  }
});

describe('a trace', () => {
  const trace = (node: string, volume: string, sql: string) =>
    new AdminClient(parseTarget(`${cluster.url(node)}/${volume}`, null)).trace(sql);

  it('follows its own commit among others, at either node and after a failover', async () => {
    const volume = await newVolume();
    const other = clientOf(FIRST, volume);
    await other.execute('CREATE TABLE others (a)');
    for (const node of [FIRST, SECOND, FIRST]) {
      const others = Array.from({ length: 8 }, () => other.execute('INSERT INTO others VALUES (1)'));
      const [commit] = await Promise.all([trace(node, volume, insert(1)), ...others]);
      // Page 2 is the root of t.
      expect(commit?.records).toMatchObject([{ lsn: commit?.lsn, page: 2, kind: 'delta' }]);
      expect(commit?.pgs[0]?.nodes.filter(({ isInQuorum }) => isInQuorum)).toHaveLength(4);
      if (node === SECOND) await failOver(volume);
    }
    expect(await kept(volume)).toEqual([1, 1, 1]);
  });

  it('is printed by the command, for a commit of an SQL thread', async () => {
    const args = [MAIN, 'trace', await newVolume(), 'CREATE TABLE u (a)', '--url', cluster.url(SECOND)];
    const { stdout } = await promisify(execFile)(process.execPath, args);
    expect(stdout).toMatch(/^The statement ran and committed at lsn:.* of redo for 8,192 bytes of pages/s);
    expect(stdout.match(/ az\d +[\d.]+ ms {2}in the quorum/g)).toHaveLength(4);
  });

  it('is absent without a commit, and runs nothing that it cannot follow', async () => {
    const volume = await newVolume();
    await admin(FIRST, `volumes/${volume}/snapshots`, { name: 'empty' });
    for (const sql of ['SELECT 1', 'DELETE FROM t WHERE n = 1', 'BEGIN IMMEDIATE'])
      expect(await trace(SECOND, volume, sql)).toBeNull();
    for (const [at, sql, code] of [
      ['', insert(9), 'SQLITE_CONSTRAINT'],
      ['', `${insert(1)}; ${insert(2)}`, 'SQL_MANY_STATEMENTS'],
      ['', `DROP VOLUME "${volume}"`, 'UNSUPPORTED'],
      ['@empty', insert(1), 'SQLITE_READONLY'],
    ] as const)
      await expect(trace(SECOND, volume + at, sql)).rejects.toMatchObject({ code });
    expect(await kept(volume)).toEqual([]);
  });
});
