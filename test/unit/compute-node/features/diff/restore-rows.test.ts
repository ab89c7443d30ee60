/** A row restore never restores more than was requested, replaces other rows, or alters values. */
import { describe, expect, test } from 'vitest';
import { type EngineConnection, SqlFailure } from '../../../../../compute-node/engine/api.ts';
import type { Differences } from '../../../../../compute-node/features/diff/differences.ts';
import type { Declarations } from '../../../../../compute-node/features/diff/identity/declarations.ts';
import { tableFollower } from '../../../../../compute-node/features/diff/migration/follow-table.ts';
import {
  type RestoreOutcome,
  type RestoreRequest,
  restoreRows,
} from '../../../../../compute-node/features/diff/restore-rows.ts';
import type { DiffSide, Row } from '../../../../../compute-node/features/diff/side.ts';
import { NO_LSN } from '../../../../../src/log/lsn.ts';
import { PlainDatabase, type Snapshot } from '../../../../support/features/diff/diff-database.ts';
import { historyOf } from '../../../../support/features/diff/schema-history.ts';

function failing<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    throw new SqlFailure({ code: 'SQLITE_ERROR', message: String(error), extendedCode: null, offset: null });
  }
}

function sideOf(snapshot: Snapshot): DiffSide {
  return {
    readPages: (pages) => snapshot.readPages(pages),
    query: async (statements) =>
      statements.map(({ sql, args }) => failing(() => snapshot.database.rows(sql, args))),
  };
}

/** Returns the part of a connection that a row restore needs. */
function connectionOf(database: PlainDatabase): Pick<EngineConnection, 'run' | 'runScript' | 'close'> {
  const result = { lsn: NO_LSN, isAutocommit: true };
  return {
    close: async () => {},
    runScript: async (sql) => {
      failing(() => database.run(sql));
      return result;
    },
    run: async (steps, { onEvent }) => {
      for (const [step, { statement }] of steps.entries()) {
        await onEvent({ kind: 'step-begin', step, columns: [] });
        const rows = failing(() => database.rows(statement.sql, statement.args));
        await onEvent({ kind: 'rows', rows });
      }
      return result;
    },
  };
}

async function restored(
  before: string,
  after: string | readonly string[],
  select: string,
  options: Partial<RestoreRequest & Declarations & { asIs: boolean }> = {},
): Promise<{ readonly outcome: RestoreOutcome; readonly rows: readonly Row[] }> {
  const database = await PlainDatabase.open();
  try {
    database.run(before);
    const past = await database.snapshot();
    const states = [database.bytes()];
    for (const script of [after].flat()) {
      database.run(script);
      states.push(database.bytes());
    }
    const differences = {
      context: {
        volumes: { getFor: async () => ({ engine: { connect: async () => connectionOf(database) } }) },
      },
      resolve: async () => ({ point: {} }),
      openSide: async () => ({ side: sideOf(past), close: async () => past.database.close() }),
    } as unknown as Differences;
    const request = {
      from: 'main@-5m',
      select,
      overwrite: false,
      dryRun: false,
      renames: [],
      drops: [],
      ...options,
    };
    const follow = tableFollower(differences, 'main', request, async () => historyOf(states));
    const outcome = await restoreRows(differences, request, follow).catch((error: unknown) => {
      throw Object.assign(error as Error, { rows: database.rows('SELECT * FROM t ORDER BY 1') });
    });
    return { outcome, rows: database.rows('SELECT * FROM t ORDER BY 1') };
  } finally {
    database.close();
  }
}

describe('restored rows', () => {
  const BEFORE =
    "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES (1, 'a'), (2, 'b'), (3, 'c')";

  test('are those that the SELECT returns, even if it ends in a comment', async () => {
    const { outcome, rows } = await restored(
      BEFORE,
      "DELETE FROM t WHERE id < 3; UPDATE t SET v = 'now' WHERE id = 3",
      'SELECT * FROM t AS x WHERE x.id IN (SELECT 1 UNION SELECT 2) -- the first two',
    );
    expect(outcome).toMatchObject({ applied: true, inserted: 2, different: 0 });
    expect(rows).toEqual([
      [1n, 'a'],
      [2n, 'b'],
      [3n, 'now'],
    ]);
  });

  test('may refer to each other, in whatever order they come', async () => {
    const { rows } = await restored(
      'PRAGMA foreign_keys = ON; CREATE TABLE t (id INTEGER PRIMARY KEY, of REFERENCES t); INSERT INTO t VALUES (2, NULL), (1, 2)',
      'DELETE FROM t WHERE id = 1; DELETE FROM t',
      'SELECT * FROM t',
    );
    expect(rows).toEqual([
      [1n, 2n],
      [2n, null],
    ]);
  });

  test('of several tables return together or not at all', async () => {
    const before = `PRAGMA foreign_keys = ON; CREATE TABLE invoice (id INTEGER PRIMARY KEY, v); CREATE TABLE t (id INTEGER PRIMARY KEY, of REFERENCES invoice);
      INSERT INTO invoice VALUES (1, ';'); INSERT INTO t VALUES (7, 1)`;
    const selects = "SELECT * FROM t; SELECT * FROM invoice WHERE v = ';';";
    expect(await restored(before, 'DELETE FROM t; DELETE FROM invoice', selects)).toMatchObject({
      outcome: { applied: true, inserted: 2, tables: [{ table: 't' }, { table: 'invoice', inserted: 1 }] },
      rows: [[7n, 1n]],
    });
    expect(await restored(before, 'DELETE FROM t; UPDATE invoice SET v = 0', selects)).toMatchObject({
      outcome: { applied: false, different: 1 },
      rows: [],
    });
    await expect(restored(before, '', 'SELECT * FROM t; DELETE FROM t')).rejects.toThrow(
      'SELECT * FROM a table',
    );
  });

  test('are refused without the rows that they refer to, which are named', async () => {
    await expect(
      restored(
        `PRAGMA foreign_keys = ON; CREATE TABLE invoice (id INTEGER PRIMARY KEY); CREATE TABLE t (id INTEGER PRIMARY KEY, of REFERENCES invoice);
         INSERT INTO invoice VALUES (1); INSERT INTO t VALUES (7, 1)`,
        'DELETE FROM t; DELETE FROM invoice',
        'SELECT * FROM t',
      ),
    ).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      nextStep: expect.stringContaining("'invoice'"),
      rows: [],
    });
  });

  test('do not replace an existing row, even if the table is declared to do so', async () => {
    const table =
      "CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE ON CONFLICT REPLACE); INSERT INTO t VALUES (1, 'a')";
    const meanwhile = "DELETE FROM t; INSERT INTO t VALUES (7, 'a')";
    await expect(restored(table, meanwhile, 'SELECT * FROM t')).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      rows: [[7n, 'a']],
    });
    const changed = "UPDATE t SET v = 'b' WHERE id = 1; INSERT INTO t VALUES (7, 'a')";
    await expect(restored(table, changed, 'SELECT * FROM t', { overwrite: true })).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      rows: [
        [1n, 'b'],
        [7n, 'a'],
      ],
    });
  });

  test('are refused if their key is incomplete, because one row would stand for all of them', async () => {
    const table =
      "CREATE TABLE t (a, b, v, PRIMARY KEY (a, b)); INSERT INTO t VALUES (NULL, 1, 'x'), (NULL, 1, 'y')";
    await expect(restored(table, 'DELETE FROM t', 'SELECT * FROM t')).rejects.toMatchObject({
      code: 'UNSUPPORTED',
      rows: [],
    });
    const joined = `${BEFORE}; CREATE TABLE u (id); INSERT INTO u VALUES (1), (9)`;
    const right = 'SELECT * FROM t RIGHT JOIN u ON t.id = u.id';
    await expect(restored(joined, 'DELETE FROM t', right)).rejects.toMatchObject({ code: 'UNSUPPORTED' });
  });

  test('are rows of the table alone', async () => {
    const more = "CREATE TABLE u (v, id); INSERT INTO u VALUES ('no', 'row of t')";
    for (const select of [
      'SELECT * FROM t UNION SELECT * FROM u',
      'SELECT * FROM t WHERE id = 1 union all SELECT * FROM u',
      'SELECT * FROM t) UNION SELECT * FROM (SELECT * FROM u',
    ]) {
      await expect(restored(`${BEFORE}; ${more}`, 'DELETE FROM t', select), select).rejects.toMatchObject({
        code: 'BAD_REQUEST',
        rows: [],
      });
    }
  });

  test('are refused if they exceed the memory limit', async () => {
    const large = `${BEFORE}; UPDATE t SET v = zeroblob(50000000)`;
    await expect(restored(large, 'DELETE FROM t', 'SELECT * FROM t')).rejects.toMatchObject({
      code: 'TOO_LARGE',
    });
  });
});

describe('an incomplete restore', () => {
  const TABLE =
    "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b); INSERT INTO t VALUES (1, 'a', 'b'), (2, 'a', 'b')";

  test('names the columns that the table no longer has', async () => {
    const after = ['DELETE FROM t WHERE id = 1', 'ALTER TABLE t RENAME a TO A', 'ALTER TABLE t DROP b'];
    const { outcome, rows } = await restored(TABLE, after, 'SELECT * FROM t');
    expect([outcome.omittedColumns, rows[0]]).toEqual([['b'], [1n, 'a']]);
  });

  test('is rolled back when a trigger skips a row', async () => {
    const after =
      'DELETE FROM t; CREATE TRIGGER skip BEFORE INSERT ON t WHEN new.id = 2 BEGIN SELECT raise(IGNORE); END';
    await expect(restored(TABLE, after, 'SELECT * FROM t')).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      rows: [],
    });
  });
});

describe('a restore across a schema change', () => {
  const COLUMNS = 'id INTEGER PRIMARY KEY, name TEXT, credit INTEGER NOT NULL DEFAULT 0';
  const create = (table: string): string =>
    `CREATE TABLE ${table} (${COLUMNS}); INSERT INTO ${table} VALUES (1, 'Ana', 250), (2, 'Bo', 40)`;
  const across = (table: string, scripts: string, options = {}) =>
    restored(
      create(table),
      [`DELETE FROM ${table} WHERE id = 1`, ...scripts.split('|')],
      `SELECT * FROM ${table} WHERE credit = 250`,
      options,
    );
  const REBUILD = `CREATE TABLE n (${COLUMNS.replace('credit', 'balance')}); INSERT INTO n SELECT * FROM t;
    DROP TABLE t; ALTER TABLE n RENAME TO t`;
  const COPY =
    'ALTER TABLE t ADD balance DEFAULT 0|UPDATE t SET balance = credit + 1|ALTER TABLE t DROP credit';

  test.each([
    ['t', 'ALTER TABLE t RENAME credit TO balance', []],
    ['t', 'ALTER TABLE t RENAME id TO k|ALTER TABLE t RENAME credit TO c|ALTER TABLE t RENAME c TO d', []],
    [
      't',
      'ALTER TABLE t RENAME name TO x|ALTER TABLE t RENAME credit TO name|ALTER TABLE t RENAME x TO credit',
      [],
    ],
    ['t', 'ALTER TABLE t RENAME credit TO old|ALTER TABLE t ADD credit DEFAULT 7', [7n]],
    ['old', 'ALTER TABLE old RENAME TO t', []],
    [
      'old',
      'ALTER TABLE old RENAME TO mid|ALTER TABLE mid RENAME credit TO c|ALTER TABLE mid RENAME TO t',
      [],
    ],
  ])('follows the renames of %s in %s', async (table, scripts, added) => {
    expect((await across(table, scripts)).rows[0]).toEqual([1n, 'Ana', 250n, ...added]);
  });

  test.each([REBUILD, COPY])('asks about a column that may have a new name (%#)', async (scripts) => {
    await expect(across('t', scripts)).rejects.toMatchObject({
      nextStep: expect.stringMatching(/--drop t.credit.*--rename t.credit=balance/),
      rows: { length: 1 },
    });
    expect((await across('t', scripts, { renames: ['t.credit=balance'] })).rows[0]).toEqual([
      1n,
      'Ana',
      250n,
    ]);
    expect((await across('t', scripts, { drops: ['t.credit'] })).rows[0]).toEqual([1n, 'Ana', 0n]);
  });

  test.each([
    'PRAGMA user_version = 1',
    "CREATE TABLE _tidemark_migrations (name, checksum); INSERT INTO _tidemark_migrations VALUES ('cents', 'a')",
  ])('restores no row that a later migration has not seen, unless it is told to (%#)', async (record) => {
    const migration = `UPDATE t SET credit = credit * 100; ${record}`;
    await expect(across('t', migration)).rejects.toMatchObject({
      code: 'MERGE_CONFLICT',
      nextStep: expect.stringContaining('--as-is'),
      rows: [[2n, 'Bo', 4_000n]],
    });
    expect((await across('t', migration, { asIs: true })).rows[0]).toEqual([1n, 'Ana', 250n]);
  });

  test('does not take a new table for one that was dropped in the same commit', async () => {
    await expect(across('old', `DROP TABLE old; CREATE TABLE t (${COLUMNS})`)).rejects.toMatchObject({
      message: expect.stringContaining("no table 'old'"),
      rows: [],
    });
  });
});
