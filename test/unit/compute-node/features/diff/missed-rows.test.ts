/** A merge carries no recorded migration, and refuses any other that may have missed the other side's rows. */
import { describe, expect, it } from 'vitest';
import { contentsOf, databaseFrom } from '../../../../support/features/diff/plain-merge.ts';
import { branchesOf, lines, rebuild } from './merge-cases.ts';

const COLUMNS = 'id INTEGER PRIMARY KEY, name TEXT, price INTEGER';
const BASE = `CREATE TABLE t (${COLUMNS}); INSERT INTO t VALUES (1, 'lamp', 40), (2, 'desk', 250), (3, 'mug', 5);
  CREATE TABLE log (what, size); INSERT INTO log VALUES ('a', 1), ('b', 2);
  CREATE TABLE tag (item REFERENCES t, label); CREATE TABLE stock (item INTEGER PRIMARY KEY REFERENCES t);
  INSERT INTO stock VALUES (1);
  CREATE TABLE __drizzle_migrations (id SERIAL PRIMARY KEY, hash, created_at)`;
const INSERT = "INSERT INTO t (id, name) VALUES (9, 'chair')";
const UPDATE = "UPDATE t SET name = 'table' WHERE id = 2";
const CENTS = 'UPDATE t SET price = price * 100';
const EDIT = 'UPDATE t SET price = 41 WHERE id = 1';
const ENTRY = "INSERT INTO __drizzle_migrations (hash, created_at) VALUES ('first', 1)";
const ROLES = 'CREATE TABLE role (item REFERENCES T); INSERT INTO role SELECT id FROM t WHERE price > 9';

const commit = (...statements: string[]): string => ['BEGIN', ...statements, 'COMMIT'].join(';\n');

describe.each(['source', 'target'] as const)('a migration in the %s', (side) => {
  const other = side === 'source' ? 'target' : 'source';
  const branch = (migration: string, writes: string) =>
    side === 'source' ? branchesOf(BASE, migration, writes) : branchesOf(BASE, writes, migration);

  const JOURNALED = commit(
    "ALTER TABLE t ADD dear DEFAULT 0; UPDATE t SET dear = 1 WHERE name = 'chair'",
    ENTRY,
  );

  it.each([INSERT, ''])('with a journal entry is refused, whatever the options are (%#)', async (writes) => {
    const branches = await branch(JOURNALED, writes);
    const before = contentsOf(branches.target);
    await expect(branches.merge('theirs', false, { asIs: true })).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      nextStep: expect.stringMatching(`^Run \`tidemark migrate FOLDER ${other}\`\\.`),
    });
    expect(contentsOf(branches.target)).toEqual(before);
  });

  it('is followed by the rows of both sides, once the other side has run it too', async () => {
    const own = `INSERT INTO t VALUES (7, 'chair', 1); ${JOURNALED}; INSERT INTO t VALUES (8, 'chair', 2, 0)`;
    const branches = await branch(own, `${INSERT}; ${UPDATE}`);
    await expect(branches.merge()).rejects.toThrow(/carries no migration/);
    branches.commit(other, JOURNALED);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches, 'SELECT id, name, dear FROM t WHERE id > 1')).toEqual([
      '2|table|0',
      '3|mug|0',
      '7|chair|1',
      '8|chair|0',
      '9|chair|1',
    ]);
    expect(lines(branches, 'SELECT hash FROM __drizzle_migrations')).toEqual(['first']);
  });

  it.each([
    ['with user_version', commit(CENTS, 'PRAGMA user_version = 2'), INSERT],
    ['with an index', commit(CENTS, 'CREATE INDEX i ON t (price)'), UPDATE],
    ['with a scratch table', commit('CREATE TABLE x (a)', CENTS, 'DROP TABLE x'), INSERT],
    ['by a backfill', 'ALTER TABLE t ADD slug; UPDATE t SET slug = name', UPDATE],
    [
      'by a backfill that matched none',
      "ALTER TABLE t ADD x; UPDATE t SET x = 1 WHERE name = 'chair'",
      INSERT,
    ],
    ['in a rebuild', commit(rebuild(COLUMNS, 'id, name, price * 100')), INSERT],
    ['in a rebuild of several commits', rebuild(COLUMNS, 'id, name, price * 100'), INSERT],
    ['into a new table', commit(ROLES), 'DELETE FROM t WHERE id = 2'],
  ])('that wrote rows %s is refused', async (_, migration, writes) => {
    const branches = await branch(migration, writes);
    const before = contentsOf(branches.target);
    for (const [policy, dryRun] of [
      ['abort', true],
      ['theirs', false],
    ] as const)
      await expect(branches.merge(policy, dryRun)).rejects.toMatchObject({
        code: 'MERGE_CONFLICT',
        nextStep: expect.stringMatching(`--as-is.*\`tidemark migrate FOLDER ${other}\``),
      });
    expect(contentsOf(branches.target)).toEqual(before);
  });

  it.each([
    [
      'the other side wrote nothing',
      commit(CENTS, 'ALTER TABLE t ADD x', 'PRAGMA user_version = 2'),
      '',
      false,
    ],
    ['it is only a VACUUM', `${EDIT}; VACUUM`, INSERT, false],
    ['the user declares that it changed no rows', "ALTER TABLE t ADD tier DEFAULT 'x'", INSERT, true],
  ])('is merged if %s', async (_, migration, writes, asIs) => {
    const branches = await branch(migration, writes);
    expect(await branches.merge('abort', false, { asIs })).toMatchObject({ applied: true });
    const oracle = await databaseFrom(branches.base.bytes(), `${writes}; ${migration}`);
    expect(contentsOf(branches.target)).toEqual(contentsOf(oracle));
    oracle.close();
  });
});

describe('migrations on both sides', () => {
  const migration = commit(CENTS, 'PRAGMA user_version = 2');

  it('are merged if they are the same', async () => {
    const branches = await branchesOf(
      BASE,
      `${migration}; INSERT INTO t VALUES (8, '', 700)`,
      `INSERT INTO t VALUES (9, '', 90); ${migration}`,
    );
    expect(await branches.merge()).toMatchObject({ applied: true, warnings: [] });
    expect(lines(branches, 'SELECT price FROM t')).toEqual(['4000', '25000', '500', '700', '9000']);
  });

  it('are refused if the target has only the version', async () => {
    const branches = await branchesOf(BASE, migration, `PRAGMA user_version = 2; ${INSERT}`);
    expect(await branches.merge('theirs')).toMatchObject({ applied: false });
  });

  it('are refused if they differ, until each side has both', async () => {
    const branches = await branchesOf(BASE, ENTRY, ENTRY.replace('first', 'second'));
    await expect(branches.merge()).rejects.toMatchObject({
      nextStep: expect.stringMatching(/FOLDER target` and `tidemark migrate FOLDER source`/),
    });
  });
});

it.each([
  ['a write', commit(CENTS, 'PRAGMA user_version = 2'), INSERT, /has missed the rows/],
  ['a schema change', INSERT, commit(CENTS, 'CREATE INDEX i ON t (price)'), /has missed the rows/],
  ['a migration', INSERT, commit(CENTS, ENTRY), /carries no migration/],
])(
  'sees %s that the target commits just before the merge gets the lock',
  async (_, source, racing, message) => {
    const branches = await branchesOf(BASE, source);
    branches.racingSql = racing;
    await expect(branches.merge()).rejects.toThrow(message);
  },
);

describe('a journal', () => {
  it.each([
    ['_tidemark_migrations', 'name TEXT PRIMARY KEY, applied_at', "'2_cents', TIME"],
    ['_prisma_migrations', 'id TEXT PRIMARY KEY, migration_name', "TIME, '2_cents'"],
  ])('keeps one row for a migration that both sides have run: %s', async (table, columns, values) => {
    const run = (time: string) =>
      commit(CENTS, `INSERT INTO ${table} VALUES (${values.replace('TIME', time)})`);
    const branches = await branchesOf(`${BASE}; CREATE TABLE ${table} (${columns})`, run('1'), run('2'));
    expect(await branches.merge()).toMatchObject({ applied: true, conflictCount: 0 });
    expect(lines(branches, `SELECT count(*) FROM ${table}`)).toEqual(['1']);
  });

  it('that has a single row names only the side that is behind', async () => {
    const base = `${BASE}; CREATE TABLE schema_migrations (version, dirty); INSERT INTO schema_migrations VALUES (1, 0)`;
    const branches = await branchesOf(base, 'UPDATE schema_migrations SET version = 2');
    await expect(branches.merge()).rejects.toMatchObject({
      nextStep: expect.stringContaining('FOLDER target`.'),
    });
  });
});
