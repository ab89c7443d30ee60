/** State lasts for its connection, and a setting for the client if its URL has it. A call whose state would be lost fails. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { type Client, createClient } from '@libsql/client';
import { openWs } from '@libsql/hrana-client';
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { InProcessClient } from '../../client/client.ts';
import { HranaSqlClient } from '../../client/remote/hrana-client.ts';
import { parseTarget } from '../../client/remote/target.ts';
import { startBalancer } from '../support/network/balancer.ts';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { postJson } from '../support/clients/raw-clients.ts';
import { type RemoteObject, startReplicaProcess } from '../support/clients/replica-process.ts';

const server = await startEngineServer();
const proxy = await startBalancer([server.url]);
const natives = startReplicaProcess();
const observer = createClient({ url: server.url });

const [OFF, ON] = ['PRAGMA foreign_keys = OFF', 'PRAGMA foreign_keys = ON'];
const EMPTY = `BEGIN; ${['book', 'author', 'copy'].map((table) => `DROP TABLE IF EXISTS ${table};`).join('')} COMMIT;`;
const SCHEMA = `CREATE TABLE author (id INTEGER PRIMARY KEY, name); CREATE TABLE book (author REFERENCES author ON DELETE CASCADE);
  INSERT INTO author VALUES (1, 'a'), (2, 'b'); INSERT INTO book VALUES (1), (2)`;
const COPY = 'CREATE TABLE copy (id INTEGER PRIMARY KEY, name)';
const SWAP = [
  'INSERT INTO copy SELECT * FROM author',
  'DROP TABLE author',
  'ALTER TABLE copy RENAME TO author',
];
const DELETE = 'DELETE FROM author WHERE id = 1';
const ROWS = "SELECT (SELECT total(id) FROM author) || ' ' || (SELECT total(author) FROM book)";
const DUMP = `${OFF}; BEGIN TRANSACTION; ${SCHEMA}; COMMIT;`;
const UNTOUCHED = '3.0 3.0';

const rowsOf = async (client: Pick<Client, 'execute'> = observer) =>
  (await client.execute(ROWS)).rows[0]?.[0];
const enforce = (foreignKeys: boolean): void =>
  server.engine.applySettings({ foreignKeys, concurrentTransactions: false, maxBytes: null });

beforeEach(async () => {
  enforce(true);
  await observer.executeMultiple(EMPTY + SCHEMA);
});

afterAll(async () => {
  await natives.stop();
  await proxy.close();
  await server.close();
});

describe('the native client', () => {
  const open = (url = server.url) => natives.clients.make('database', url);
  const run = async (db: RemoteObject, ...statements: string[]): Promise<void> => {
    for (const sql of statements) await (await db.make('prepare', sql)).call('run');
  };
  const exec = (db: RemoteObject, sql: string) => db.make('exec', sql);
  const preparedBefore = (end: string) => async (db: RemoteObject) => {
    const insert = await db.make('prepare', 'INSERT INTO author (id) VALUES (?)');
    await exec(db, 'BEGIN');
    try {
      for (const id of [10, 20]) await insert.call('run', id);
    } finally {
      await exec(db, end);
    }
  };
  const PROGRAMS: Record<string, (db: RemoteObject) => Promise<unknown>> = {
    'a rebuild in a transaction': (db) => run(db, OFF, 'BEGIN', COPY, ...SWAP, 'COMMIT'),
    'a rebuild after pragma()': (db) =>
      db.call('pragma', 'foreign_keys = OFF').then(() => run(db, COPY, ...SWAP)),
    'deletions with foreign keys off and on': (db) => run(db, OFF, DELETE, ON, 'DELETE FROM author'),
    'a savepoint outside a transaction': (db) => run(db, 'SAVEPOINT s', DELETE, 'ROLLBACK TO s', 'RELEASE s'),
    'a statement prepared before BEGIN, and COMMIT': preparedBefore('COMMIT'),
    'a statement prepared before BEGIN, and ROLLBACK': preparedBefore('ROLLBACK'),
  };

  it.each(Object.entries(PROGRAMS))(
    "loses no rows behind a proxy, and otherwise gets a file's: %s",
    async (_, program) => {
      const proxied = await open(proxy.url);
      await expect(program(proxied)).rejects.toThrow('BAD_REQUEST');
      expect(await rowsOf()).toBe(UNTOUCHED);
      await observer.executeMultiple(EMPTY + SCHEMA);
      const file = await open(':memory:');
      await exec(file, SCHEMA);
      for (const db of [file, await open()]) await program(db);
      const [row] = await (await file.make('prepare', ROWS)).call('all');
      expect([await rowsOf()]).toEqual(Object.values(row));
    },
  );

  it('cannot write behind a proxy with a setting that the write would end', async () => {
    const db = await open(proxy.url);
    await db.call('pragma', 'foreign_keys = OFF');
    await expect(run(db, "REPLACE INTO author VALUES (3, 'c')")).rejects.toThrow('--public-url');
    await run(db, ON, DELETE);
    expect(await rowsOf()).toBe('2.0 2.0');
  });

  it('cannot write behind a proxy with an ON that the write would end', async () => {
    enforce(false);
    const db = await open(proxy.url);
    await db.call('pragma', 'foreign_keys = ON');
    await expect(run(db, DELETE)).rejects.toThrow('--public-url');
    expect(await rowsOf()).toBe(UNTOUCHED);
  });

  it.each(['direct', 'proxied'])('has the settings of its URL: %s', async (way) => {
    const db = await open(`${way === 'direct' ? server.url : proxy.url}/main~foreign_keys=off`);
    await db.call('pragma', 'foreign_keys = OFF');
    await run(db, COPY, ...SWAP, "REPLACE INTO author VALUES (2, 'c')", DELETE);
    expect(await rowsOf()).toBe('2.0 3.0');
    await run(db, ON, 'DELETE FROM author');
    expect(await rowsOf()).toBe(way === 'direct' ? '0.0 1.0' : '0.0 3.0');
  });

  it('gives an embedded replica an error for settings in its URL', async () => {
    const reply = await fetch(`${server.url}/main~query_only=on/proxy.Proxy/Execute`, { method: 'POST' });
    expect(await reply.text()).toContain('remove them from syncUrl');
  });

  it("leaves a setting of exec() to base_url only without a proxy, because Rust's request is the same", async () => {
    const proxied = await open(`${proxy.url}?tidemark-origin=${proxy.url}`);
    for (const script of [OFF, `${OFF}; ${COPY}`])
      await expect(exec(proxied, script)).rejects.toThrow('pragma()');
    await exec(proxied, [OFF, COPY, ...SWAP, ON].join(';'));
    const direct = await open();
    for (const script of [`${OFF}; ${COPY}`, SWAP.join(';'), 'BEGIN IMMEDIATE', DELETE, 'COMMIT'])
      await exec(direct, script);
    expect(await rowsOf()).toBe('2.0 3.0');
  });

  it("is refused Rust's transaction() while it keeps a setting", async () => {
    const begin = async (volume = '') => {
      const requests = [{ type: 'batch', batch: { steps: [{ stmt: { sql: 'BEGIN DEFERRED' } }] } }];
      const headers = { 'x-libsql-client-version': 'libsql-remote-0.9.30' };
      const reply = await fetch(`${server.url}${volume}/v3/pipeline`, {
        method: 'POST',
        headers,
        body: JSON.stringify({ requests }),
      });
      return ((await reply.json()) as { results: { type: string }[] }).results[0]?.type;
    };
    const db = await open();
    await exec(db, OFF);
    expect([await begin(), await begin('/main~foreign_keys=off')]).toEqual(['error', 'ok']);
    await exec(db, ON);
    expect(await begin()).toBe('ok');
  });

  it.each(['0.10.1', 'libsql-php'])(
    'is refused a setting that transaction() would lose: %s',
    async (version) => {
      const headers = { 'x-libsql-client-version': `libsql-remote-${version}` };
      const post = async (path: string, body: object) =>
        (
          await fetch(`${server.url}/v3/${path}?tidemark-origin=${server.url}`, {
            method: 'POST',
            headers,
            body: JSON.stringify(body),
          })
        ).text();
      const batch = { steps: [{ stmt: { sql: OFF } }] };
      for (const [path, body] of [
        ['cursor', { batch }],
        ['pipeline', { requests: [{ type: 'batch', batch }] }],
      ] as const) {
        const { baton, base_url } = JSON.parse(
          await post('pipeline', { requests: [{ type: 'describe', sql: OFF }] }),
        );
        expect(base_url).not.toContain('foreign-keys');
        expect(await post(path, { baton, ...body })).toContain('~foreign_keys=off');
      }
    },
  );

  it.each([true, false])("keeps its setting from other clients, if the volume's is %s", async (isOn) => {
    enforce(isOn);
    const db = await open();
    await run(db, isOn ? OFF : ON);
    await run(await open(), DELETE);
    await run(db, 'DELETE FROM author');
    expect(await rowsOf()).toBe(isOn ? '0.0 2.0' : '0.0 1.0');
  });

  it('keeps what a script has set before it failed, also when its stream expires', async () => {
    const db = await open();
    await expect(exec(db, `${OFF}; DELETE FROM nowhere; ${ON}`)).rejects.toThrow('no such table');
    const statement = await db.make('prepare', DELETE);
    while (server.sessions.makeRoom());
    await statement.call('run');
    expect(await rowsOf()).toBe('2.0 3.0');
  });

  it('finishes the rebuild of a client that it has replaced', async () => {
    await run(await open(), OFF, COPY);
    await run(await open(), ON, 'BEGIN', ...SWAP, 'COMMIT');
    expect(await rowsOf()).toBe(UNTOUCHED);
  });

  it('gets no address that could expose its token', async () => {
    const secured = await startTestServer({
      engine: server.engine,
      token: 'secret',
      advertiseUrl: 'http://node.test:1',
    });
    onTestFinished(() => secured.close());
    const body = JSON.stringify({ requests: [{ type: 'describe', sql: OFF }, { type: 'close' }] });
    const isGiven = async (host: string, more = {}, url = secured.url): Promise<boolean> => {
      const headers = {
        authorization: 'Bearer secret',
        'x-libsql-client-version': 'libsql-remote-0.9.30',
        host,
        'content-length': body.length,
        ...more,
      };
      const sent = request(`${url}/v3/pipeline`, { method: 'POST', headers });
      sent.removeHeader('connection');
      const reply = await new Promise((resolve) =>
        sent.end(body).on('response', (response) => resolve(json(response))),
      );
      return (reply as { base_url: string | null }).base_url?.startsWith(`http://${host}?`) ?? false;
    };
    const { host, port } = new URL(secured.url);
    const hosts = [host, 'node.test:1', `balancer.test:${port}`, '127.0.0.1', '127.0.0.1:1'];
    expect(await Promise.all(hosts.map((one) => isGiven(one)))).toEqual([true, true, false, false, false]);
    const forwarded = { 'x-forwarded-proto': 'http' };
    expect(await isGiven('127.0.0.1:1', forwarded)).toBe(false);
    for (const one of ['127.0.0.1:1', '127.0.0.1', new URL(server.url).host])
      expect(await isGiven(one, forwarded, server.url)).toBe(one === '127.0.0.1:1');
  });
});

describe.each(['http', 'ws', 'in-process'])('a client with a connection for each call: %s', (kind) => {
  const open = (volume = 'main'): Client => {
    const unused = () => Promise.reject(new Error('unused'));
    const node = Promise.resolve({
      sessions: server.sessions,
      resolveVolume: async (name: string) => ({
        name,
        connect: () => server.engine.connect({ readonly: false }),
      }),
      computeNode: unused,
      createVolume: unused,
      close: unused,
    });
    const settings = { volume, intMode: 'number', concurrency: 4, level: 'strong' } as const;
    const client =
      kind === 'in-process'
        ? new InProcessClient({ settings, features: [], node, reopen: null })
        : createClient({ url: `${server.url.replace('http', kind)}/${volume}/` });
    onTestFinished(() => client.close());
    return client;
  };
  const run = async (client: Client, calls: readonly string[]): Promise<void> => {
    for (const sql of calls) await client.executeMultiple(sql);
  };
  const expectFileRows = async (calls: readonly string[], volume?: string): Promise<void> => {
    const file = createClient({ url: ':memory:' });
    const error = await run(file, [SCHEMA, ...calls]).catch(({ code }) => code);
    expect(await run(open(volume), calls).catch(({ code }) => code)).toBe(error);
    expect(await rowsOf()).toBe(await rowsOf(file));
    file.close();
  };
  const expectRefusal = async (calls: readonly string[]): Promise<void> => {
    await expect(run(open(), calls)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
    expect(await rowsOf()).toBe(UNTOUCHED);
  };
  const expectKeptOrRefused = kind === 'in-process' ? expectFileRows : expectRefusal;
  const TRIGGER = 'TRIGGER gone AFTER DELETE ON author BEGIN INSERT INTO book VALUES (2); END';

  it.each([
    [OFF, DELETE, ON, 'DELETE FROM author'],
    [OFF, COPY, ...SWAP],
  ])('keeps a lone OFF, or refuses it: %s; %s', (...calls) => expectKeptOrRefused(calls));

  const USES = [
    ['query_only', DELETE],
    ['case_sensitive_like', "DELETE FROM author WHERE name LIKE 'A'"],
    ['recursive_triggers', `CREATE ${TRIGGER}`, "REPLACE INTO author VALUES (1, 'c')"],
    ['ignore_check_constraints', 'CREATE TABLE copy (a CHECK (a))', 'INSERT INTO copy VALUES (0)'],
    [
      'legacy_alter_table',
      `CREATE ${TRIGGER}`,
      'ALTER TABLE book RENAME TO copy',
      'CREATE TABLE book (author)',
      DELETE,
    ],
    ['foreign_keys', DELETE],
  ];

  it.each(USES)("gets a file's rows with %s in its URL", async (name, ...calls) => {
    enforce(name !== 'foreign_keys');
    const file = createClient({ url: ':memory:' });
    onTestFinished(() => file.close());
    const error = await run(file, [SCHEMA, `PRAGMA ${name} = ON`, ...calls]).catch(({ code }) => code);
    const client = open(`main~${name}=on`);
    await client.execute(ROWS);
    expect(await run(client, calls).catch(({ code }) => code)).toBe(error);
    expect(await rowsOf()).toBe(await rowsOf(file));
  });

  it.each(USES)('keeps a lone %s, or refuses it', async (name, ...calls) => {
    enforce(name !== 'foreign_keys');
    const pragma = `PRAGMA ${name} = ON`;
    if (kind === 'in-process') await expectFileRows([pragma, ...calls]);
    else await expect(open().execute(pragma)).rejects.toThrow(`~${name}=on`);
    await open(`main~${name}=on`).execute(pragma);
  });

  const HIDING = 'CREATE TEMP TABLE Author AS SELECT * FROM main.author';

  it.each([
    'BEGIN',
    `SAVEPOINT s; ${DELETE}`,
    `${DELETE}; BEGIN; DELETE FROM book`,
    `${DELETE}; PRAGMA query_only = ON`,
    `PRAGMA case_sensitive_like = ON; ${DELETE}`,
    `${OFF}; SELECT 1`,
    `${OFF}; ${COPY}`,
    `${OFF}; BEGIN TRANSACTION; ${DELETE}; COMMIT`,
    `${DELETE}; EXPLAIN ${OFF}`,
    'PRAGMA reverse_unordered_selects = 1',
    'CREATE TABLE temp.scratch (a)',
    `${HIDING}; ${DELETE}`,
    'CREATE TEMP TABLE a AS SELECT 1; SELECT * FROM a; ALTER TABLE a RENAME TO book',
    `CREATE TEMP TABLE copy (a); SELECT * FROM copy; ${COPY}`,
    `CREATE TEMP ${TRIGGER}; ${DELETE}`,
    `${HIDING}; SAVEPOINT s; DROP TABLE author; ROLLBACK TO s; RELEASE s; DELETE FROM book`,
    `${DELETE}; INSERT INTO book VALUES (last_insert_rowid())`,
    'SELECT changes()',
    'SELECT total_changes()',
  ])('is refused a call that counts on another: %s', (script) => expectRefusal([script]));

  it.each([HIDING, 'PRAGMA reverse_unordered_selects = ON'])(
    'commits no transaction that leaves %s',
    async (sql) => {
      const client = open();
      for (const method of ['batch', 'migrate'] as const)
        await expect(client[method]([DELETE, sql])).rejects.toThrow('would end with this call');
      const transaction = await client.transaction('write');
      for (const statement of [DELETE, sql]) await transaction.execute(statement);
      await expect(transaction.commit()).rejects.toThrow('would end with this call');
      expect(await rowsOf()).toBe(UNTOUCHED);
    },
  );

  it('uses a temporary table and the counts throughout a transaction', async () => {
    const transaction = await open().transaction('write');
    await transaction.executeMultiple('INSERT INTO author (id) VALUES (7)');
    for (const sql of ['INSERT INTO book VALUES (last_insert_rowid())', HIDING, DELETE, 'DROP TABLE author'])
      await transaction.execute(sql);
    await transaction.commit();
    expect(await rowsOf()).toBe('10.0 10.0');
  });

  it('keeps or refuses a lone OFF before the schema exists', async () => {
    const calls = [EMPTY, OFF, SCHEMA, DELETE];
    if (kind === 'in-process') await expectFileRows(calls);
    else await expect(run(open(), calls)).rejects.toThrow('~foreign_keys=off');
  });

  it('loads a dump into an empty volume, and no start-up script', async () => {
    await run(open(), [EMPTY]);
    for (const script of [`${OFF}; ${SCHEMA}`, `${OFF}; BEGIN; ${COPY}; COMMIT`])
      await expect(run(open(), [script])).rejects.toThrow('~foreign_keys=off');
    await run(open(), [DUMP, DELETE]);
    expect(await rowsOf()).toBe('2.0 2.0');
  });

  it('leaves foreign keys off after a migration on a volume that does not enforce them', async () => {
    enforce(false);
    const client = open();
    await client.migrate([]);
    await run(client, [DELETE, OFF, COPY, ...SWAP]);
    expect(await rowsOf()).toBe('2.0 3.0');
  });

  it('rebuilds with the setting in its URL, whatever other clients send', async () => {
    const client = open('main~foreign_keys=off');
    await client.migrate([]);
    for (const sql of [OFF, COPY, ...SWAP]) {
      await client.execute(sql);
      await open().execute(ON);
    }
    if (kind !== 'in-process') await client.execute(ON);
    const transaction = await client.transaction('write');
    await transaction.execute(DELETE);
    await transaction.commit();
    await open().execute('DELETE FROM author');
    expect(await rowsOf()).toBe('0.0 1.0');
  });

  it('loses no rows if it ignores the refusal', async () => {
    const client = open();
    const turnOff = () => client.execute(OFF).catch(() => undefined);
    for (const sql of [COPY, ...SWAP]) await turnOff().then(() => Promise.allSettled([client.execute(sql)]));
    expect(await rowsOf()).toBe(UNTOUCHED);
  });

  it('changes auto_vacuum with a VACUUM in the next call', async () => {
    for (const mode of [1, 0]) {
      await run(open(), [`PRAGMA auto_vacuum = ${mode}`, 'VACUUM']);
      expect((await observer.execute('PRAGMA auto_vacuum')).rows[0]?.[0]).toBe(mode);
    }
  });

  it.each([
    [ON, 'PRAGMA journal_mode = WAL', 'PRAGMA cache_size = 100', 'PRAGMA query_only = OFF', DELETE],
    [[OFF, COPY, ...SWAP, ON].join(';'), DELETE],
    [COPY, [ON, ...SWAP].join(';')],
    [`BEGIN; DROP TABLE author; DROP TABLE book; ${SCHEMA}; COMMIT`, DELETE],
    [`SAVEPOINT a; ${`SAVEPOINT b; ${DELETE}; RELEASE b;`.repeat(20)} RELEASE a`, ROWS],
    [`SAVEPOINT a; ${HIDING}; ROLLBACK TO a; RELEASE a`, DELETE],
    [`${HIDING}; CREATE TEMP ${TRIGGER}; ${DELETE}; DROP TABLE author`, DELETE],
    [`BEGIN; ${OFF}; COMMIT`, DELETE],
    [`${HIDING}; ${DELETE}; DROP TABLE author`, DELETE],
    [`BEGIN; ${HIDING}; ROLLBACK`, DELETE],
    ['CREATE TEMP TABLE ids AS SELECT 1; DELETE FROM author WHERE id IN ids', DELETE],
    ["PRAGMA case_sensitive_like = ON; DELETE FROM author WHERE name LIKE 'A'", ROWS],
    ['INSERT OR IGNORE INTO author (id) VALUES (7); INSERT INTO book VALUES (last_insert_rowid())', ROWS],
  ])("gets a file's rows: %s; %s", (...calls) => expectFileRows(calls));

  it('keeps or refuses a lone setting in a batch', async () => {
    const client = open();
    await client.batch([ON, 'PRAGMA query_only = OFF']);
    const deleting = client.batch(['PRAGMA query_only = ON']).then(() => client.execute(DELETE));
    await expect(deleting).rejects.toThrow(kind === 'in-process' ? 'SQLITE_READONLY' : '~query_only=on');
  });

  it("keeps a client's settings from another", async () => {
    const client = open();
    await Promise.allSettled([OFF, 'PRAGMA query_only = ON'].map((sql) => client.execute(sql)));
    await expectFileRows([DELETE]);
  });
});

it.each(['query_only = ON', 'foreign_keys = OFF'])(
  'lets a stream that goes on begin with %s',
  async (setting) => {
    const socket = openWs(server.url.replace('http', 'ws'));
    onTestFinished(() => socket.close());
    await socket.getVersion();
    const stream = socket.openStream();
    await stream.run(`PRAGMA ${setting}`);
    await stream.run(DELETE).catch(() => undefined);
    expect(await rowsOf()).toBe(setting.startsWith('query') ? UNTOUCHED : '2.0 3.0');
  },
);

it('rehearses nothing but the first statement of a step', async () => {
  const file = join(mkdtempSync(join(tmpdir(), 'tidemark-')), 'attached.db');
  onTestFinished(() => rmSync(dirname(file), { recursive: true }));
  const attach = `ATTACH '${file}' AS other; CREATE TABLE other.t (a)`;
  for (const first of ['COMMIT', 'PRAGMA query_only = OFF'])
    await expect(observer.execute(`${first}; ${attach}; PRAGMA user_version`)).rejects.toThrow();
  expect(existsSync(file)).toBe(false);
});

it('refuses every request of a pipeline that would lose its state', async () => {
  const requests = [DELETE, 'BEGIN'].map((sql) => ({ type: 'execute', stmt: { sql } }));
  const { body } = await postJson(`${server.url}/main/v2/pipeline`, {
    requests: [...requests, { type: 'close' }],
  });
  expect(body.results).toMatchObject([{ type: 'error' }, { type: 'error' }, { type: 'ok' }]);
  expect(await rowsOf()).toBe(UNTOUCHED);
});

describe("Go's client, whose pool closes the stream between two calls", () => {
  /** Sends that client's headers in their order, and follows `base_url` as it does. */
  const goClient = (base: string) => async (sql: string) => {
    const url = new URL(base);
    url.pathname = `${url.pathname.replace(/\/$/, '')}/v2/pipeline`;
    const body = JSON.stringify({ requests: [{ type: 'execute', stmt: { sql } }] });
    const headers = {
      Host: url.host,
      'User-Agent': 'Go-http-client/1.1',
      'Content-Length': body.length,
      'X-Libsql-Client-Version': 'libsql-remote-go-unknown',
      'Accept-Encoding': 'gzip',
    };
    const sent = request(url, { method: 'POST', headers });
    sent.removeHeader('connection');
    const reply = (await new Promise<unknown>((resolve) =>
      sent.end(body).on('response', (response) => resolve(json(response))),
    )) as { base_url: string | null; results: { error?: { message: string } }[] };
    base = reply.base_url ?? base;
    if (reply.results[0]?.error) throw new Error(reply.results[0].error.message);
  };

  it('keeps its settings', async () => {
    const go = goClient(`${server.url}/main/`);
    for (const sql of [
      OFF,
      'PRAGMA case_sensitive_like = ON',
      "DELETE FROM author WHERE name LIKE 'B'",
      DELETE,
    ])
      await go(sql);
    expect(await rowsOf()).toBe('2.0 3.0');
    for (const sql of [ON, 'PRAGMA case_sensitive_like = 0', "DELETE FROM author WHERE name LIKE 'B'"])
      await go(sql);
    expect(await rowsOf()).toBe('0.0 1.0');
    await expect(go('CREATE TEMP TABLE book (a)')).rejects.toThrow("the real 'book'");
  });

  it('is refused a setting behind a proxy', async () => {
    const go = goClient(`${proxy.url}/main/`);
    await expect(go(OFF)).rejects.toThrow('~foreign_keys=off');
    for (const sql of [ON, 'CREATE TEMP TABLE scratch (a)', 'BEGIN']) await go(sql);
  });
});

it.each([
  ['', { statements: [DELETE] }],
  ['v1/execute', { stmt: { sql: DELETE } }],
  ['v3/cursor', { batch: { steps: [{ stmt: { sql: DELETE } }] } }],
])("applies the URL's settings to POST /%s", async (path, body) => {
  const url = `${server.url}/main%7Eforeign_keys%3D0~read/${path}`;
  await (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).text();
  expect(await rowsOf()).toBe('2.0 3.0');
});

it.each(['foreign_keys', 'foreign_keys=of', 'foreign_key=off', 'query_only=on~query_only=off', '=on'])(
  'refuses ~%s in a URL',
  async (part) => {
    const reply = await fetch(`${server.url}/main~${part}/`, { method: 'POST', body: '{"statements":[]}' });
    expect(await reply.json()).toMatchObject({ code: 'BAD_NAME' });
  },
);

it('gives the shell the settings of its URL', async () => {
  const client = await HranaSqlClient.open(parseTarget(`${server.url}/main~foreign_keys=off`, null));
  await client.run([{ sql: DELETE }], () => undefined);
  client.close();
  expect(await rowsOf()).toBe('2.0 3.0');
});

it("gives the shell's next connection the settings of the one that it has lost", async () => {
  const client = await HranaSqlClient.open(parseTarget(server.url, null), { keepsSettings: true });
  for (const batch of [[OFF, 'BEGIN', ON, 'COMMIT', 'SELECT * FROM nowhere', ON], [DELETE]]) {
    await client.run(
      batch.map((sql) => ({ sql })),
      () => undefined,
    );
    client.close();
  }
  expect(await rowsOf()).toBe('2.0 3.0');
});
