/**
 * Tests diffs between points in time, and row restores, through real processes: the storage nodes' change
 * index, engines at fixed points, and the admin API.
 */
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PlainDatabase } from '../../../support/features/diff/diff-database.ts';
import { RealCluster } from '../../../support/processes/real-cluster.ts';
import { ChangesetApplier } from '../../../../compute-node/features/changesets/apply-changeset.ts';
import { MemoryFile } from '../../../../compute-node/engine/worker/vfs/memory-file.ts';

const NUMBERS = 'with recursive n(value) as (select 1 union all select value + 1 from n where value < 2000)';

let cluster: RealCluster;
let main: Client;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], pgPages: 16 });
  main = client('main');
  await main.batch([
    'create table city (id integer primary key, name text not null, notes text)',
    'create table tag (city integer, tag text, primary key (city, tag)) without rowid',
    `${NUMBERS} insert into city select value, 'city ' || value, printf('%.*c', value % 900, 'x') from n`,
    `${NUMBERS} insert into tag select value, 'tag ' || (value % 7) from n`,
  ]);
});

afterAll(() => cluster.destroy());

function client(path: string): Client {
  return createClient({ url: `${cluster.url()}/${path}/` });
}

async function post(path: string, body: object): Promise<Response> {
  return fetch(`${cluster.url()}/-/${path}`, { method: 'POST', body: JSON.stringify(body) });
}

/** The newest LSN of main that a client has seen. */
async function lsnNow(): Promise<number> {
  const response = await fetch(`${cluster.url()}/main/v2/pipeline`, {
    method: 'POST',
    body: JSON.stringify({ requests: [{ type: 'execute', stmt: { sql: 'select count(*) from city' } }] }),
  });
  await response.text();
  return Number(response.headers.get('tidemark-lsn'));
}

interface Line {
  readonly kind: string;
  readonly [name: string]: unknown;
}

async function diff(from: string, to: string, table?: string): Promise<readonly Line[]> {
  const response = await post('diff', { from, to, ...(table === undefined ? {} : { table }) });
  const text = await response.text();
  expect(response.status, text).toBe(200);
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line);
}

async function databaseAt(pointInTime: string): Promise<PlainDatabase> {
  const past = client(`main@${pointInTime}`);
  const database = await PlainDatabase.open();
  const { rows: schema } = await past.execute('select sql from sqlite_schema where sql is not null');
  for (const { sql } of schema) database.run(String(sql));
  for (const table of ['city', 'tag']) {
    const { rows, columns } = await past.execute(`select * from ${table}`);
    const places = columns.map((_, index) => `?${index + 1}`).join(', ');
    for (const row of rows)
      database.rows(
        `insert into ${table} values (${places})`,
        columns.map((name) => plain(row[name])),
      );
  }
  past.close();
  return database;
}

const plain = (value: unknown) => (typeof value === 'number' ? BigInt(value) : (value as string | null));

function contents(database: PlainDatabase): unknown {
  return [
    database.rows('select * from city order by id'),
    database.rows('select * from tag order by city, tag'),
  ];
}

describe('the diff of two points in time', () => {
  let before: number;

  beforeAll(async () => {
    before = await lsnNow();
    await main.batch([
      "update city set name = 'changed ' || id where id in (7, 1007)",
      'delete from city where id = 1500',
      "insert into city values (5000, 'new', printf('%.*c', 9000, 'y'))",
      "insert into tag values (7, 'another')",
      'create index city_name on city (name)',
    ]);
  });

  it('is reported row by row, with schema changes', async () => {
    const lines = await diff(`main@lsn:${before}`, 'main');
    const rows = lines.filter(({ kind }) => ['insert', 'update', 'delete'].includes(kind));
    expect(rows.map(({ kind, table, key }) => [kind, table, key])).toEqual(
      expect.arrayContaining([
        ['update', 'city', [7]],
        ['update', 'city', [1007]],
        ['delete', 'city', [1500]],
        ['insert', 'city', [5000]],
        ['insert', 'tag', [7, 'another']],
      ]),
    );
    expect(rows).toHaveLength(5);
    expect(lines[0]).toMatchObject({ kind: 'schema', change: 'created', type: 'index', name: 'city_name' });
    expect(lines.at(-1)).toMatchObject({ kind: 'end', comparedInFull: [] });
  });

  it('reads few pages, and is reversed when the sides are swapped', async () => {
    const lines = await diff('main', `main@lsn:${before}`, 'tag');
    expect(lines).toMatchObject([
      { kind: 'table', table: 'tag', keyColumns: ['city', 'tag'] },
      { kind: 'delete', key: [7, 'another'] },
      { kind: 'end' },
    ]);
    await main.execute("update city set notes = 'touched' where id = 3");
    const again = await diff(`main@lsn:${await lsnNow()}`, 'main');
    expect(again).toMatchObject([{ kind: 'end', changedPages: 0 }]);
  });

  it('is empty between a point in time and itself', async () => {
    expect(await diff(`main@lsn:${before}`, `main@lsn:${before}`)).toMatchObject([
      { kind: 'end', changedPages: 0 },
    ]);
  });

  it('comes as a changeset that SQLite applies', async () => {
    const request = { from: `main@lsn:${before}`, to: 'main', format: 'changeset' };
    expect(await (await post('diff', request)).json()).toMatchObject({ code: 'UNSUPPORTED' });
    await main.execute('drop index city_name');
    const response = await post('diff', request);
    expect(response.headers.get('tidemark-rows')).toBe('6');
    const changeset = new Uint8Array(await response.arrayBuffer());
    const database = await databaseAt(`lsn:${before}`);
    const { lib, db } = database;
    expect(new ChangesetApplier(lib).apply(db, new MemoryFile(changeset), 'abort')).toMatchObject({
      code: 0,
      conflicts: [],
    });
    const now = await databaseAt(`lsn:${await lsnNow()}`);
    expect(contents(database)).toEqual(contents(now));
  });

  it('is refused with an explanation for an invalid point in time', async () => {
    expect((await post('diff', { from: 'main@lsn:999999999', to: 'main' })).status).not.toBe(200);
    expect(await (await post('diff', { from: 'nosuch', to: 'main' })).json()).toMatchObject({
      code: 'VOLUME_NOT_FOUND',
    });
  });
});

describe('the diff of a migrated table', () => {
  const ROWS = "values (1, 'a1', 'b1'), (2, 'a2', 'b2'), (3, 'a3', 'b3')";
  /** The columns, the old clone's migration, the new clone's, and the names that `id` and `a` then have. */
  const RENAMES = {
    column: ['(id integer primary key, a, b)', '', 'alter table T rename a to "c ""d"', 'id', '"c ""d"'],
    capitals: ['(id integer primary key, a, b)', '', 'alter table T rename a to A', 'id', 'A'],
    keyless: ['(id, a, b)', '', 'alter table T rename a to c; vacuum', 'id', 'c'],
    rowid: ['(id integer primary key, a, b)', '', 'alter table T rename id to k', 'k', 'a'],
    clustered: ['(id primary key, a, b) without rowid', '', 'alter table T rename id to k', 'k', 'a'],
    swapped: [
      '(id integer primary key, a, b)',
      '',
      'alter table T rename a to x; alter table T rename b to a; alter table T rename x to b',
      'id',
      'b',
    ],
    diverged: [
      '(id primary key, a, b)',
      'alter table T rename b to y',
      'alter table T rename a to c',
      'id',
      'c',
    ],
  } as const;

  const changes = async (from: string, to: string, table: string) =>
    (await diff(from, to, table)).filter((line) => 'key' in line).map(({ before, after }) => [before, after]);

  beforeAll(async () => {
    await post('volumes', { name: 'shapes' });
    const cases = Object.entries(RENAMES).map(([name, parts]) => ({ table: `t_${name}`, parts }));
    const script = (sqlOf: (parts: (typeof cases)[number]['parts']) => string) =>
      cases.map(({ table, parts }) => sqlOf(parts).replaceAll(/\bT\b/g, table)).join(';');
    const [shapes, old, now] = [client('shapes'), client('old'), client('now')];
    await shapes.executeMultiple(`begin; ${script(([columns]) => `create table T ${columns}; insert into T ${ROWS}`)};
      create table mixed (id integer primary key, a, b); insert into mixed ${ROWS};
      create table reused (id integer primary key, a, b); insert into reused ${ROWS}; commit;
      create clone old; create clone now`);
    await old.executeMultiple(script(([, migration]) => migration));
    await now.executeMultiple(`${script(
      ([, , migration, id, a]) =>
        `${migration}; update T set ${a} = null where ${id} = 2; delete from T where ${id} = 3`,
    )};
      alter table reused rename b to c; alter table reused add b; update reused set b = 'new' where id = 1;
      begin; create table n (id integer primary key, b, a); insert into n select * from mixed;
      drop table mixed; alter table n rename to mixed; commit`);
    for (const one of [shapes, old, now]) one.close();
  });

  it.each(Object.keys(RENAMES))('follows a rename, in both directions: %s', async (name) => {
    const expected = [
      [
        [2, 'a2', 'b2'],
        [2, null, 'b2'],
      ],
      [[3, 'a3', 'b3'], null],
    ];
    const from = name === 'diverged' ? 'old' : 'shapes';
    expect(await changes(from, 'now', `t_${name}`)).toEqual(expected);
    expect(await changes('now', from, `t_${name}`)).toEqual(expected.map((pair) => pair.toReversed()));
  });

  it('tells a renamed column from a new one that has its name', async () => {
    expect(await changes('shapes', 'now', 'reused')).toEqual([
      [
        [1, 'a1', 'b1', null],
        [1, 'a1', 'b1', 'new'],
      ],
    ]);
  });

  it('shows the values that a rebuild has put into the wrong columns', async () => {
    expect(await changes('shapes', 'now', 'mixed')).toEqual(
      [1, 2, 3].map((id) => [
        [id, `b${id}`, `a${id}`],
        [id, `a${id}`, `b${id}`],
      ]),
    );
  });
});

describe('restored rows', () => {
  it('are there again, and the rest is as it was', async () => {
    const before = await lsnNow();
    await main.batch([
      'delete from city where id between 100 and 199',
      "update city set name = 'other' where id = 200",
    ]);
    const select = 'SELECT * FROM city WHERE id BETWEEN 100 AND 199';
    const dry = await (
      await post('restore-rows', { from: `main@lsn:${before}`, select, dryRun: true })
    ).json();
    expect(dry).toMatchObject({ applied: false, found: 100, inserted: 100, different: 0 });
    expect(
      (await main.execute('select count(*) as n from city where id between 100 and 199')).rows[0]?.n,
    ).toBe(0);
    const done = await (await post('restore-rows', { from: `main@lsn:${before}`, select })).json();
    expect(done).toMatchObject({ applied: true, inserted: 100, unchanged: 0 });
    const left = (await diff(`main@lsn:${before}`, 'main')).filter(
      ({ kind }) => kind === 'update' || kind === 'insert' || kind === 'delete',
    );
    expect(left).toMatchObject([{ kind: 'update', key: [200] }]);
  });

  it('overwrite only on request', async () => {
    const before = await lsnNow();
    await main.execute("update city set name = 'wrong' where id in (300, 301)");
    const options = {
      from: `main@lsn:${before}`,
      select: 'select * from city c where c.id < 303 and c.id >= 300;',
    };
    expect(await (await post('restore-rows', options)).json()).toMatchObject({
      applied: false,
      different: 2,
      unchanged: 1,
      differentKeys: [[300], [301]],
    });
    expect(await (await post('restore-rows', { ...options, overwrite: true })).json()).toMatchObject({
      applied: true,
      overwritten: 2,
    });
    expect(await diff(`main@lsn:${before}`, 'main')).toMatchObject([{ kind: 'end' }]);
  });

  it('come from one table, and from the past', async () => {
    const codeOf = async (body: object) =>
      ((await (await post('restore-rows', body)).json()) as { code: string }).code;
    const lsn = await lsnNow();
    expect(await codeOf({ from: 'main', select: 'select * from city' })).toBe('BAD_REQUEST');
    expect(await codeOf({ from: `main@lsn:${lsn}`, select: 'delete from city' })).toBe('BAD_REQUEST');
    expect(await codeOf({ from: `main@lsn:${lsn}`, select: 'select * from nothing' })).toBe('BAD_REQUEST');
    expect(await codeOf({ from: `main@lsn:${lsn}`, select: 'select * from city where nonsense' })).toBe(
      'BAD_REQUEST',
    );
  });
});
