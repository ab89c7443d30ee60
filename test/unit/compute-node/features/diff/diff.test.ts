/** Tests diffs of tables whose schema changed, and of rows with unusual keys. */
import { Readable } from 'node:stream';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, onTestFinished, test } from 'vitest';
import { ChangesetWriter, changesetOf } from '../../../../../compute-node/features/diff/changeset.ts';
import { type DiffEvent, diff } from '../../../../../compute-node/features/diff/diff.ts';
import { diffEventToJson } from '../../../../../compute-node/features/diff/json.ts';
import type { DiffSide, Row } from '../../../../../compute-node/features/diff/side.ts';
import { ChangesetApplier } from '../../../../../compute-node/features/changesets/apply-changeset.ts';
import { MemoryFile } from '../../../../../compute-node/engine/worker/vfs/memory-file.ts';
import { memoryAllowance, setMemoryAllowance } from '../../../../../src/adapters/process-memory.ts';
import { PlainDatabase, differingPages } from '../../../../support/features/diff/diff-database.ts';

async function eventsOf(
  before: string,
  after: string,
  table: string | null = null,
): Promise<readonly DiffEvent[]> {
  const database = await PlainDatabase.open();
  database.run(before);
  const left = await database.snapshot();
  database.run(after);
  const right = await database.snapshot();
  const changedPages = differingPages(left.bytes, right.bytes);
  const events: DiffEvent[] = [];
  for await (const event of diff({ sides: [left, right], changedPages, table })) events.push(event);
  for (const { database: copy } of [left, right]) copy.close();
  database.close();
  return events;
}

type Reported = readonly [string, string, Row, Row | null, Row | null];

function rowsOf(events: readonly DiffEvent[]): readonly Reported[] {
  return events.flatMap((event): Reported[] => {
    if (event.kind !== 'row') return [];
    const { kind, key, before, after } = event.change;
    return [[kind, event.table.name, key, before, after]];
  });
}

function schemaOf(events: readonly DiffEvent[]): readonly string[] {
  return events.flatMap((event) =>
    event.kind === 'schema' ? [`${event.change.kind} ${event.change.object.name}`] : [],
  );
}

test('a table that is on neither side is an error that suggests the intended name', async () => {
  const before = 'CREATE TABLE invoice (id INTEGER PRIMARY KEY)';
  for (const after of ['INSERT INTO invoice VALUES (1)', '']) {
    await expect(eventsOf(before, after, 'invoices')).rejects.toMatchObject({
      code: 'BAD_REQUEST',
      message: expect.stringContaining("no table 'invoices'"),
      nextStep: "Did you mean 'invoice'?",
    });
    expect((await eventsOf(before, after, 'INVOICE')).at(-1)?.kind).toBe('end');
  }
  expect(schemaOf(await eventsOf(before, 'DROP TABLE invoice', 'invoice'))).toEqual(['dropped invoice']);
});

test('includes user_version, application_id and AUTOINCREMENT counters', async () => {
  const events = await eventsOf(
    'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO t VALUES (5); PRAGMA user_version = 1',
    'INSERT INTO t VALUES (9); DELETE FROM t WHERE id = 9; PRAGMA user_version = 2; PRAGMA application_id = 7',
  );
  expect(events.flatMap((event) => (event.kind === 'number' ? [event.change] : []))).toEqual([
    { name: 'user_version', table: null, before: 1n, after: 2n },
    { name: 'application_id', table: null, before: 0n, after: 7n },
    { name: 'autoincrement', table: 't', before: 5n, after: 9n },
  ]);
  expect(rowsOf(events)).toEqual([]);
});

describe('a table that was altered', () => {
  const BEFORE = `CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT, b INT);
    INSERT INTO t VALUES (1, 'one', 1), (2, 'two', 2), (3, 'three', 3);`;

  test('has rows that changed in its new columns only where those are not their defaults', async () => {
    const events = await eventsOf(
      BEFORE,
      `ALTER TABLE t ADD COLUMN c TEXT DEFAULT 5; ALTER TABLE t ADD COLUMN d REAL DEFAULT 2; ALTER TABLE t ADD COLUMN e;
       UPDATE t SET a = 'uno' WHERE id = 1; UPDATE t SET c = 'six' WHERE id = 2; UPDATE t SET c = '5', d = 2.0 WHERE id = 3`,
    );
    expect(schemaOf(events)).toEqual(['altered t']);
    expect(rowsOf(events)).toEqual([
      ['update', 't', [1n], [1n, 'one', 1n, '5', 2, null], [1n, 'uno', 1n, '5', 2, null]],
      ['update', 't', [2n], [2n, 'two', 2n, '5', 2, null], [2n, 'two', 2n, 'six', 2, null]],
    ]);
  });

  test.each([
    'uuid4()',
    'hex(randomblob(4))',
    'CURRENT_TIMESTAMP',
    'unixepoch()',
    "date('now')",
    'total_changes()',
  ])('invents no earlier value for the default %s', async (expression) => {
    const events = await eventsOf(
      'CREATE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1)',
      `CREATE TABLE n (id INTEGER PRIMARY KEY, a DEFAULT (${expression}), b DEFAULT (CAST(abs(-2) AS UUID(16))));
         INSERT INTO n (id, a) SELECT id, 'drawn' FROM t; DROP TABLE t; ALTER TABLE n RENAME TO t`,
    );
    expect(rowsOf(events)).toEqual([['update', 't', [1n], [1n, null, 2n], [1n, 'drawn', 2n]]]);
  });

  test('knows defaults that are bare words, or end in a comment', async () => {
    const events = await eventsOf(
      BEFORE,
      `ALTER TABLE t ADD COLUMN c DEFAULT active; ALTER TABLE t ADD COLUMN d DEFAULT true;
       ALTER TABLE t ADD COLUMN e DEFAULT (7 -- seven
       ); UPDATE t SET a = 'uno' WHERE id = 1`,
    );
    expect(rowsOf(events)).toEqual([
      ['update', 't', [1n], [1n, 'one', 1n, 'active', 1n, 7n], [1n, 'uno', 1n, 'active', 1n, 7n]],
    ]);
  });

  test.each([
    ['', ['INTEGER', 'REAL', 'DECIMAL(9, 2)', 'TEXT', 'BLOB', '', 'ANY']],
    ['STRICT', ['ANY']],
  ])('gives existing rows the same defaults as SQLite does %s', async (strict, types) => {
    const texts = ['5', ' 5 ', '5.0', '1.50', '1e3', '1e17', '9007199254740993', '5 kg', '0x10', ''];
    const literals = ['5', '2.0', '1.50', '-1.50', '1e3', '1e17', 'true', "x'35'", '"5"', '(1.50)'];
    const values = [...texts.map((text) => `'${text}'`), ...literals];
    const columns = types.flatMap((type) => values.map((value) => `${type} DEFAULT ${value}`));
    const events = await eventsOf(
      `CREATE TABLE t (id INTEGER PRIMARY KEY) ${strict}; INSERT INTO t VALUES (1)`,
      `${columns.map((column, index) => `ALTER TABLE t ADD c${index} ${column};`).join('')}
       INSERT INTO t (id) VALUES (2)`,
    );
    const changed = rowsOf(events).flatMap(([kind, , , before, after]) =>
      kind === 'insert'
        ? [kind]
        : columns.filter((_, index) => !isDeepStrictEqual(before?.[index + 1], after?.[index + 1])),
    );
    expect(changed).toEqual(['insert']);
  });

  test('is compared in the columns that are left', async () => {
    const events = await eventsOf(BEFORE, "ALTER TABLE t DROP COLUMN b; UPDATE t SET a = 'dos' WHERE id = 2");
    expect(rowsOf(events)).toEqual([['update', 't', [2n], [2n, 'two'], [2n, 'dos']]]);
  });

  test('is reported as dropped and created if it was renamed', async () => {
    const events = await eventsOf(BEFORE, 'ALTER TABLE t RENAME TO u; DELETE FROM u WHERE id > 1');
    expect(schemaOf(events)).toEqual(['dropped t', 'created u']);
    expect(rowsOf(events).map(([kind, name, key]) => [kind, name, key])).toEqual([
      ['delete', 't', [1n]],
      ['delete', 't', [2n]],
      ['delete', 't', [3n]],
      ['insert', 'u', [1n]],
    ]);
  });

  test('is reported as dropped and created if its key changed', async () => {
    const events = await eventsOf(
      BEFORE,
      "DROP TABLE t; CREATE TABLE t (id INTEGER, a TEXT PRIMARY KEY) WITHOUT ROWID; INSERT INTO t VALUES (1, 'one')",
    );
    expect(rowsOf(events).map(([kind, , key]) => [kind, key])).toEqual([
      ['delete', [1n]],
      ['delete', [2n]],
      ['delete', [3n]],
      ['insert', ['one']],
    ]);
  });
});

describe('rows', () => {
  test('that only moved to another rowid have not changed', async () => {
    const events = await eventsOf(
      "CREATE TABLE t (k TEXT PRIMARY KEY, v); INSERT INTO t VALUES ('a', 1), ('b', 2), ('c', 3)",
      "DELETE FROM t WHERE k = 'a'; INSERT INTO t VALUES ('a', 1); UPDATE t SET rowid = 77 WHERE k = 'b'; UPDATE t SET rowid = 78, v = 4 WHERE k = 'c'",
    );
    expect(rowsOf(events)).toEqual([['update', 't', ['c'], ['c', 3n], ['c', 4n]]]);
  });

  test('with NULL in their key are identified by rowid, and left out of changesets', async () => {
    const events = await eventsOf(
      "CREATE TABLE t (a, b, v, PRIMARY KEY (a, b)); INSERT INTO t VALUES (NULL, 1, 'x'), (NULL, 1, 'y'), (2, 2, 'z')",
      "UPDATE t SET v = v || '!'",
    );
    expect(
      rowsOf(events).map(([kind, , key, before, after]) => [kind, key, before?.[2], after?.[2]]),
    ).toEqual([
      ['update', [null, 1n], 'x', 'x!'],
      ['update', [null, 1n], 'y', 'y!'],
      ['update', [2n, 2n], 'z', 'z!'],
    ]);
    await expect(changesetOf(Readable.from(events))).rejects.toThrow(/table 't'.*primary key is NULL/);
  });

  test('have no generated columns, and keep integers, reals and texts apart', async () => {
    const events = await eventsOf(
      'CREATE TABLE t (id INTEGER PRIMARY KEY, v, g AS (v || 1) STORED); INSERT INTO t(id, v) VALUES (1, 1), (2, 9223372036854775807), (3, 1)',
      "UPDATE t SET v = 1.0 WHERE id = 1; UPDATE t SET v = -9223372036854775808 WHERE id = 2; UPDATE t SET v = '1' WHERE id = 3",
    );
    expect(rowsOf(events)).toEqual([
      ['update', 't', [1n], [1n, 1n], [1n, 1]],
      ['update', 't', [2n], [2n, 9223372036854775807n], [2n, -9223372036854775808n]],
      ['update', 't', [3n], [3n, 1n], [3n, '1']],
    ]);
  });

  test('whose table hides the rowid are found by its other names, and refused when there is none', async () => {
    const events = await eventsOf(
      'CREATE TABLE t (rowid TEXT, oid TEXT); INSERT INTO t VALUES (1, 1)',
      'UPDATE t SET rowid = 2',
    );
    expect(rowsOf(events)).toEqual([['update', 't', [1n], ['1', '1'], ['2', '1']]]);
    const hidden = 'CREATE TABLE t (rowid TEXT, oid TEXT, _rowid_ TEXT); INSERT INTO t VALUES (1, 1, 1)';
    await expect(eventsOf(hidden, 'UPDATE t SET oid = 2')).rejects.toMatchObject({ code: 'UNSUPPORTED' });
    expect(rowsOf(await eventsOf(`${hidden}; CREATE TABLE u (v)`, 'INSERT INTO u VALUES (1)'))).toHaveLength(
      1,
    );
  });

  test('of many tables are each attributed to the right table', async () => {
    const tables = Array.from({ length: 60 }, (_, i) => i);
    const filler =
      'WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 300) INSERT INTO';
    const events = await eventsOf(
      tables
        .map(
          (i) =>
            `CREATE TABLE t${i} (id INTEGER PRIMARY KEY, v); ${filler} t${i} SELECT x, 'value ' || x FROM n;`,
        )
        .join(''),
      tables.map((i) => `UPDATE t${i} SET v = 'new' WHERE id = ${i + 1};`).join(''),
    );
    expect(
      rowsOf(events)
        .map(([, name, key]) => `${name} ${key[0]}`)
        .sort(),
    ).toEqual(tables.map((i) => `t${i} ${i + 1}`).sort());
    expect(events.at(-1)).toMatchObject({ kind: 'end', comparedInFull: [] });
  });
});

describe('the diff of a table whose rows all differ keeps no row after reporting it', () => {
  const rows = (id: string) =>
    `CREATE TABLE t (${id}, v); WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM n WHERE x < 900) INSERT INTO t SELECT x, 'v' FROM n`;

  /** Returns how many rows had been requested when the first change was reported. */
  async function firstChangeAfter(id: string): Promise<number> {
    const database = await PlainDatabase.open();
    database.run(rows(id));
    const left = await database.snapshot();
    database.run("UPDATE t SET v = 'w'");
    const right = await database.snapshot();
    let requested = 0;
    const counting: DiffSide = {
      readPages: (pages) => right.readPages(pages),
      query: async (statements) => {
        const responses = await right.query(statements);
        if (statements[0]?.sql.includes('ORDER BY') && statements[0].sql.includes('FROM "t"'))
          requested += responses[0]?.length ?? 0;
        return responses;
      },
    };
    const changedPages = differingPages(left.bytes, right.bytes);
    let first = -1;
    let reported = 0;
    for await (const event of diff({ sides: [left, counting], changedPages, table: null, maxKeys: 10 })) {
      if (event.kind !== 'row') continue;
      if (reported === 0) first = requested;
      reported += 1;
    }
    expect(reported).toBe(900);
    for (const { database: copy } of [left, right]) copy.close();
    database.close();
    return first;
  }

  for (const id of ['id INTEGER PRIMARY KEY', 'id TEXT PRIMARY KEY', 'id'])
    test(`by ${id}`, async () => {
      expect(await firstChangeAfter(id)).toBeLessThan(100);
    });
});

describe('a changeset', () => {
  /** Applies the changeset to `other` instead of the left side. */
  async function applied(before: string, after: string, other: string, policy: 'abort' | 'ours' | 'theirs') {
    const writer = new ChangesetWriter();
    for (const event of await eventsOf(before, after))
      if (event.kind === 'row') writer.add(event.table, event.change);
    const database = await PlainDatabase.open();
    database.run(before);
    database.run(other);
    const { lib, db } = database;
    const outcome = new ChangesetApplier(lib).apply(db, new MemoryFile(writer.bytes()), policy);
    const rows = database.rows('SELECT * FROM t ORDER BY 1');
    database.close();
    return { ...outcome, rows };
  }

  const BEFORE =
    "CREATE TABLE t (id INTEGER PRIMARY KEY, a, b UNIQUE); INSERT INTO t VALUES (1, 'a', 'b'), (2, 'c', 'd')";

  test('refuses what SQLite would skip: rows without a key in a table with a column named _rowid_', async () => {
    const events = await eventsOf(
      "CREATE TABLE t (a, _rowid_); INSERT INTO t VALUES (1, 'x')",
      "UPDATE t SET a = 2; INSERT INTO t VALUES (3, 'y')",
    );
    await expect(changesetOf(Readable.from(events))).rejects.toThrow(/table 't'.*named _rowid_/);
  });

  test.each([
    ['ALTER TABLE t ADD c', "table 't' was altered"],
    ['DROP TABLE t', "table 't' was dropped"],
    ['CREATE INDEX i ON t (a)', "index 'i' was created"],
    ['PRAGMA user_version = 2', 'user_version differs'],
  ])('refuses to leave out %s', async (sql, message) => {
    const events = await eventsOf(BEFORE, `UPDATE t SET a = 1; ${sql}`);
    await expect(changesetOf(Readable.from(events))).rejects.toThrow(message);
  });

  test('is refused once it is large, if the node has no memory left', async () => {
    const write = (events: readonly DiffEvent[]) => (): Uint8Array => {
      const writer = new ChangesetWriter();
      for (const event of events) if (event.kind === 'row') writer.add(event.table, event.change);
      return writer.bytes();
    };
    const small = write(await eventsOf(BEFORE, 'UPDATE t SET a = zeroblob(1000000)'));
    const large = write(await eventsOf(BEFORE, 'UPDATE t SET a = zeroblob(3000000)'));
    const ample = memoryAllowance();
    onTestFinished(() => setMemoryAllowance(ample));
    setMemoryAllowance({ ...ample, ceilingBytes: 1 });
    expect(small).not.toThrow();
    expect(large).toThrow(expect.objectContaining({ code: 'OVERLOADED' }));
    setMemoryAllowance(ample);
    expect(large).not.toThrow();
  });

  test('is complete when values are larger than its buffer', async () => {
    const { code, rows } = await applied(
      BEFORE,
      "UPDATE t SET a = zeroblob(600000) WHERE id = 1; INSERT INTO t VALUES (3, zeroblob(300000), 'f')",
      '',
      'abort',
    );
    expect(code).toBe(0);
    const sizes = rows.map(([id, a]) => [id, a instanceof Uint8Array ? a.length : a]);
    expect(sizes).toEqual([
      [1n, 600_000],
      [2n, 'c'],
      [3n, 300_000],
    ]);
  });

  test('reports only the update among changes that are already applied', async () => {
    const change =
      "UPDATE t SET a = 'x' WHERE id = 1; DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 'e', 'f')";
    expect(await applied(BEFORE, change, change, 'abort')).toMatchObject({
      code: 0,
      conflicts: [{ key: [1n], isEqual: true }],
    });
  });

  test('reports conflicts with the values of each side', async () => {
    const change = "UPDATE t SET a = 'x' WHERE id = 1; UPDATE t SET b = 'taken' WHERE id = 2";
    const other = "UPDATE t SET a = 'y' WHERE id = 1; INSERT INTO t VALUES (9, 'z', 'taken')";
    const { conflicts, rows } = await applied(BEFORE, change, other, 'theirs');
    expect(conflicts).toMatchObject([
      {
        kind: 'changed',
        table: 't',
        operation: 'update',
        key: [1n],
        ours: [1n, 'y', 'b'],
        theirs: [1n, 'x', 'b'],
      },
      { kind: 'constraint', table: 't', operation: 'update', key: [2n], ours: null },
    ]);
    expect(rows).toEqual([
      [1n, 'x', 'b'],
      [2n, 'c', 'd'],
      [9n, 'z', 'taken'],
    ]);
  });

  test('fires no trigger', async () => {
    const trigger =
      "CREATE TRIGGER again AFTER INSERT ON t WHEN new.a <> 'again' BEGIN INSERT INTO t(a) VALUES ('again'); END";
    const { rows } = await applied(
      `${BEFORE}; ${trigger}`,
      "INSERT INTO t VALUES (5, 'e', 'f')",
      '',
      'abort',
    );
    expect(rows.map(([id]) => id)).toEqual([1n, 2n, 5n, 6n]);
  });
});

test('JSON tells a whole real from an integer where the column does not', async () => {
  const events = await eventsOf(
    'CREATE TABLE t (id INTEGER PRIMARY KEY, v, price REAL); INSERT INTO t VALUES (1, 5, 2)',
    'UPDATE t SET v = 5.0, price = 3',
  );
  expect(events.filter(({ kind }) => kind === 'row').map(diffEventToJson)).toMatchObject([
    { key: [1], before: [1, 5, 2], after: [1, { real: '5.0' }, 3] },
  ]);
});

test('pairs the rows of a table whose name has changed only its case', async () => {
  const events = await eventsOf(
    "CREATE TABLE users(id INTEGER PRIMARY KEY, email); INSERT INTO users VALUES (1, 'a'), (2, 'b')",
    'ALTER TABLE users RENAME TO t; ALTER TABLE t RENAME TO Users; ALTER TABLE Users RENAME id TO Id; DELETE FROM Users WHERE id = 2',
  );
  expect(rowsOf(events).map(([kind, table, key]) => `${kind} ${table} ${key}`)).toEqual(['delete Users 2']);
});
