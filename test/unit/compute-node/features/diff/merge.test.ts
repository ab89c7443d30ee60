/** Merges, diffs and restore-rows through real SQL threads, over volumes in memory. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { ConflictPolicy, Engine } from '../../../../../compute-node/engine/api.ts';
import { decodeExactText, encodeExactText } from '../../../../../compute-node/engine/exact-text.ts';
import { type Row, runQueries } from '../../../../../compute-node/engine/volume/queries.ts';
import { type DiffEvent, diff, type Projections } from '../../../../../compute-node/features/diff/diff.ts';
import type { Differences } from '../../../../../compute-node/features/diff/differences.ts';
import { type OpenSide, openEngineSide } from '../../../../../compute-node/features/diff/engine-side.ts';
import { diffEventToJson } from '../../../../../compute-node/features/diff/json.ts';
import type { readMergeHistory } from '../../../../../compute-node/features/diff/merge/history.ts';
import { merge } from '../../../../../compute-node/features/diff/merge/merge.ts';
import type { MergeOutcome } from '../../../../../compute-node/features/diff/merge/outcome.ts';
import { tableFollower } from '../../../../../compute-node/features/diff/migration/follow-table.ts';
import { restoreRows } from '../../../../../compute-node/features/diff/restore-rows.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';
import { openEngine } from '../../../../support/engine/open-engine.ts';

const NAMES = ['base', 'ours', 'theirs'] as const;
const ALL_PAGES = new Set(Array.from({ length: 60 }, (_, i) => i + 1));
type Name = (typeof NAMES)[number];
const volumes = new Map<string, { readonly log: MemoryVolume; readonly engine: Engine }>();

beforeAll(async () => {
  for (const name of NAMES) {
    const log = new MemoryVolume();
    volumes.set(name, {
      log,
      engine: await openEngine({ volume: log, workerUrl: engineWorkerUrl, limits: testLimits }),
    });
  }
});
afterAll(() => Promise.all([...volumes.values()].map(({ engine }) => engine.close())));
afterEach(async () => {
  for (const name of NAMES) {
    const tables = await rowsOf(name, "SELECT name FROM sqlite_schema WHERE type = 'table'");
    await run(name, `PRAGMA foreign_keys = OFF; ${tables.map(([table]) => `DROP TABLE ${table};`).join('')}`);
  }
});

async function run(name: Name, sql: string): Promise<void> {
  const connection = await volumes.get(name)!.engine.connect({ readonly: false });
  await connection.runScript(sql, { consistency: 'strong' }).finally(() => connection.close());
}

async function rowsOf(name: Name, sql: string): Promise<readonly Row[]> {
  const connection = await volumes.get(name)!.engine.connect({ readonly: true });
  return (await runQueries(connection, [{ sql, args: [] }]).finally(() => connection.close()))[0] ?? [];
}

async function branch(base: string, ours: string, theirs: string): Promise<void> {
  await Promise.all([
    run('base', base),
    run('ours', `${base}; ${ours}`),
    run('theirs', `${base}; ${theirs}`),
  ]);
}

function openSide({ name }: { name: string }): Promise<OpenSide> {
  const { log, engine } = volumes.get(name)!;
  return openEngineSide(log, engine);
}

/** With `maxKeys` 0, tables are compared in key order, not by the keys in their pages. */
async function* compare(
  left: { name: string },
  right: { name: string },
  maxKeys = 1_000,
  table: string | null = null,
  projections: Projections = new Map(),
): AsyncGenerator<DiffEvent> {
  const [a, b] = [await openSide(left), await openSide(right)];
  try {
    yield* diff({ sides: [a.side, b.side], changedPages: ALL_PAGES, table, maxKeys, projections });
  } finally {
    await Promise.all([a.close(), b.close()]);
  }
}

/** `ours@…` is the base. */
const differences = {
  context: {
    volumes: {
      get: async (name: string) => volumes.get(name),
      getFor: async (name: string) => volumes.get(name),
    },
  },
  resolve: async (text: string) => ({ name: text.includes('@') ? 'base' : text, point: { lsn: 0 } }),
  comparePoints: (
    _: unknown,
    left: { name: string },
    right: { name: string },
    table: string | null,
    projections?: Projections,
  ) => compare(left, right, 1_000, table, projections),
  openSide,
} as unknown as Differences;

const follow = tableFollower(differences, 'ours', { renames: [], drops: [] });

/** The volumes are built separately, so no commit leads from one to another. */
const readHistory: typeof readMergeHistory = async (_context, _lineage, { base }) => {
  const pagesOf = (point: { name: string }) => ({
    readPages: async (pages: readonly number[]) => {
      const { side, close } = await openSide(point);
      return side.readPages(pages).finally(close);
    },
  });
  return {
    base: base!,
    isUndo: false,
    mergedSince: [],
    commonPoint: async () => null,
    schemaSteps: async (_since, side) => ({
      steps: [{ before: pagesOf(base!), after: pagesOf(side), changedPages: async () => ALL_PAGES }],
      direction: 'none',
    }),
    migrationSteps: async () => ({ steps: [], isDirect: false }),
    recordIntention: async () => async (commit) => ({ lsn: await commit(), isRecorded: false }),
  };
};

function merged(policy: ConflictPolicy, renames: string[] = []): Promise<MergeOutcome> {
  return merge(
    differences,
    { from: 'theirs', into: 'ours', base: 'base', policy, dryRun: false, renames },
    readHistory,
  );
}

const reassignedIn = ({ conflicts }: MergeOutcome): unknown[] =>
  conflicts.filter(({ isReassigned }) => isReassigned).map(({ table, key, parent }) => [table, key, parent]);

describe('one key for different parents on the two sides', () => {
  const ORDERS = 'CREATE TABLE orders (id INTEGER PRIMARY KEY, customer)';
  const LINES = 'CREATE TABLE line (item PRIMARY KEY, order_id REFERENCES Orders ON DELETE CASCADE)';
  const order = (customer: string, ...items: string[]): string =>
    [
      `INSERT INTO orders VALUES (1, '${customer}')`,
      ...items.map((item) => `INSERT INTO line VALUES ('${item}', 1)`),
    ].join(';');

  it('is a conflict under every policy, and names the rows that would move', async () => {
    await branch(`${ORDERS}; ${LINES}`, order('Ana', 'lamp'), order('Bo', 'piano'));
    expect(await merged('abort')).toMatchObject({ applied: false });
    for (const [policy, item] of [
      ['ours', 'piano'],
      ['theirs', 'lamp'],
    ] as const) {
      const outcome = await merged(policy);
      expect(outcome).toMatchObject({ applied: false, unsettled: 1, conflictCount: 2 });
      expect(reassignedIn(outcome)).toEqual([['line', [item], 'orders']]);
    }
    expect(await rowsOf('ours', 'SELECT customer, item FROM orders, line')).toEqual([['Ana', 'lamp']]);
  });

  it('is settled by the policy when the discarded row has no children', async () => {
    await branch(`${ORDERS}; ${LINES}`, order('Ana'), order('Bo', 'piano'));
    expect(await merged('ours')).toMatchObject({ applied: false });
    expect(await merged('theirs')).toMatchObject({ applied: true });
    expect(await rowsOf('ours', 'SELECT customer, item FROM orders, line')).toEqual([['Bo', 'piano']]);
  });

  it.each(['ours', 'theirs'] as const)('does not stop a repeated merge with %s', async (policy) => {
    await branch(`${ORDERS}; ${LINES}`, '', order('Bo', 'piano'));
    expect(await merged('abort')).toMatchObject({ applied: true });
    await run(policy, "UPDATE orders SET customer = 'Bo Li'");
    expect(await merged(policy)).toMatchObject({ applied: true, conflictCount: 1 });
    expect(await rowsOf('ours', 'SELECT customer, item FROM orders, line')).toEqual([['Bo Li', 'piano']]);
  });

  it.each([
    {
      what: 'an existing row that was pointed at the new parent',
      base: `${ORDERS}; ${LINES}; INSERT INTO line VALUES ('lamp', NULL)`,
      ours: order('Ana'),
      theirs: `${order('Bo')}; UPDATE line SET order_id = 1`,
      moved: ['line', ['lamp'], 'orders'],
    },
    {
      what: 'a table that only the merged side has',
      base: ORDERS,
      ours: order('Ana'),
      theirs: `${LINES}; ${order('Bo', 'piano')}`,
      moved: ['line', ['piano'], 'orders'],
    },
    {
      what: 'a composite key, and a child without a primary key',
      base: 'CREATE TABLE p (a, b, v, PRIMARY KEY (b, a)) WITHOUT ROWID; CREATE TABLE c (x, y, FOREIGN KEY (x, y) REFERENCES p)',
      ours: "INSERT INTO p VALUES (1, 2, 'ours')",
      theirs: "INSERT INTO p VALUES (1, 2, 'theirs'); INSERT INTO c VALUES (2, 1)",
      moved: ['c', [1n], 'p'],
    },
    {
      what: 'a table that refers to itself',
      base: 'CREATE TABLE p (id INTEGER PRIMARY KEY, v, boss REFERENCES p)',
      ours: "INSERT INTO p VALUES (1, 'ours', NULL)",
      theirs: "INSERT INTO p VALUES (1, 'theirs', 1), (2, 'clerk', 1)",
      moved: ['p', [2n], 'p'],
    },
    {
      what: 'keys that differ in case only',
      base: 'CREATE TABLE p (id TEXT COLLATE NOCASE PRIMARY KEY, v); CREATE TABLE c (id REFERENCES p)',
      ours: "INSERT INTO p VALUES ('a', 'ours')",
      theirs: "INSERT INTO p VALUES ('A', 'theirs'); INSERT INTO c VALUES ('A')",
      moved: ['c', [1n], 'p'],
    },
    {
      what: 'a UNIQUE value that both inserted',
      base: 'CREATE TABLE p (id INTEGER PRIMARY KEY, code UNIQUE); CREATE TABLE c (code REFERENCES p (code))',
      ours: "INSERT INTO p VALUES (1, 'x')",
      theirs: "INSERT INTO p VALUES (2, 'x'); INSERT INTO c VALUES ('x')",
      moved: ['c', [1n], 'p'],
    },
    {
      what: 'a UNIQUE value that both set',
      base: 'CREATE TABLE p (id INTEGER PRIMARY KEY, code UNIQUE); CREATE TABLE c (code REFERENCES p (code)); INSERT INTO p (id) VALUES (1), (2)',
      ours: "UPDATE p SET code = 'x' WHERE id = 1",
      theirs: "UPDATE p SET code = 'x' WHERE id = 2; INSERT INTO c VALUES ('x')",
      moved: ['c', [1n], 'p'],
    },
  ])('is found for $what', async ({ base, ours, theirs, moved }) => {
    await branch(base, ours, theirs);
    const outcome = await merged('ours');
    expect([outcome.applied, reassignedIn(outcome)]).toEqual([false, [moved]]);
  });
});

describe('a migration through the engine', () => {
  const BASE = `CREATE TABLE p (id INTEGER PRIMARY KEY, name TEXT);
    CREATE TABLE c (id INTEGER PRIMARY KEY, p REFERENCES p ON DELETE CASCADE);
    INSERT INTO p VALUES (1, 'a'); INSERT INTO c VALUES (1, 1)`;
  const REBUILD = `PRAGMA foreign_keys = OFF; ALTER TABLE p RENAME name TO title; ALTER TABLE c ADD note;
    CREATE TABLE n (id INTEGER PRIMARY KEY, title TEXT NOT NULL);
    INSERT INTO n SELECT * FROM p; DROP TABLE p; ALTER TABLE n RENAME TO p`;

  it('rolls back if a row violates it, and commits once the row is repaired', async () => {
    await branch(BASE, 'INSERT INTO p VALUES (2, NULL)', REBUILD);
    expect(await merged('abort', ['p.name=title'])).toMatchObject({
      applied: false,
      conflicts: [{ table: 'p', key: [2n], reason: 'NOT NULL constraint failed: p.title' }],
    });
    await run('ours', "UPDATE p SET name = 'b' WHERE id = 2");
    expect(await merged('abort', ['p.name=title'])).toMatchObject({ applied: true, conflictCount: 0 });
    expect(await rowsOf('ours', 'SELECT title, c.id, note FROM p LEFT JOIN c ON c.p = p.id')).toEqual([
      ['a', 1n, null],
      ['b', null, null],
    ]);
  });
});

describe('text that is not UTF-8', () => {
  const text = (hex: string): string => `CAST(x'${hex}' AS TEXT)`;
  const TABLE = `CREATE TABLE t (k TEXT PRIMARY KEY, v) WITHOUT ROWID;
    INSERT INTO t VALUES (${text('e9')}, ${text('61e9')}), (${text('e8')}, ${text('eda0bd')}), ('z', 0)`;
  const BYTES = 'SELECT hex(k), typeof(v), hex(v) FROM t';

  it('has a string for any bytes', () => {
    for (const hex of [
      '',
      'c3a9',
      'e9c3a9e9',
      'f09f9280ff',
      'eda0bdedb280',
      'c080',
      'f4908080',
      'e28200',
      'efbbbfefbfbd80',
    ]) {
      expect(Buffer.from(encodeExactText(decodeExactText(Buffer.from(hex, 'hex')))).toString('hex')).toBe(
        hex,
      );
    }
  });

  it.each([0, 1_000])('is reported by a diff with its bytes (%i keys at most)', async (maxKeys) => {
    await branch(TABLE, '', `UPDATE t SET v = ${text('61e8')} WHERE k = ${text('e9')}`);
    const reported = [];
    for await (const event of compare({ name: 'base' }, { name: 'theirs' }, maxKeys))
      if (event.kind === 'row') reported.push(diffEventToJson(event));
    const [key, before, after] = ['6Q==', 'Yek=', 'Yeg='].map((blob) => ({ blob, isText: true }));
    expect(reported).toEqual([
      { kind: 'update', table: 't', key: [key], before: [key, before], after: [key, after] },
    ]);
  });

  it('is merged byte for byte, and different bytes are a conflict', async () => {
    const change = (hex: string): string => `UPDATE t SET v = ${text(hex)} WHERE k = ${text('e9')}`;
    await branch(
      TABLE,
      `${change('fc')}; DELETE FROM t WHERE k = ${text('e8')}`,
      `${change('f6')}; UPDATE t SET v = ${text('eda0be')} WHERE k = ${text('e8')}; INSERT INTO t VALUES (${text('ff')}, ${text('00ff')})`,
    );
    expect(await merged('abort')).toMatchObject({ applied: false, conflictCount: 2 });
    expect(await merged('theirs')).toMatchObject({ applied: true });
    expect(await rowsOf('ours', BYTES)).toEqual(await rowsOf('theirs', BYTES));
  });

  it('is restored byte for byte', async () => {
    await branch(
      TABLE,
      `DELETE FROM t WHERE k = ${text('e8')}; UPDATE t SET v = ${text('61e8')} WHERE k <> 'z'`,
      '',
    );
    const request = { from: 'ours@-5m', select: 'SELECT * FROM t', overwrite: true, dryRun: false };
    expect(await restoreRows(differences, request, follow)).toMatchObject({
      inserted: 1,
      overwritten: 1,
      unchanged: 1,
    });
    expect(await rowsOf('ours', BYTES)).toEqual(await rowsOf('base', BYTES));
  });
});

it.each([
  ['libsql_vector_idx(v)', "vector('[1,2,3]')"],
  ["v ->> 'a'", "'not JSON'"],
])("says why nothing was merged if the target's index on %s fails for a row", async (expression, value) => {
  await branch(
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v F32_BLOB(2))',
    `CREATE INDEX i ON t (${expression})`,
    `INSERT INTO t VALUES (1, NULL), (2, ${value})`,
  );
  await expect(merged('abort')).rejects.toMatchObject({
    code: 'MERGE_CONFLICT',
    message: expect.stringContaining('an index, a CHECK constraint or a generated column cannot be computed'),
  });
  expect(await rowsOf('ours', 'SELECT * FROM t')).toEqual([]);
});

describe('a changeset that is staged in parts', () => {
  const TABLE = `CREATE TABLE big (id INTEGER PRIMARY KEY, place UNIQUE, body);
    INSERT INTO big VALUES (1, 1, NULL), (2, 2, NULL), (1000, 1000, 'base')`;
  /** Row 1 can take its place only after row 2 has left it, so SQLite must retry a change that it has read. */
  const rows = (
    count: number,
  ): string => `UPDATE big SET place = 3 WHERE id = 2; UPDATE big SET place = 2 WHERE id = 1;
    WITH RECURSIVE n(i) AS (SELECT 10 UNION ALL SELECT i + 1 FROM n WHERE i < ${9 + count})
    INSERT INTO big SELECT i, i, printf('%.*c', 1000000 + i, char(i + 48)) FROM n;
    UPDATE big SET body = 'theirs' WHERE id = 1000`;
  const DIGEST =
    "SELECT id, place, length(body), substr(body, -3), length(replace(body, substr(body, 1, 1), '')) FROM big";

  beforeAll(() => {
    for (let page = 1; page <= 2_500; page += 1) ALL_PAGES.add(page);
  });

  it('is applied whole or not at all', async () => {
    await branch(TABLE, "UPDATE big SET body = 'ours' WHERE id = 1000", rows(9));
    const before = await rowsOf('ours', DIGEST);
    expect(await merged('abort')).toMatchObject({ applied: false, conflictCount: 1 });
    expect(await rowsOf('ours', DIGEST)).toEqual(before);
    expect(await merged('theirs')).toMatchObject({ applied: true, conflictCount: 1 });
    expect(await rowsOf('ours', DIGEST)).toEqual(await rowsOf('theirs', DIGEST));
  });

  it('is refused if a part is missing', async () => {
    const connection = await volumes.get('ours')!.engine.connectToMerge();
    await connection.runScript('BEGIN IMMEDIATE', { consistency: 'strong' });
    const applying = connection.applyChangeset({ id: 1, offset: 10, bytes: new Uint8Array(0) }, 'abort');
    await expect(applying.finally(() => connection.close())).rejects.toThrow(
      /a part of the changeset is missing/,
    );
  });
});
