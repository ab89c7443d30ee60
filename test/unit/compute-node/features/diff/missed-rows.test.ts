/** A merge refuses a migration that has missed the other side's rows, and nothing else. */
import { describe, expect, it } from 'vitest';
import { contentsOf, databaseFrom } from '../../../../support/features/plain-merge.ts';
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
const WARNING = expect.stringMatching(/does not run statements again/);

const commit = (...statements: string[]): string => ['BEGIN', ...statements, 'COMMIT'].join(';\n');

describe.each(['source', 'target'])('a migration in the %s', (side) => {
  const other = side === 'source' ? 'target' : 'source';
  const branch = (migration: string, writes: string) =>
    side === 'source' ? branchesOf(BASE, migration, writes) : branchesOf(BASE, writes, migration);

  it.each([
    ['with user_version', commit(CENTS, 'PRAGMA user_version = 2'), INSERT],
    ['with an index', commit(CENTS, 'CREATE INDEX i ON t (price)'), UPDATE],
    ['with a scratch table', commit('CREATE TABLE x (a)', CENTS, 'DROP TABLE x'), INSERT],
    ['with a journal entry', commit(CENTS, ENTRY), INSERT],
    ['before a journal entry', `${CENTS}; ${ENTRY}`, INSERT],
    ['after a journal entry', `${ENTRY}; ${CENTS}`, INSERT],
    ['by deleting some', commit('DELETE FROM t WHERE price < 9', ENTRY), INSERT],
    [
      'by a partial backfill',
      commit('ALTER TABLE t ADD dear', 'UPDATE t SET dear = 1 WHERE price > 99'),
      INSERT,
    ],
    ['by a backfill in its own commit', 'ALTER TABLE t ADD slug; UPDATE t SET slug = name', UPDATE],
    ['in a rebuild', commit(rebuild(COLUMNS, 'id, name, price * 100')), INSERT],
    ['in a rebuild of several commits', rebuild(COLUMNS, 'id, name, price * 100'), INSERT],
    ['before renaming the column', `${commit(CENTS, ENTRY)}; ALTER TABLE t RENAME price TO cents`, INSERT],
    [
      'without a key',
      `${commit('UPDATE log SET size = 3 - size', ENTRY)}; VACUUM`,
      "INSERT INTO log VALUES ('c', 1)",
    ],
    ['into a new table that refers to them', commit(ROLES), UPDATE],
    [
      'into an empty table that refers to them',
      commit('INSERT INTO tag SELECT id, name FROM t', ENTRY),
      INSERT,
    ],
    [
      'into a new table from a dropped column',
      commit('CREATE TABLE p AS SELECT id, price FROM t', 'ALTER TABLE t DROP price'),
      EDIT,
    ],
  ])('that wrote rows %s is refused', async (_, migration, writes) => {
    const branches = await branch(migration, writes);
    const before = contentsOf(branches.target);
    for (const [policy, dryRun] of [
      ['abort', true],
      ['theirs', false],
    ] as const)
      await expect(branches.merge(policy, dryRun)).rejects.toMatchObject({
        code: 'MERGE_CONFLICT',
        nextStep: expect.stringMatching(`\`tidemark migrate FOLDER ${other}\`.*--as-is`),
      });
    expect(contentsOf(branches.target)).toEqual(before);
  });

  it('is merged as it is on request, with a warning', async () => {
    const branches = await branch(commit(CENTS, ENTRY), "INSERT INTO t VALUES (9, 'chair', 90)");
    expect(await branches.merge('abort', false, { asIs: true })).toMatchObject({ warnings: [WARNING] });
    expect(lines(branches, 'SELECT price FROM t')).toEqual(['4000', '25000', '500', '90']);
  });

  it.each([
    ['adds a column', commit("ALTER TABLE t ADD tier DEFAULT 'x'", ENTRY)],
    [
      'only copies rows',
      commit(rebuild('id INTEGER PRIMARY KEY, price TEXT, name NOT NULL', 'id, price, name'), ENTRY),
    ],
    [
      'only copies rows, outside a transaction',
      `${rebuild(`tier DEFAULT 'x', ${COLUMNS}`, "'x', *")}; ${ENTRY}`,
    ],
    ['copies rows that were edited', `${EDIT}; ${commit(rebuild(COLUMNS, '*', 'WITHOUT ROWID'), ENTRY)}`],
    ['is followed by edits', `${commit('CREATE INDEX i ON t (price)', ENTRY)}; ${EDIT}`],
    ['seeds a new table', commit('CREATE TABLE plan (name)', "INSERT INTO plan VALUES ('free')", ENTRY)],
    ['changes rows of another table', commit('UPDATE log SET size = size * 2', ENTRY)],
    ['renames a child table', commit('ALTER TABLE stock RENAME TO shelf', ENTRY)],
    [
      'fills a full-text index',
      commit(
        "CREATE VIRTUAL TABLE f USING fts5(name, content='t')",
        "INSERT INTO f(f) VALUES ('rebuild')",
        ENTRY,
      ),
    ],
  ])('that %s is merged with one warning', async (_, migration) => {
    const writes = `${INSERT}; ${UPDATE}`;
    const branches = await branch(migration, writes);
    expect(await branches.merge()).toMatchObject({ applied: true, warnings: [WARNING] });
    const oracle = await databaseFrom(branches.base.bytes(), `${writes}; ${migration}`);
    const rows = (contents: Record<string, unknown>) =>
      Object.entries(contents).flatMap(([name, table]) => (name.startsWith('f_') ? [] : [[name, table]]));
    expect(Object.fromEntries(rows(contentsOf(branches.target)))).toEqual(
      Object.fromEntries(rows(contentsOf(oracle))),
    );
    oracle.close();
  });

  it('gives no warning if the other side wrote nothing', async () => {
    expect(await (await branch(commit(CENTS, ENTRY), '')).merge()).toMatchObject({
      applied: true,
      warnings: [],
    });
  });

  it.each([
    ['DROP TABLE log', "INSERT INTO log VALUES ('c', 3)"],
    ['ALTER TABLE log RENAME TO event', "INSERT INTO log VALUES ('c', 3)"],
    ['ALTER TABLE t DROP price', EDIT],
    [commit(ROLES), 'DELETE FROM t WHERE id = 2'],
  ])('names the command at the dead end of %s', async (migration, writes) => {
    const result = await (await branch(migration, writes)).merge().catch((error: Error) => error);
    expect(result).toMatchObject({ nextStep: expect.stringContaining(`tidemark migrate FOLDER ${other}`) });
  });
});

describe('migrations on both sides', () => {
  const migration = commit(CENTS, 'PRAGMA user_version = 2');

  it('are merged without a warning if they are the same', async () => {
    const branches = await branchesOf(
      BASE,
      `${migration}; INSERT INTO t VALUES (8, '', 700)`,
      `INSERT INTO t VALUES (9, '', 90); ${migration}`,
    );
    expect(await branches.merge()).toMatchObject({ applied: true, warnings: [] });
    expect(lines(branches, 'SELECT price FROM t')).toEqual(['4000', '25000', '500', '700', '9000']);
  });

  it.each([
    ['only the version', migration, `PRAGMA user_version = 2; ${INSERT}`],
    ['another journal entry', commit(CENTS, ENTRY), commit(EDIT, INSERT, ENTRY.replace('first', 'second'))],
  ])('are refused if the target has %s', async (_, source, target) => {
    await expect((await branchesOf(BASE, source, target)).merge('theirs')).rejects.toThrow(
      /has missed the rows/,
    );
  });
});

it.each([
  ['a write', commit(CENTS, ENTRY), INSERT],
  ['a migration', INSERT, commit(CENTS, ENTRY)],
])('sees %s that the target commits just before the merge gets the lock', async (_, source, racing) => {
  const branches = await branchesOf(BASE, source);
  branches.racingSql = racing;
  await expect(branches.merge()).rejects.toThrow(/has missed the rows/);
});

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

  it.each(['ours', 'theirs'] as const)('is not left behind by the policy %s', async (policy) => {
    const base = `${BASE}; CREATE TABLE schema_migrations (version, dirty); INSERT INTO schema_migrations VALUES (1, 0)`;
    const run = (version: number) =>
      commit(`CREATE TABLE v${version} (x)`, `UPDATE schema_migrations SET version = ${version}`);
    const branches = await branchesOf(base, run(3), run(2));
    const nextStep = expect.stringContaining('tidemark migrate');
    expect(await branches.merge(policy)).toMatchObject({ applied: false, nextStep });
  });
});
