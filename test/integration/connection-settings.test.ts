/** A setting lasts for its connection, or for the client if its URL has it. A rebuild that has lost its setting fails before any harm. */
import { request } from 'node:http';
import { json } from 'node:stream/consumers';
import { type Client, createClient } from '@libsql/client';
import { openWs } from '@libsql/hrana-client';
import { afterAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { InProcessClient } from '../../client/client.ts';
import { HranaSqlClient } from '../../client/remote/hrana-client.ts';
import { parseTarget } from '../../client/remote/target.ts';
import { statementsIn } from '../../compute-node/engine/sql/script.ts';
import { startBalancer } from '../support/network/balancer.ts';
import { startEngineServer } from '../support/clients/engine-server.ts';
import { startTestServer } from '../support/clients/hrana-server.ts';
import { type RemoteObject, startReplicaProcess } from '../support/clients/replica-process.ts';

const server = await startEngineServer();
const proxy = await startBalancer([server.url]);
const natives = startReplicaProcess();
const observer = createClient({ url: server.url });

const [OFF, ON] = ['PRAGMA foreign_keys = OFF', 'PRAGMA foreign_keys = ON'];
const EMPTY = ['book', 'author', 'copy'].map((table) => `DROP TABLE IF EXISTS ${table};`).join('');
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
const DUMP = `${OFF}; BEGIN TRANSACTION; ${EMPTY} ${SCHEMA}; COMMIT;`;
const UNTOUCHED = '3.0 3.0';

const rowsOf = async (client: Pick<Client, 'execute'> = observer) =>
  (await client.execute(ROWS)).rows[0]?.[0];
const enforce = (foreignKeys: boolean): void =>
  server.engine.applySettings({ foreignKeys, concurrentTransactions: false, maxBytes: null });

beforeEach(async () => {
  enforce(true);
  server.sessions.lostSettings.clear();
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
    'a rebuild in two scripts': (db) => exec(db, `${OFF}; ${COPY}`).then(() => exec(db, SWAP.join(';'))),
    'deletions with foreign keys off and on': (db) => run(db, OFF, DELETE, ON, 'DELETE FROM author'),
    'a savepoint outside a transaction': (db) => run(db, 'SAVEPOINT s', DELETE, 'ROLLBACK TO s', 'RELEASE s'),
    'a statement prepared before BEGIN, and COMMIT': preparedBefore('COMMIT'),
    'a statement prepared before BEGIN, and ROLLBACK': preparedBefore('ROLLBACK'),
  };

  it.each(Object.entries(PROGRAMS))(
    "gets an error behind a proxy, and otherwise a file's rows: %s",
    async (title, program) => {
      const proxied = await open(proxy.url);
      // A DELETE after a lost PRAGMA looks like another client's. Only a setting in the URL helps there.
      if (!title.startsWith('deletions')) await expect(program(proxied)).rejects.toThrow('BAD_REQUEST');
      expect(await rowsOf()).toBe(UNTOUCHED);
      if (title === 'a rebuild in a transaction') await run(proxied, 'ROLLBACK');
      await run(proxied, ON);
      await observer.executeMultiple(EMPTY + SCHEMA);
      const file = await open(':memory:');
      await exec(file, SCHEMA);
      for (const db of [file, await open()]) await program(db);
      const [row] = await (await file.make('prepare', ROWS)).call('all');
      expect([await rowsOf()]).toEqual(Object.values(row));
    },
  );

  it('adds a column behind a proxy, and can drop a parent afterwards', async () => {
    await run(await open(proxy.url), OFF, 'ALTER TABLE author ADD born', ON, COPY, 'DROP TABLE author');
    expect((await observer.execute('SELECT * FROM book')).rows).toEqual([]);
  });

  it('cannot rebuild behind a proxy after a replacement of the client', async () => {
    await run(await open(proxy.url), ON, OFF);
    await expect(run(await open(proxy.url), ON, COPY, ...SWAP)).rejects.toThrow("rows of 'book'");
  });

  it('cannot rebuild behind a proxy at another compute node', async () => {
    const other = await startTestServer({ engine: server.engine });
    const otherProxy = await startBalancer([other.url]);
    onTestFinished(() => otherProxy.close().then(() => other.close()));
    await run(await open(proxy.url), ON, OFF);
    await expect(run(await open(otherProxy.url), COPY, ...SWAP)).rejects.toThrow("rows of 'book'");
    await run(await open(proxy.url), ON);
    await run(await open(otherProxy.url), 'DROP TABLE author');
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

  it('rebuilds behind a proxy with pragma() and one transaction', async () => {
    const db = await open(proxy.url);
    await db.call('pragma', 'foreign_keys = OFF');
    await run(db, 'BEGIN', COPY, ...SWAP, 'COMMIT', ON);
    expect(await rowsOf()).toBe(UNTOUCHED);
  });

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

  it('cannot finish the rebuild of a client that it has replaced, until that one has ended it', async () => {
    const [first, second] = [await open(), await open()];
    await run(first, OFF, COPY);
    await expect(run(second, ON, ...SWAP)).rejects.toThrow("rows of 'book'");
    expect(await rowsOf()).toBe(UNTOUCHED);
    await run(first, ON);
    await run(second, 'DROP TABLE author');
  });

  it('drops a table after another client has loaded a dump', async () => {
    await exec(await open(), DUMP);
    await run(await open(), COPY, ...SWAP);
    expect(await rowsOf()).toBe('3.0 0.0');
  });

  it('gets no address that could expose its token', async () => {
    const secured = await startTestServer({
      engine: server.engine,
      token: 'secret',
      advertiseUrl: 'http://node.test:1',
    });
    onTestFinished(() => secured.close());
    const body = JSON.stringify({ requests: [{ type: 'sequence', sql: OFF }, { type: 'close' }] });
    const isGiven = async (host: string): Promise<boolean> => {
      const headers = {
        authorization: 'Bearer secret',
        'x-libsql-client-version': 'libsql-remote-0.9.30',
        host,
        'content-length': body.length,
      };
      const sent = request(`${secured.url}/v3/pipeline`, { method: 'POST', headers });
      sent.removeHeader('connection');
      const reply = await new Promise((resolve) =>
        sent.end(body).on('response', (response) => resolve(json(response))),
      );
      return (reply as { base_url: string | null }).base_url?.startsWith(`http://${host}?`) ?? false;
    };
    const { host, port } = new URL(secured.url);
    const hosts = [host, 'node.test:1', `balancer.test:${port}`, '127.0.0.1', '127.0.0.1:1'];
    expect(await Promise.all(hosts.map(isGiven))).toEqual([true, true, false, false, false]);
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
      changes: { open: unused },
      createVolume: unused,
      close: unused,
    });
    const settings = { volume, intMode: 'number', concurrency: 4, level: 'strong' } as const;
    const client =
      kind === 'in-process'
        ? new InProcessClient({ settings, node, reopen: null })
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
    [EMPTY, OFF, SCHEMA, COPY, ...SWAP],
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

  it.each(USES)('keeps a lone %s, or accepts it with one warning', async (name, ...calls) => {
    enforce(name !== 'foreign_keys');
    const pragma = `PRAGMA ${name} = ON`;
    const volume = `lone-${kind}`;
    if (kind === 'in-process') await expectFileRows([pragma, ...calls], volume);
    else await run(open(volume), [`CREATE ${TRIGGER}`, pragma, pragma, ROWS]);
    const warnings = server.logged.filter((line) => line.includes(`${volume}~${name}=on`));
    expect(warnings).toHaveLength(kind === 'in-process' ? 0 : 1);
  });

  it('gets a warning only for a setting that no statement has used', async () => {
    const client = open(`used-${kind}~query_only=off`);
    await client.migrate([]);
    await run(client, [
      ON,
      `PRAGMA query_only = ON; ${ROWS}`,
      `PRAGMA recursive_triggers = ON; ${COPY}`,
      ROWS,
    ]);
    expect(server.logged.filter((line) => line.includes(`used-${kind}`))).toEqual([
      expect.stringContaining('PRAGMA recursive_triggers = ON had no effect'),
    ]);
  });

  it('leaves foreign keys off after a migration on a volume that does not enforce them', async () => {
    enforce(false);
    const client = open();
    await client.migrate([]);
    await run(client, [DELETE, OFF, COPY, ...SWAP, ON]);
    expect(await rowsOf()).toBe('2.0 3.0');
  });

  it('rebuilds with the setting in its URL, whatever other clients send', async () => {
    const client = open('main~foreign_keys=off');
    await client.migrate([]);
    for (const sql of [OFF, COPY, ...SWAP]) {
      await client.execute(sql);
      await open().execute(ON);
    }
    const transaction = await client.transaction('write');
    await transaction.execute(DELETE);
    await transaction.commit();
    await open().execute('DELETE FROM author');
    expect(await rowsOf()).toBe('0.0 1.0');
  });

  it('loses no rows if it ignores the refusal, and can still drop all tables', async () => {
    const client = open();
    const turnOff = () => client.execute(OFF).catch(() => undefined);
    for (let round = 0; round < 2; round += 1) {
      await turnOff();
      await run(client, ['DROP TABLE author', 'DROP TABLE book', SCHEMA]);
    }
    const rebuild = async (): Promise<void> => {
      for (const sql of [COPY, ...SWAP]) await turnOff().then(() => client.execute(sql));
    };
    await (kind === 'in-process' ? rebuild() : expect(rebuild()).rejects.toThrow('~foreign_keys=off'));
    expect(await rowsOf()).toBe(UNTOUCHED);
  });

  it.each([
    [`${OFF}; ${COPY}`, ...SWAP],
    [`${OFF}; SELECT 1`, [COPY, ...SWAP].join(';')],
    [
      `${OFF}; SELECT 1`,
      'ALTER TABLE author RENAME TO copy; CREATE TABLE author (id); DROP TABLE IF EXISTS main."Copy"',
    ],
  ])('refuses what would do harm without an earlier call: %s; %s', (...calls) => expectRefusal(calls));

  it.each([
    [DUMP, COPY, 'DROP TABLE author'],
    [`${OFF}; SELECT 1`, 'DROP TABLE author'],
    ['PRAGMA legacy_alter_table = ON; SELECT 1', 'ALTER TABLE author RENAME TO copy'],
    [`CREATE TEMP ${TRIGGER}`, 'CREATE TEMP TABLE IF NOT EXISTS Author (id)'],
    [
      `${OFF}; CREATE TABLE copy (id PRIMARY KEY, up REFERENCES copy ON DELETE CASCADE); INSERT INTO copy VALUES (1, 1)`,
      'DROP TABLE copy',
    ],
  ])('runs what is no rebuild: %s; %s', (...calls) => expect(run(open(), calls)).resolves.toBeUndefined());

  it('changes auto_vacuum with a VACUUM in the next call', async () => {
    for (const mode of [1, 0]) {
      await run(open(), [`PRAGMA auto_vacuum = ${mode}`, 'VACUUM']);
      expect((await observer.execute('PRAGMA auto_vacuum')).rows[0]?.[0]).toBe(mode);
    }
  });

  it.each([
    [ON, 'PRAGMA journal_mode = WAL', 'PRAGMA recursive_triggers = ON', 'PRAGMA query_only = OFF', DELETE],
    [COPY, ...SWAP],
    [`${OFF}; ${COPY}`, [OFF, ...SWAP].join(';')],
    [`${OFF}; ${COPY}`, [ON, ...SWAP].join(';')],
    [`${OFF}; ${COPY}; ${ON}`, ...SWAP],
    [DUMP, ON, COPY, ...SWAP],
    [`${OFF}; DELETE FROM book`, COPY, ...SWAP],
    [`${OFF}; SELECT 1`, `DROP TABLE author; DROP TABLE book; ${SCHEMA}`],
    [`BEGIN; ${OFF}; COMMIT`, DELETE],
    ['CREATE TEMP TABLE scratch (a)', DELETE],
  ])("gets a file's rows: %s; %s", (...calls) => expectFileRows(calls));

  it('keeps or accepts a lone setting in a batch', async () => {
    const client = open();
    await client.batch([ON, 'PRAGMA query_only = OFF']);
    const deleting = client.batch(['PRAGMA query_only = ON']).then(() => client.execute(DELETE));
    await (kind === 'in-process' ? expect(deleting).rejects.toThrow('SQLITE_READONLY') : deleting);
  });

  it("keeps a client's settings from another", async () => {
    const client = open();
    await Promise.allSettled([OFF, 'PRAGMA query_only = ON'].map((sql) => client.execute(sql)));
    await expectFileRows([DELETE]);
  });
});

it('allows a DROP TABLE after a connection of several requests has ended with foreign keys off', async () => {
  const streams = server.sessions.count;
  const socket = openWs(server.url.replace('http', 'ws'));
  await socket.getVersion();
  const stream = socket.openStream();
  await stream.run('SELECT 1');
  await stream.sequence(`${OFF}; ${COPY}`);
  socket.close();
  await expect.poll(() => server.sessions.count).toBeLessThanOrEqual(streams);
  await observer.execute('DROP TABLE author');
  expect((await observer.execute('SELECT * FROM book')).rows).toEqual([]);
});

it.each(['loads', 'drops'])('allows a DROP TABLE after a lost setting, if a command %s', async (part) => {
  const command = async (script: string): Promise<void> => {
    const streams = server.sessions.count;
    const client = await HranaSqlClient.open(parseTarget(server.url, null));
    await client.run([...statementsIn(script)], () => undefined);
    client.close();
    await expect.poll(() => server.sessions.count).toBeLessThanOrEqual(streams);
  };
  const application = (script: string) => observer.executeMultiple(script);
  await (part === 'loads' ? command : application)(`${OFF}; SELECT 1`);
  await (part === 'drops' ? command : application)([COPY, ...SWAP].join(';'));
  expect(await rowsOf()).toBe('3.0 0.0');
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
