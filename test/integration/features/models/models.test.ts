/** `model_embed` and `model_complete` in the built SQL threads, with libSQL's client and a local endpoint. */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from '@libsql/client';
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { BatchEvent, EngineConnection } from '../../../../compute-node/engine/api.ts';
import { openEngine } from '../../../support/engine/open-engine.ts';
import type { StatementUse } from '../../../../compute-node/engine/statement-use.ts';
import { openModels } from '../../../../compute-node/features/models/models.ts';
import type { ComputeNode } from '../../../../compute-node/node.ts';
import { AuditLog } from '../../../../compute-node/features/audit/audit-log.ts';
import { listenForPeers } from '../../../../compute-node/server/peer-listener.ts';
import { dialBy } from '../../../../compute-node/server/peers/dial.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { stepOf, testLimits } from '../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../support/engine/engine-worker.ts';
import { startTestServer } from '../../../support/clients/hrana-server.ts';
import { InProcessCluster } from '../../../support/processes/in-process-cluster.ts';
import { MemoryVolume } from '../../../support/engine/memory-volume.ts';
import { embeddingOf, ModelEndpoint, respond } from '../../../support/features/models/model-endpoint.ts';
import { until } from '../../../support/until.ts';

const KEY = 'sk-Zq7vX9w2Lk4Hj8Tt';
const endpoint = await ModelEndpoint.start();
const chat = { url: endpoint.url, model: 'remote', key: KEY };
const DECLARED = {
  chat,
  embed: { ...chat, dimensions: 3 },
  free: { ...chat, role: 'read' },
  slow: { ...chat, timeoutMs: 50 },
  few: { ...chat, maxInputs: 2 },
  elsewhere: { ...chat, volumes: ['other'] },
};
const measured: StatementUse[] = [];
const engine = await openEngine({
  volume: new MemoryVolume(),
  workerUrl: engineWorkerUrl,
  limits: testLimits,
  external: await openModels(DECLARED, silentLogger),
  meter: { isMeasuring: true, took: (use) => measured.push(use) },
});
const server = await startTestServer({ engine });
const db = createClient({ url: server.url });

const FILL = "UPDATE t SET note = model_complete('chat', body)";
const numbers = (count: number): string =>
  `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
const values = async (sql: string) => (await db.execute(sql)).rows.flatMap((row) => Array.from(row));
const notes = () => values('SELECT note FROM t ORDER BY id');
const sent = (): string[] => endpoint.inputs.sort();

/** Runs unconditional steps, and returns their values and error messages. */
async function run(connection: EngineConnection, ...statements: string[]): Promise<unknown[]> {
  const seen: unknown[] = [];
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'rows') seen.push(...event.rows.flat());
    if (event.kind === 'step-error') seen.push(`${event.error.code}: ${event.error.message}`);
  };
  await connection.run(statements.map(stepOf), { consistency: 'strong', onEvent });
  return seen;
}

async function connect(
  options: Partial<Parameters<typeof engine.connect>[0]> = {},
): Promise<EngineConnection> {
  const connection = await engine.connect({ readonly: false, ...options });
  onTestFinished(() => connection.close());
  return connection;
}

beforeEach(async () => {
  endpoint.reset();
  await db.executeMultiple(`DROP TABLE IF EXISTS t; DROP TABLE IF EXISTS u;
    CREATE TABLE t (id INTEGER PRIMARY KEY, body TEXT, note TEXT);
    INSERT INTO t (body) VALUES ('a'), ('bb'), ('ccc'), ('a')`);
});

afterAll(async () => {
  db.close();
  await server.close();
  await Promise.all([engine.close(), endpoint.close()]);
});

describe('a statement', () => {
  it('sends each distinct input once, and returns only its final pass', async () => {
    const { rows, rowsAffected } = await db.execute(`${FILL} RETURNING note`);
    expect([rows.map(({ note }) => note), rowsAffected]).toEqual([['A', 'BB', 'CCC', 'A'], 4]);
    expect(sent()).toEqual(['a', 'bb', 'ccc']);
  });

  it('embeds 1,000 rows in eight requests, under constraints and a vector index', async () => {
    await db.executeMultiple(`CREATE TABLE u (id INTEGER PRIMARY KEY, v F32_BLOB(3) NOT NULL);
      CREATE INDEX near ON u (libsql_vector_idx(v))`);
    await db.execute(`${numbers(1_000)} INSERT INTO u SELECT i, model_embed('embed', 'row ' || i) FROM n`);
    expect(endpoint.requests).toHaveLength(8);
    expect(await values('SELECT vector_extract(v) FROM u WHERE id = 77')).toEqual([
      JSON.stringify(embeddingOf('row 77')),
    ]);
    endpoint.reset();
    const nearest = "SELECT id FROM vector_top_k('near', model_embed('embed', 'row abcd'), 1)";
    expect(await values(`SELECT model_complete('chat', 'found ' || (${nearest}))`)).toEqual(['FOUND 1000']);
    expect(endpoint.inputs).toEqual(['row abcd', 'found 1000']);
  });

  it('chains three calls without sending a placeholder', async () => {
    const sql =
      "SELECT model_complete('chat', 'c' || lower(model_complete('chat', 'b' || model_complete('chat', 'a'))))";
    expect(await values(sql)).toEqual(['CBA']);
    expect(endpoint.inputs).toEqual(['a', 'bA', 'cba']);
  });

  it('can store results in a unique column, read them as JSON, and keep their NUL characters', async () => {
    await db.execute('CREATE TABLE u (note TEXT UNIQUE NOT NULL)');
    await db.execute("INSERT INTO u SELECT model_complete('chat', 'é' || char(0) || id) FROM t");
    expect(await values('SELECT hex(min(note)) FROM u')).toEqual(['C3890031']);
    expect(await values("SELECT model_complete('chat', json_object('k', id)) ->> 'K' FROM t")).toEqual([
      1, 2, 3, 4,
    ]);
  });

  it('explains how to satisfy a constraint that rejects placeholders', async () => {
    await db.execute('CREATE TABLE u (note TEXT CHECK (length(note) = 1))');
    const select = "SELECT model_complete('chat', id) AS note FROM t";
    await expect(db.execute(`INSERT INTO u ${select}`)).rejects.toThrow(
      /CHECK constraint failed.*MATERIALIZED/,
    );
    await db.execute(`WITH new AS MATERIALIZED (${select}) INSERT INTO u SELECT note FROM new`);
    expect(await values('SELECT note FROM u')).toEqual(['1', '2', '3', '4']);
  });

  it('holds no lock while the model responds, and then sees the writes of others', async () => {
    const resume = endpoint.pause();
    const filling = db.execute(FILL);
    await until(() => endpoint.open === 3);
    await db.execute("UPDATE t SET body = 'new' WHERE id = 2");
    expect(await notes()).toEqual([null, null, null, null]);
    resume();
    await filling;
    expect(await notes()).toEqual(['A', 'NEW', 'CCC', 'A']);
    expect(sent()).toEqual(['a', 'bb', 'ccc', 'new']);
  });

  it('holds back large output, up to a limit', async () => {
    const wide = (rows: number, bytes: number): string =>
      `${numbers(rows)} SELECT zeroblob(${bytes}), iif(i = ${rows}, model_complete('chat', 'end'), NULL) FROM n`;
    const connection = await connect();
    const seen = await run(connection, 'BEGIN', wide(300, 5_000), 'COMMIT');
    expect([seen.length, seen.at(-1)]).toEqual([600, 'END']);
    expect((await run(connection, wide(40, 1_000_000))).at(-1)).toMatch(/^SQLITE_TOOBIG.*calls a model/);
  });

  it('runs in a reader thread if it is a long read', async () => {
    const sql = `${numbers(400_000)} SELECT model_complete('free', 'x'), model_complete('free', 'max ' || max(i)) FROM n`;
    const reader = await connect({ role: 'read' });
    expect(await run(reader, 'SELECT 1', sql, 'SELECT 2')).toEqual([1n, 'X', 'MAX 400000', 2n]);
    expect(engine.status().readerThreads).toBeGreaterThan(0);
    expect(sent()).toEqual(['max 400000', 'x']);
    expect(await run(reader, sql.replace("'free', 'max", "'chat', 'max"))).toEqual([
      expect.stringMatching(/^SQLITE_AUTH/),
    ]);
  });

  it('has its wait for the model measured, also if another statement ends the batch', async () => {
    measured.length = 0;
    await db.batch([FILL], 'write');
    const waiting = measured.filter(({ modelMs }) => modelMs > 0);
    expect(waiting.map(({ sql }) => sql)).toEqual([FILL]);
    expect(waiting[0]?.elapsedMs).toBeGreaterThanOrEqual(waiting[0]?.modelMs ?? Number.NaN);
  });

  it('appears once in insights and in the audit log, without the key', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'tidemark-audit-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    const path = join(folder, 'audit.log');
    const audit = await AuditLog.open({ path, maxFileBytes: 1e6, hasTexts: true, logger: silentLogger });
    const audited = await startTestServer({ engine, audit });
    const client = createClient({ url: audited.url });
    measured.length = 0;
    await client.execute(FILL);
    endpoint.intercept = (response, { headers }) => respond(response, 500, { error: headers.authorization });
    await expect(client.execute(FILL)).rejects.toThrow(/HTTP 500; The statement changed nothing/);
    await audited.close();
    await audit.close();
    const lines = (await readFile(path, 'utf8')).trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).outcome)).toEqual(['ok', 'MODEL_FAILED']);
    expect(measured.map(({ outcome }) => outcome)).toEqual(['ok', 'failed']);
    expect(lines.join() + audited.logged.join()).not.toContain(KEY);
  });
});

describe('a failure changes nothing', () => {
  it.each([
    ["model_complete('slow', body)", /MODEL_FAILED.*did not respond within/],
    ["model_complete('few', body)", /TOO_LARGE.*more than 2 distinct inputs/],
    ["model_complete('chat', printf('%.*c', 1100000, 'x'))", /TOO_LARGE.*an input/],
    ["model_complete('elsewhere', body)", /SQLITE_AUTH.*not allowed on the volume/],
    ["model_complete('http://127.0.0.1/', body)", /no such model.*chat, embed, free, slow, few\./],
    ["model_embed('chat', body)", /declared without dimensions/],
    ["model_embed('embed', '')", /empty text/],
    ["model_embed('embed', x'00')", /not a blob/],
  ])('%s', async (call, message) => {
    endpoint.pause();
    await expect(db.execute(`UPDATE t SET note = ${call}`)).rejects.toThrow(message);
    expect(await notes()).toEqual([null, null, null, null]);
    if (!call.includes('slow')) expect(sent()).toEqual([]);
  });

  it('inputs that never settle', async () => {
    await expect(db.execute("UPDATE t SET note = model_complete('chat', random())")).rejects.toThrow(
      /after 4 passes; Inputs/,
    );
    expect(await notes()).toEqual([null, null, null, null]);
    expect(endpoint.requests).toHaveLength(12);
  });

  it('one failed request in a transaction', async () => {
    endpoint.intercept = (response, { body }) =>
      body.messages?.[0]?.content === 'ccc' && respond(response, 503, {});
    await expect(db.batch(['DELETE FROM t WHERE id = 1', FILL], 'write')).rejects.toThrow(/HTTP 503/);
    expect(await notes()).toEqual([null, null, null, null]);
  });

  it('kill, which also ends the requests', async () => {
    endpoint.pause();
    const filling = db.batch([FILL], 'write').catch((error: unknown) => error);
    await until(() => endpoint.open === 3);
    const listed = engine.running.list();
    expect(listed).toMatchObject([{ waitsFor: 'model' }]);
    await engine.running.kill(listed[0]?.id ?? '')?.ended;
    expect(String(await filling)).toContain('KILLED');
    await until(() => endpoint.open === 0);
    expect(await notes()).toEqual([null, null, null, null]);
  });
});

describe('batches and scripts', () => {
  const insert = (text: string): string => `INSERT INTO t (note) VALUES (model_complete('chat', '${text}'))`;
  const COUNT = "UPDATE t SET note = coalesce(note, '') || '+' WHERE id = 1";
  const LETTERS = ['p', 'q', 'r', 's', 't', 'u'];

  it.each(['write', 'deferred'] as const)(
    'repeat a %s transaction as a whole, in one round',
    async (mode) => {
      const results = await db.batch([COUNT, ...LETTERS.map(insert)], mode);
      expect(results.map(({ lastInsertRowid }) => lastInsertRowid).slice(1)).toEqual([
        5n,
        6n,
        7n,
        8n,
        9n,
        10n,
      ]);
      expect(await notes()).toEqual(['+', null, null, null, 'P', 'Q', 'R', 'S', 'T', 'U']);
      expect(sent()).toEqual(LETTERS);
    },
  );

  const MIXED = [
    `${COUNT} /* é */`,
    insert('p'),
    COUNT,
    'BEGIN',
    COUNT,
    insert('q'),
    insert('p'),
    'COMMIT',
    'SAVEPOINT s',
    COUNT,
    insert('r'),
    'RELEASE s',
    'BEGIN CONCURRENT',
    insert('s'),
    'END',
    "INSERT INTO t (note) VALUES (total_changes() || model_complete('chat', ' at ' || last_insert_rowid()))",
  ];
  it.each(['batch', 'script'])('repeat only the uncommitted part of a %s', async (kind) => {
    const connection = await connect();
    if (kind === 'batch') expect(await run(connection, ...MIXED)).toEqual([]);
    else {
      const receipts: unknown[] = [];
      await connection.runScript(MIXED.join(';\n'), {
        consistency: 'strong',
        onReceipt: ({ script }) => receipts.push(script),
      });
      expect(receipts).toMatchObject([{ statements: MIXED.length, rowsWritten: 10 }]);
    }
    expect(await notes()).toEqual(['++++', null, null, null, 'P', 'Q', 'P', 'R', 'S', '9 AT 9']);
    expect(endpoint.inputs).toEqual(['p', 'q', 'r', 's', ' at 9']);
  });

  it('discard an error that only a placeholder caused', async () => {
    await db.execute("CREATE TABLE u (note CHECK (note IN ('P', 'Q')))");
    await db.batch(["INSERT INTO u VALUES (model_complete('chat', 'p'))"], 'write');
    await db.executeMultiple("BEGIN; INSERT OR ROLLBACK INTO u VALUES (model_complete('chat', 'q')); COMMIT");
    await db.executeMultiple("BEGIN; INSERT INTO u VALUES (model_complete('chat', 'p')); COMMIT");
    expect(await values('SELECT note FROM u')).toEqual(['P', 'Q', 'P']);
  });

  it('refuse calls in an interactive transaction, which stays usable', async () => {
    const refusal = /interactive transaction.*one batch/;
    const transaction = await db.transaction('write');
    await expect(transaction.execute(FILL)).rejects.toThrow(refusal);
    await transaction.execute(COUNT);
    await expect(transaction.execute(FILL)).rejects.toThrow(refusal);
    await transaction.commit();
    const connection = await connect();
    await run(connection, 'BEGIN CONCURRENT');
    expect(await run(connection, FILL, 'COMMIT')).toEqual([expect.stringMatching(refusal)]);
    await expect(connection.runScript(`BEGIN; ${COUNT}; ${FILL}`, { consistency: 'strong' })).rejects.toThrow(
      refusal,
    );
    await run(connection, 'COMMIT');
    expect(await notes()).toEqual(['++', null, null, null]);
    expect(sent()).toEqual([]);
  });
});

describe('callers', () => {
  const CALL = "model_complete('chat', 'x')";

  it.each([
    `CREATE TABLE u (a CHECK (a <> ${CALL}))`,
    `CREATE TABLE u (a, b AS (${CALL}))`,
    `CREATE TABLE u (a DEFAULT (${CALL})); INSERT INTO u DEFAULT VALUES`,
    "CREATE INDEX i ON t (model_complete('chat', body))",
    `CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT ${CALL}; END; DELETE FROM t WHERE ${CALL} <> ''`,
    `CREATE TEMP TRIGGER g AFTER DELETE ON t BEGIN SELECT ${CALL}; END; DELETE FROM t; DROP TRIGGER g`,
  ])('exclude the schema: %s', async (sql) => {
    await expect(db.executeMultiple(sql)).rejects.toThrow(/unsafe use of model_complete|from a trigger/);
    expect(sent()).toEqual([]);
  });

  it("exclude Tidemark's own connections and clients below the role", async () => {
    expect(await run(await connect({ role: 'write' }), "SELECT model_embed('embed', NULL)")).toEqual([null]);
    expect(await run(await connect({ isInternal: true }), `SELECT ${CALL}`)).toEqual([
      expect.stringMatching(/^SQLITE_ERROR/),
    ]);
    expect(await run(await connect({ role: 'read' }), `SELECT ${CALL}`)).toEqual([
      "SQLITE_AUTH: the model 'chat' requires the role 'write' on the volume, but the client has 'read'",
    ]);
    expect(sent()).toEqual([]);
  });

  it('learn how to declare a model if there is none', async () => {
    const plain = await openEngine({
      volume: new MemoryVolume(),
      workerUrl: engineWorkerUrl,
      limits: testLimits,
    });
    onTestFinished(() => plain.close());
    const connection = await plain.connect({ readonly: false });
    await expect(connection.runScript(`SELECT ${CALL}`, { consistency: 'strong' })).rejects.toMatchObject({
      error: { nextStep: expect.stringContaining('--models') },
    });
  });

  it('keep their role on a read replica and when forwarded, and survive the end of an engine', async () => {
    const cluster = await InProcessCluster.start();
    onTestFinished(() => cluster.destroy());
    const start = async (computeId: string): Promise<ComputeNode> => {
      const listener = await listenForPeers(cluster.nodes[0]?.address ?? '', null);
      const declared = { chat: { ...chat, key: computeId }, high: { ...chat, role: 'branch' } };
      const node = await cluster.openCompute(computeId, silentLogger, {
        advertiseUrl: listener.url,
        dialBy,
        external: await openModels(declared, silentLogger),
      });
      listener.open(node.linkAcceptor, async () => {});
      onTestFinished(() => listener.close());
      return node;
    };
    const [first, second] = [await start('first'), await start('second')];
    await first.ensureVolume('main');
    await run(await first.connect('main', { isNearby: false, role: 'admin' }), 'CREATE TABLE t (note)');
    const caller = (): unknown => endpoint.requests.at(-1)?.headers.authorization;

    const writer = await second.connect('main', { isNearby: true, role: 'write' });
    expect(await run(writer, `INSERT INTO t VALUES (${CALL}) RETURNING note`)).toEqual(['X']);
    expect(caller()).toBe('Bearer first');
    const denied = [expect.stringMatching(/^SQLITE_AUTH/)];
    expect(await run(writer, "INSERT INTO t VALUES (model_complete('high', 'x'))")).toEqual(denied);
    await until(async () => {
      expect(await run(writer, "SELECT model_complete('chat', note || 'y') FROM t")).toEqual(['XY']);
      return caller() === 'Bearer second';
    });
    expect(
      await run(await second.connect('main', { isNearby: true, role: 'read' }), `SELECT ${CALL}`),
    ).toEqual(denied);

    const resume = endpoint.pause();
    const waiting = run(writer, "INSERT INTO t VALUES (model_complete('chat', 'z'))");
    await until(() => endpoint.open === 1);
    await first.closeHere('main', new TidemarkError('DEPOSED', 'the volume has moved'));
    await until(() => endpoint.inputs.filter((input) => input === 'z').length === 2 && endpoint.open === 1);
    resume();
    expect(await waiting).toEqual([]);
    expect(await run(writer, 'SELECT note FROM t')).toEqual(['X', 'Z']);
  });
});
