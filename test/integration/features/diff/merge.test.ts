/**
 * Merges clones into their sources with real processes. A merge is three-way, uses changesets, and runs in
 * one transaction.
 */
import { type Client, createClient } from '@libsql/client';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RealCluster } from '../../../support/processes/real-cluster.ts';

const NUMBERS = 'with recursive n(value) as (select 1 union all select value + 1 from n where value < 1000)';

let cluster: RealCluster;
let main: Client;

beforeAll(async () => {
  cluster = await RealCluster.start({ separate: [], pgPages: 16 });
  main = client('main');
  await main.batch([
    'create table city (id integer primary key, name text not null, notes text)',
    `${NUMBERS} insert into city select value, 'city ' || value, printf('%.*c', value % 400, 'x') from n`,
  ]);
});

afterAll(() => cluster.destroy());

function client(path: string): Client {
  return createClient({ url: `${cluster.url()}/${path}/` });
}

async function merge(body: object, route = 'merge'): Promise<Record<string, unknown>> {
  const response = await fetch(`${cluster.url()}/-/${route}`, { method: 'POST', body: JSON.stringify(body) });
  return (await response.json()) as Record<string, unknown>;
}

/** The newest LSN of the volume that a client has seen. */
async function lsnOf(volume: string): Promise<number> {
  const body = JSON.stringify({
    requests: [{ type: 'execute', stmt: { sql: 'select count(*) from city' } }],
  });
  const response = await fetch(`${cluster.url()}/${volume}/v2/pipeline`, { method: 'POST', body });
  await response.text();
  return Number(response.headers.get('tidemark-lsn'));
}

interface Reported {
  readonly kind: string;
  readonly key: unknown;
}

/** Returns only the row differences. */
async function differing(from: string, to: string): Promise<readonly Reported[]> {
  const body = JSON.stringify({ from, to, table: 'city' });
  const response = await fetch(`${cluster.url()}/-/diff`, { method: 'POST', body });
  const lines = (await response.text()).trim().split('\n');
  const reported = lines.map((line) => JSON.parse(line) as Reported);
  return reported.filter(({ kind }) => kind === 'insert' || kind === 'update' || kind === 'delete');
}

async function rowsOf(from: Client, sql: string): Promise<unknown[][]> {
  const { rows, columns } = await from.execute(sql);
  return rows.map((row) => columns.map((name) => row[name]));
}

describe('a clone merged into its source', () => {
  it('applies its changes, including non-overlapping changes to one row', async () => {
    await main.execute('create clone dev from main');
    const dev = client('dev');
    await dev.batch([
      "update city set name = 'in dev' where id = 400",
      'delete from city where id = 401',
      "insert into city values (6000, 'from dev', null)",
    ]);
    await dev.batch(['create table note (text)', "insert into note values ('made in dev')"]);
    await main.batch([
      "update city set notes = 'in main' where id = 400",
      "update city set name = 'main' where id = 402",
    ]);
    expect(await merge({ from: 'dev', into: 'main' })).toMatchObject({ code: 'MERGE_CONFLICT' });
    const dry = await merge({ from: 'dev', into: 'main', dryRun: true, asIs: true });
    expect(dry).toMatchObject({ applied: false, conflictCount: 0, unsettled: 0 });
    expect(await rowsOf(main, 'select id from city where id in (401, 6000)')).toEqual([[401]]);
    const merged = await merge({ from: 'dev', into: 'main', asIs: true });
    expect(merged).toMatchObject({
      applied: true,
      tables: [
        { table: 'city', inserts: 1, updates: 1, deletes: 1 },
        { table: 'note', inserts: 1, updates: 0, deletes: 0 },
      ],
      schema: [{ kind: 'created', type: 'table', name: 'note' }],
    });
    expect(
      await rowsOf(main, 'select id, name, notes from city where id in (400, 401, 402, 6000)'),
    ).toMatchObject([
      [400, 'in dev', 'in main'],
      [402, 'main', 'xx'],
      [6000, 'from dev', null],
    ]);
    expect(await rowsOf(main, 'select text from note')).toEqual([['made in dev']]);
    expect(await merge({ from: 'dev', into: 'main' })).toMatchObject({ applied: true, conflictCount: 0 });
    dev.close();
  });

  it('reports conflicts, and with a policy commits indexes and numbers too, without firing triggers', async () => {
    await main.batch([
      'create table job (id integer primary key autoincrement, city references city)',
      'create virtual table doc using fts5(body)',
      "create trigger noted after insert on job begin insert into doc values ('job ' || new.id); end",
    ]);
    await main.execute('create clone work from main');
    const work = client('work');
    await work.batch([
      "update city set name = 'work' where id = 500",
      'insert into job values (5, 500), (9, 500)',
      'delete from job where id = 9',
    ]);
    await work.execute('pragma user_version = 2');
    work.close();
    await main.execute("update city set name = 'main' where id = 500");
    expect(await merge({ from: 'work', into: 'main', asIs: true })).toMatchObject({
      ...{ applied: false, unsettled: 1, lsn: null },
      conflicts: [{ kind: 'changed', table: 'city', key: [500] }],
    });
    expect(await rowsOf(main, 'select id from job')).toEqual([]);
    expect(await merge({ from: 'work', into: 'main', policy: 'theirs', asIs: true })).toMatchObject({
      applied: true,
      numbers: [
        { name: 'user_version', before: 0, after: 2 },
        { name: 'autoincrement', table: 'job', after: 9 },
      ],
    });
    expect(await rowsOf(main, 'select name from city where id = 500')).toEqual([['work']]);
    expect(await rowsOf(main, "select body from doc('job')")).toEqual([['job 5'], ['job 9']]);
    expect(await rowsOf(main, 'pragma user_version')).toEqual([[2]]);
    expect(await rowsOf(main, 'insert into job default values returning id')).toEqual([[10]]);
  });

  it('refuses what cannot be merged, with an explanation', async () => {
    const codeOf = async (body: object) => (await merge(body)).code;
    expect(await codeOf({ from: 'dev', into: 'main@-1s' })).toBe('BAD_REQUEST');
    expect(await codeOf({ from: 'dev', into: 'main', policy: 'mine' })).toBe('BAD_REQUEST');
    expect(await codeOf({ from: 'nosuch', into: 'main' })).toBe('VOLUME_NOT_FOUND');
    const dev = client('dev');
    await dev.execute('alter table note add column more text');
    dev.close();
    await main.execute('alter table note add column more integer');
    expect(await codeOf({ from: 'dev', into: 'main' })).toBe('MERGE_CONFLICT');
  });

  it('works between clones whose parent is gone, and reports their differences', async () => {
    await main.execute('create clone parent from main');
    const parent = client('parent');
    await parent.execute('create clone left from parent');
    await parent.execute('create clone right from parent');
    const [left, right] = [client('left'), client('right')];
    await left.execute("update city set name = 'left' where id = 600");
    await right.execute("update city set name = 'right' where id in (601, 602)");
    parent.close();
    await main.execute('drop volume parent');
    const reported = await differing('left', 'right');
    expect(reported.map(({ kind, key }) => [kind, key])).toEqual([
      ['update', [600]],
      ['update', [601]],
      ['update', [602]],
    ]);
    expect(await merge({ from: 'left', into: 'right' })).toMatchObject({ applied: true, conflictCount: 0 });
    expect((await differing('left', 'right')).map(({ key }) => key)).toEqual([[601], [602]]);
    left.close();
    right.close();
  });

  it('uses the current state after a backtrack, and what was rewound', async () => {
    await main.execute('create clone again from main');
    const again = client('again');
    await again.execute("update city set name = 'first' where id = 700");
    const kept = await lsnOf('again');
    await again.execute("update city set name = 'rewound' where id = 702");
    const rewound = await lsnOf('again');
    await again.execute(`backtrack again to 'lsn:${kept}'`);
    await again.execute("update city set name = 'second' where id = 701");
    const keys = async (from: string, to: string) => (await differing(from, to)).map(({ key }) => key);
    expect(await keys('main', 'again')).toEqual([[700], [701]]);
    expect(await keys(`again@lsn:${rewound}`, 'again')).toEqual([[701], [702]]);
    expect(await keys(`again@lsn:${rewound}`, `again@lsn:${kept}`)).toEqual([[702]]);
    expect(await merge({ from: `again@lsn:${rewound}`, into: 'again' })).toMatchObject({
      applied: true,
      tables: [{ table: 'city', inserts: 0, updates: 1, deletes: 0 }],
    });
    expect(await keys('main', 'again')).toEqual([[700], [701], [702]]);
    again.close();
  });
});

describe('a merge that needs the history of the schema', () => {
  it('undoes a rename, with the values that were written since', async () => {
    await main.execute('create table pet (id integer primary key, kind text)');
    await main.execute('alter table pet rename kind to species');
    const renamed = await lsnOf('main');
    await main.execute("insert into pet values (1, 'cat')");
    expect(await merge({ volume: 'main', lsn: renamed }, 'undo')).toMatchObject({
      applied: true,
      migrations: ['column pet.species renamed to kind in the source'],
    });
    expect(await rowsOf(main, 'select kind from pet')).toEqual([['cat']]);
  });

  it("refuses a migration, and merges the clone's rows once the target has run it", async () => {
    await main.executeMultiple(`create table price (id integer primary key, amount); insert into price values (1, 4);
      create table schema_migrations (version text primary key)`);
    await main.execute('create clone cents from main');
    const migration = [
      'update price set amount = amount * 100',
      "insert into schema_migrations values ('1')",
    ];
    await client('cents').batch(migration);
    await client('cents').execute('insert into price values (3, 50)');
    await main.execute('insert into price values (2, 9)');
    expect(await merge({ from: 'cents', into: 'main' })).toMatchObject({
      code: 'MERGE_CONFLICT',
      nextStep: expect.stringContaining('tidemark migrate FOLDER main'),
    });
    await main.batch(migration);
    expect(await merge({ from: 'cents', into: 'main' })).toMatchObject({ applied: true });
    expect(await rowsOf(main, 'select amount from price')).toEqual([[400], [900], [50]]);
  });

  it('finds a row that VACUUM has renumbered', async () => {
    await main.executeMultiple(
      "create table task (title, done); insert into task (rowid, title) values (2, 'a'), (3, 'b')",
    );
    await main.execute('create clone tidy from main');
    await client('tidy').executeMultiple("vacuum; delete from task where title = 'b'");
    await main.execute("update task set done = 1 where title = 'a'");
    expect(await merge({ from: 'tidy', into: 'main' })).toMatchObject({ applied: true });
    expect(await rowsOf(main, 'select * from task')).toEqual([['a', 1]]);
  });
});
