/** Merges that carry schema changes, case by case. */
import { describe, expect, it } from 'vitest';
import { contentsOf } from '../../../../support/features/diff/plain-merge.ts';
import { branchesAsIs, expectRejected, lines, rebuild } from './merge-cases.ts';

const COLUMNS = 'id INTEGER PRIMARY KEY, name TEXT, email TEXT';
const ROWS = "INSERT INTO t VALUES (1, 'Ana', 'A@x'), (2, 'Bo', 'B@x'), (4, 'Cy', 'C@x')";
const BASE = `CREATE TABLE t (${COLUMNS}); ${ROWS}`;
const WRITES =
  "INSERT INTO t VALUES (9, 'Di', 'D@x'); UPDATE t SET email = 'new' WHERE id = 2; DELETE FROM t WHERE id = 4";

const branch = (source: string, target = '', base = BASE) => branchesAsIs(base, source, target);

describe.each<[string, string, string[], string[]?]>([
  [
    'an added column',
    "ALTER TABLE t ADD tier TEXT NOT NULL DEFAULT 'free'",
    ['1|Ana|A@x|free', '2|Bo|new|free', '9|Di|D@x|free'],
  ],
  [
    'a backfill',
    'ALTER TABLE t ADD login; UPDATE t SET login = lower(name)',
    ['1|Ana|A@x|ana', '2|Bo|new|bo', '9|Di|D@x|'],
  ],
  ['a renamed last column', 'ALTER TABLE t RENAME email TO "e mail"', ['1|Ana|A@x', '2|Bo|new', '9|Di|D@x']],
  ['a renamed key', 'ALTER TABLE t RENAME id TO ID2', ['1|Ana|A@x', '2|Bo|new', '9|Di|D@x']],
  [
    'a name that moves to a new column',
    'ALTER TABLE t RENAME email TO old; ALTER TABLE t ADD email',
    ['1|Ana|A@x|', '2|Bo|new|', '9|Di|D@x|'],
  ],
  [
    'exchanged names',
    'ALTER TABLE t RENAME email TO x; ALTER TABLE t RENAME name TO email; ALTER TABLE t RENAME x TO name',
    ['1|Ana|A@x', '2|Bo|new', '9|Di|D@x'],
  ],
  [
    'a rebuild that reorders and renames',
    rebuild('id INTEGER PRIMARY KEY, mail TEXT NOT NULL UNIQUE, name', 'id, email, name'),
    ['1|A@x|Ana', '2|new|Bo', '9|D@x|Di'],
    ['t.email=mail'],
  ],
  [
    'a rebuild as WITHOUT ROWID',
    rebuild('id TEXT PRIMARY KEY, name TEXT, email TEXT', '*', 'WITHOUT ROWID, STRICT'),
    ['1|Ana|A@x', '2|Bo|new', '9|Di|D@x'],
  ],
  [
    'a new primary key',
    rebuild('id INT, name TEXT PRIMARY KEY, email TEXT'),
    ['1|Ana|A@x', '2|Bo|new', '9|Di|D@x'],
  ],
  [
    'a new surrogate key',
    rebuild('k INTEGER PRIMARY KEY, id INT UNIQUE, name TEXT, email TEXT', 'id * 10, *'),
    ['10|1|Ana|A@x', '20|2|Bo|new', '21|9|Di|D@x'],
  ],
  [
    'a generated column',
    'ALTER TABLE t ADD size AS (length(email))',
    ['1|Ana|A@x|3', '2|Bo|new|3', '9|Di|D@x|3'],
  ],
])('%s', (_, migration, expected, renames = []) => {
  it('reaches an unchanged target exactly', async () => {
    const branches = await branch(migration);
    expect(await branches.merge()).toMatchObject({ applied: true, schema: [{ kind: 'altered', name: 't' }] });
    expect(contentsOf(branches.target)).toEqual(contentsOf(branches.source));
  });

  it.each(['source', 'target'])(
    'in the %s keeps the other side’s writes, also when merged twice',
    async (side) => {
      const branches = await (side === 'source' ? branch(migration, WRITES) : branch(WRITES, migration));
      for (const _round of [1, 2]) {
        expect(await branches.merge('abort', false, { renames })).toMatchObject({
          applied: true,
          conflicts: [],
        });
        expect(lines(branches)).toEqual(expected);
      }
    },
  );

  it('is no conflict if both sides made it', async () => {
    const branches = await branch(`DELETE FROM t WHERE id = 4; ${migration}`, migration);
    expect(await branches.merge()).toMatchObject({ applied: true, schema: [], conflicts: [] });
    expect(contentsOf(branches.target)).toEqual(contentsOf(branches.source));
  });
});

describe('a dropped column', () => {
  const DROP = 'ALTER TABLE t DROP email';

  it('merges if the other side wrote no value to it', async () => {
    const branches = await branch(
      DROP,
      "INSERT INTO t (id, name) VALUES (9, 'Di'); UPDATE t SET name = 'Al' WHERE id = 1",
    );
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches)).toEqual(['1|Al', '2|Bo', '4|Cy', '9|Di']);
  });

  it.each([
    [DROP, WRITES, 'ours', 'theirs'],
    [WRITES, DROP, 'theirs', 'ours'],
  ] as const)(
    'conflicts with writes to it, unless the policy is that of the side that dropped it',
    async (source, target, writer, dropper) => {
      const branches = await branch(source, target);
      for (const policy of ['abort', writer] as const) {
        const { applied, conflicts } = await branches.merge(policy);
        expect(applied).toBe(false);
        expect(
          conflicts.map((conflict) => [conflict.droppedColumn, conflict.key, conflict[writer]]).sort(),
        ).toEqual([
          ['email', [2n], ['new']],
          ['email', [9n], ['D@x']],
        ]);
      }
      expect(await branches.merge(dropper)).toMatchObject({ applied: true, conflictCount: 2 });
      expect(lines(branches)).toEqual(['1|Ana', '2|Bo', '9|Di']);
    },
  );

  it('conflicts with a write that arrives just before the merge’s transaction', async () => {
    const branches = await branch(DROP);
    branches.racingSql = "UPDATE t SET email = 'late' WHERE id = 1";
    expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ ours: ['late'] }] });
  });

  it('is not mistaken for a rename when another takes its place', async () => {
    const branches = await branch(`${DROP}; ALTER TABLE t ADD phone TEXT`, WRITES);
    expect(await branches.merge()).toMatchObject({ applied: false, conflictCount: 2 });
  });

  const FLAGS = 'CREATE TABLE t (id INTEGER PRIMARY KEY, a); INSERT INTO t VALUES (1, 1), (2, 0), (3, 0)';
  const NEW_FLAG = 'ALTER TABLE t DROP a; ALTER TABLE t ADD b DEFAULT 0; UPDATE t SET b = 1 WHERE id = 1';

  it.each([NEW_FLAG, `BEGIN; ${NEW_FLAG}; COMMIT`])(
    'is not mistaken for a new flag with the same values',
    async (source) => {
      const branches = await branch(source, 'UPDATE t SET a = 1; INSERT INTO t VALUES (4, 1)', FLAGS);
      await expectRejected(branches, /'a' of table 't' was either dropped or renamed to 'b'/);
      expect(await branches.merge('abort', false, { drops: ['t.a'] })).toMatchObject({
        applied: true,
      });
      expect(lines(branches)).toEqual(['1|1', '2|0', '3|0', '4|0']);
    },
  );

  it('is discarded on request, under any policy', async () => {
    for (const branches of [await branch(DROP, WRITES), await branch(WRITES, DROP)]) {
      expect(await branches.merge('abort', false, { drops: ['t.email'] })).toMatchObject({ applied: true });
      expect(lines(branches)).toEqual(['1|Ana', '2|Bo', '9|Di']);
    }
  });

  it('is still dropped if a new column has its name', async () => {
    const branches = await branch(`${DROP}; ALTER TABLE t ADD email TEXT`, WRITES);
    expect(await branches.merge()).toMatchObject({ applied: false, conflictCount: 2 });
  });
});

describe('a column that may have been renamed', () => {
  const REBUILD = rebuild("id INTEGER PRIMARY KEY, name TEXT, mail TEXT DEFAULT 'none'");

  it.each([
    "UPDATE t SET email = 'new' WHERE id = 1",
    'UPDATE t SET email = NULL WHERE id = 1',
    "INSERT INTO t VALUES (9, 'Di', NULL)",
  ])('needs a declaration after %s', async (write) => {
    const expected = lines(await branch('', `${write}; ${REBUILD}`));
    for (const branches of [await branch(REBUILD, write), await branch(write, REBUILD)]) {
      await expect(branches.merge('theirs')).rejects.toMatchObject({
        nextStep: expect.stringContaining(
          "Pass --drop t.email if it was dropped, or --rename t.email=mail if it was renamed to 'mail'.",
        ),
      });
      expect(await branches.merge('abort', false, { renames: ['t.email=mail'] })).toMatchObject({
        applied: true,
        migrations: [
          expect.stringMatching(/^table t rebuilt/),
          expect.stringMatching(/^column t.email renamed to mail/),
        ],
      });
      expect(lines(branches)).toEqual(expected);
    }
  });

  it('needs none if both readings give the same result', async () => {
    const writes =
      "UPDATE t SET name = 'Al' WHERE id = 1; DELETE FROM t WHERE id = 4; INSERT INTO t VALUES (9, 'Di', 'none')";
    for (const branches of [await branch(REBUILD, writes), await branch(writes, REBUILD)]) {
      for (const _round of [1, 2]) expect(await branches.merge()).toMatchObject({ applied: true });
      expect(lines(branches)).toEqual(['1|Al|A@x', '2|Bo|B@x', '9|Di|none']);
    }
  });

  it('needs one if both sides made the migration and its values differ', async () => {
    const branches = await branch(`${REBUILD}; UPDATE t SET mail = 'none' WHERE id = 1`, REBUILD);
    await expectRejected(branches, /either dropped or renamed to 'mail' on both sides/);
    expect(await branches.merge('abort', false, { renames: ['t.email=mail'] })).toMatchObject({
      applied: true,
    });
    expect(lines(branches)[0]).toBe('1|Ana|none');
  });

  it('is named when it causes another refusal', async () => {
    await expectRejected(
      await branch(REBUILD, 'CREATE INDEX o ON t (email)'),
      /does not fit.*either dropped or renamed/,
    );
  });

  it('keeps a NULL after a proven rename, although the column has only its default', async () => {
    const base =
      "CREATE TABLE t (id INTEGER PRIMARY KEY, plan DEFAULT 'trial'); INSERT INTO t (id) VALUES (1), (2)";
    const branches = await branch(
      'ALTER TABLE t RENAME plan TO tier',
      'UPDATE t SET plan = NULL WHERE id = 1',
      base,
    );
    expect(await branches.merge()).toMatchObject({
      applied: true,
      migrations: ['column t.plan renamed to tier in the source'],
    });
    expect(lines(branches)).toEqual(['1|', '2|trial']);
  });
});

describe('values in a new column', () => {
  it('conflict with a delete unless they are a backfill', async () => {
    const NOTE = "ALTER TABLE t ADD note; UPDATE t SET note = 'keep' WHERE id = 4";
    expect(await (await branch(NOTE, WRITES)).merge()).toMatchObject({
      applied: false,
      conflicts: [{ kind: 'gone', key: [4n] }],
    });
    expect(await (await branch(WRITES, NOTE)).merge()).toMatchObject({
      applied: false,
      conflicts: [{ kind: 'changed', key: [4n] }],
    });
  });

  it('come from a volatile default row by row', async () => {
    const migration = `${rebuild(`${COLUMNS}, token DEFAULT (hex(randomblob(8)))`, "*, 'old'")}`;
    const writes = "INSERT INTO t VALUES (8, 'Di', ''), (9, 'Ed', '')";
    for (const branches of [await branch(migration, writes), await branch(writes, migration)]) {
      for (const _round of [1, 2]) expect(await branches.merge()).toMatchObject({ applied: true });
      expect(
        lines(branches, 'SELECT typeof(token), length(token), count(*) FROM t GROUP BY token ORDER BY 2'),
      ).toEqual(['text|3|3', 'text|16|1', 'text|16|1']);
    }
  });
});

describe('a new constraint', () => {
  it.each([
    [rebuild(`${COLUMNS}, login NOT NULL`, '*, name'), 'NOT NULL constraint failed: t.login'],
    [rebuild(`${COLUMNS} UNIQUE ON CONFLICT REPLACE`), 'UNIQUE constraint failed: t.email'],
    [
      `${rebuild(`${COLUMNS} NOT NULL`)}; CREATE UNIQUE INDEX i ON t (email)`,
      'UNIQUE constraint failed: t.email',
    ],
    ['ALTER TABLE t ADD n CHECK (id < 9)', 'CHECK constraint failed: id < 9'],
  ])('names the target’s rows that violate it, under every policy', async (migration, reason) => {
    const branches = await branch(migration, "INSERT INTO t VALUES (9, 'Di', 'A@x')");
    const before = contentsOf(branches.target);
    for (const policy of ['abort', 'ours', 'theirs'] as const)
      expect(await branches.merge(policy)).toMatchObject({
        applied: false,
        conflicts: [{ kind: 'constraint', key: [9n], reason }],
      });
    expect(contentsOf(branches.target)).toEqual(before);
  });

  it.each([rebuild(`${COLUMNS} UNIQUE`), 'CREATE UNIQUE INDEX i ON t (email)'])(
    'applies after the source’s repairs',
    async (migration) => {
      const branches = await branch(
        `DELETE FROM t WHERE id = 5; ${migration}`,
        WRITES,
        `${BASE}, (5, 'Copy', 'A@x')`,
      );
      expect(await branches.merge()).toMatchObject({ applied: true });
      expect(lines(branches)).toEqual(['1|Ana|A@x', '2|Bo|new', '9|Di|D@x']);
    },
  );

  it('rejects a value that a STRICT table cannot hold', async () => {
    await expectRejected(
      await branch(rebuild(COLUMNS, '*', 'STRICT'), "UPDATE t SET name = x'00'"),
      /BLOB value in TEXT column t.name/,
    );
  });
});

describe('objects that depend on a migrated table', () => {
  const OBJECTS = `CREATE INDEX i ON t (email); CREATE VIEW v AS SELECT email FROM t; CREATE TABLE log (what);
    CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.email); END`;

  it('follow a rename and survive a rebuild, and no trigger fires', async () => {
    const branches = await branch(rebuild('id INTEGER PRIMARY KEY, name TEXT NOT NULL, mail TEXT'), OBJECTS);
    expect(await branches.merge('abort', false, { renames: ['t.email=mail'] })).toMatchObject({
      applied: true,
    });
    branches.target.run("INSERT INTO t VALUES (7, 'x', 'fired')");
    expect(
      lines(branches, "SELECT what FROM log, v, t INDEXED BY i WHERE v.mail = what AND t.mail = 'fired'"),
    ).toEqual(['fired']);
    expect(lines(branches, 'SELECT count(*) FROM log')).toEqual(['1']);
  });

  it('are dropped and replaced as in the source', async () => {
    const source =
      'DROP INDEX i; DROP TRIGGER g; DROP VIEW v; DROP TABLE log; ALTER TABLE t DROP email; CREATE VIEW v AS SELECT name FROM t';
    const branches = await branch(source, '', `${BASE}; ${OBJECTS}`);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(contentsOf(branches.target)).toEqual(contentsOf(branches.source));
  });

  it.each([
    'CREATE INDEX o ON t ("email")',
    'CREATE VIEW o AS SELECT email FROM t',
    'CREATE VIEW o AS SELECT "email" FROM t',
    'CREATE TABLE u (a); CREATE TRIGGER o AFTER UPDATE ON u BEGIN DELETE FROM t WHERE email = new.a; END',
    'CREATE TABLE o (a REFERENCES t (email))',
  ])('conflict with a drop: %s', async (object) => {
    for (const drop of ['ALTER TABLE t DROP email', 'DROP TABLE t']) {
      await expectRejected(await branch(drop, object), /'o' does not fit/);
      await expectRejected(await branch(object, drop), /'o' does not fit/);
    }
  });
});

describe('a table that is copied out, dropped and created again', () => {
  const recreate = (definition: string, select: string): string =>
    `CREATE TABLE copy AS SELECT * FROM t; DROP TABLE t; CREATE TABLE t (${definition});
     INSERT INTO t SELECT ${select} FROM copy; DROP TABLE copy`;

  it.each([
    ['overlap', "(2, 'b', 1), (3, 'c', 1)"],
    ['do not overlap', "(102, 'b', 1), (103, 'c', 1)"],
  ])('has its rows matched by content if its old and new rowids %s', async (_, rows) => {
    const base = `CREATE TABLE t (name, qty); INSERT INTO t (rowid, name, qty) VALUES ${rows}`;
    const source = recreate('name NOT NULL, qty', '*');
    const branches = await branch(source, "UPDATE t SET qty = 5 WHERE name = 'b'", base);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches)).toEqual(['b|5', 'c|1']);
  });

  it('does not take a new column for the old one in its position', async () => {
    const source = recreate('id INTEGER PRIMARY KEY, phone TEXT, email TEXT', 'id, NULL, email');
    const branches = await branch(source, "INSERT INTO t VALUES (9, 'Di', 'D@x')");
    expect(await branches.merge()).toMatchObject({ applied: false });
  });
});

describe('foreign keys', () => {
  const FAMILY = `${BASE}; CREATE TABLE c (id PRIMARY KEY, t REFERENCES t ON DELETE CASCADE) WITHOUT ROWID; INSERT INTO c VALUES (1, 1), (2, 404)`;
  const REBUILD = rebuild(`${COLUMNS} NOT NULL`);

  it('do not cascade from a rebuild, and old violations stay', async () => {
    const branches = await branch(REBUILD, 'INSERT INTO c VALUES (3, 2)', FAMILY);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches, 'SELECT * FROM c')).toEqual(['1|1', '2|404', '3|2']);
  });

  it('are still checked', async () => {
    const branches = await branch(
      `${REBUILD}; DELETE FROM t WHERE id = 2`,
      'INSERT INTO c VALUES (3, 2)',
      FAMILY,
    );
    expect(await branches.merge('theirs')).toMatchObject({
      applied: false,
      conflicts: [{ table: 'c', parent: 't' }],
    });
  });

  it.each([
    [REBUILD, { applied: false, unsettled: 1 }],
    ['ALTER TABLE t RENAME id TO k', { code: 'MERGE_CONFLICT' }],
  ])('never attach a row to the other side’s parent', async (migration, expected) => {
    const source = `INSERT INTO t VALUES (9, 'Ed', ''); INSERT INTO c VALUES (3, 9); ${migration}`;
    const branches = await branch(source, `${WRITES}; INSERT INTO c VALUES (4, 9)`, FAMILY);
    expect(await branches.merge('theirs').catch((error: unknown) => error)).toMatchObject(expected);
  });
});

describe('keys', () => {
  it('are not reused after a rebuild', async () => {
    const columns = 'id INTEGER PRIMARY KEY AUTOINCREMENT, name, email';
    const branches = await branch(
      rebuild(`${columns} NOT NULL`),
      'INSERT INTO t (id) VALUES (50); DELETE FROM t WHERE id = 50',
      `CREATE TABLE t (${columns}); ${ROWS}`,
    );
    await branches.merge();
    expect(lines(branches, "INSERT INTO t (email) VALUES ('') RETURNING id")).toEqual(['51']);
  });

  it.each([
    [
      `CREATE TABLE t (${COLUMNS})`,
      `ALTER TABLE t RENAME TO old; CREATE TABLE t (${COLUMNS})`,
      /replaced by another/,
    ],
    [
      'CREATE TABLE t (id, name, email)',
      rebuild('k INTEGER PRIMARY KEY, id, name, email', 'NULL, *'),
      /new primary key/,
    ],
    [
      `CREATE TABLE t (${COLUMNS})`,
      rebuild('k INTEGER PRIMARY KEY, name TEXT, email TEXT', 'NULL, name, email'),
      /new primary key/,
    ],
  ])('that do not survive allow no row changes on the other side', async (table, migration, message) => {
    const base = `${table}; ${ROWS}; DELETE FROM t WHERE id = 1`;
    await expectRejected(await branch(migration, WRITES, base), message);
    await expectRejected(await branch(WRITES, migration, base), message);
    const branches = await branch(migration, '', base);
    for (const _round of [1, 2]) expect(await branches.merge()).toMatchObject({ applied: true });
    expect(contentsOf(branches.target)).toEqual(contentsOf(branches.source));
  });
});

describe('schema changes on both sides', () => {
  it('conflict if they differ, even if the target’s arrives during the merge', async () => {
    await expectRejected(
      await branch('ALTER TABLE t ADD a', 'ALTER TABLE t ADD a TEXT'),
      /table 't' was altered differently/,
    );
    await expectRejected(
      await branch('ALTER TABLE t ADD a', 'DROP TABLE t'),
      /altered in the source and dropped/,
    );
    await expectRejected(
      await branch('DROP TABLE t', WRITES),
      /dropped or renamed in the source, and its rows changed/,
    );
    const branches = await branch(rebuild(`${COLUMNS} NOT NULL`));
    branches.racingSql = 'ALTER TABLE t RENAME name TO late';
    await expect(branches.merge()).rejects.toThrow(/altered differently/);
  });

  it.each([COLUMNS, `${COLUMNS}, UNIQUE (name)`])(
    'merge if each only adds its own columns to (%s)',
    async (columns) => {
      const branches = await branch(
        "ALTER TABLE t ADD a DEFAULT 'x'; UPDATE t SET a = 'one' WHERE id = 1; INSERT INTO t (id) VALUES (8)",
        "ALTER TABLE t ADD b DEFAULT 'y'; UPDATE t SET b = 'two' WHERE id = 1; INSERT INTO t (id) VALUES (9)",
        `CREATE TABLE t (${columns}); ${ROWS}`,
      );
      for (const _round of [1, 2]) expect(await branches.merge()).toMatchObject({ applied: true });
      expect(lines(branches, 'SELECT id, a, b FROM t')).toEqual([
        '1|one|two',
        '2|x|y',
        '4|x|y',
        '8|x|y',
        '9|x|y',
      ]);
    },
  );

  it.each([
    ['CREATE TABLE c (name REFERENCES t (name))', 'DROP INDEX i'],
    ['DROP INDEX i', 'CREATE TABLE c (name REFERENCES t (name))'],
  ])('conflict if a foreign key would lose its index', async (source, target) => {
    const base = `${BASE}; CREATE UNIQUE INDEX i ON t (name)`;
    await expectRejected(await branch(source, target, base), /needs a unique index on 't'/);
    expect(
      await (
        await branch('CREATE TABLE c (a REFERENCES t (name), b REFERENCES t, c REFERENCES t (id))', '', base)
      ).merge(),
    ).toMatchObject({ applied: true });
  });

  it.each([
    'ALTER TABLE t RENAME email TO mail; ALTER TABLE t DROP name',
    `ALTER TABLE t RENAME email TO mail; ${rebuild('mail TEXT NOT NULL, id INTEGER PRIMARY KEY', 'mail, id')}`,
  ])('merge if one only adds a column, and the other runs %s', async (migration) => {
    const adding = `ALTER TABLE t ADD age DEFAULT 0; UPDATE t SET age = 30, email = 'new' WHERE id = 2;
      INSERT INTO t VALUES (9, NULL, 'D@x', 40)`;
    const other = `${migration}; INSERT INTO t (id, mail) VALUES (8, 'E@x')`;
    for (const branches of [await branch(adding, other), await branch(other, adding)]) {
      expect(await branches.merge()).toMatchObject({ applied: true, schema: [{ name: 't' }] });
      expect(lines(branches, 'SELECT id, mail, age FROM t')).toEqual([
        '1|A@x|0',
        '2|new|30',
        '4|C@x|0',
        '8|E@x|0',
        '9|D@x|40',
      ]);
    }
  });

  it.each([
    ['ALTER TABLE t ADD a', 'ALTER TABLE t RENAME a TO b'],
    ['ALTER TABLE t ADD a', 'ALTER TABLE t DROP a'],
    ['ALTER TABLE t RENAME email TO a', 'ALTER TABLE t RENAME a TO email'],
  ])('conflict if the source has revised a merged migration: %s; %s', async (first, second) => {
    const branches = await branch(first);
    await branches.merge();
    branches.commit('source', second);
    await expectRejected(branches, /has column 'a' of table 't', which the source had too/);
  });

  it('do not bring rows back if both renamed a table, and merge once it has its old name', async () => {
    const branches = await branch(
      'CREATE TABLE other (x); ALTER TABLE t RENAME TO u',
      'DELETE FROM t WHERE id = 2; ALTER TABLE t RENAME TO u',
    );
    await expectRejected(branches, /may have renamed table 't' to 'u'/);
    for (const side of ['source', 'target'] as const) branches.commit(side, 'ALTER TABLE u RENAME TO t');
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches)).toEqual(['1|Ana|A@x', '4|Cy|C@x']);
  });

  it('merge if one side only emptied a column, in a commit that proves nothing', async () => {
    const emptied = 'BEGIN; CREATE VIEW v AS SELECT 1; DROP VIEW v; UPDATE t SET email = NULL; COMMIT';
    const branches = await branch('ALTER TABLE t ADD a', emptied);
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches)).toEqual(['1|Ana||', '2|Bo||', '4|Cy||']);
  });

  it('merge if the source only continued after an earlier merge', async () => {
    const branches = await branch("ALTER TABLE t ADD a; UPDATE t SET a = 'one' WHERE id = 1");
    await branches.merge();
    branches.target.run("UPDATE t SET a = 'two' WHERE id = 2");
    branches.source.run('ALTER TABLE t ADD b; UPDATE t SET b = id');
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect(lines(branches, 'SELECT a, b FROM t')).toEqual(['one|1', 'two|2', '|4']);
  });
});

it.each(['price$usd', 'ราคาต่อชิ้น', 'a\u00a0b', '"\ufeffid"'])(
  'keeps the values of an added column %s',
  async (name) => {
    const branches = await branch(
      `ALTER TABLE t ADD ${name} INT; UPDATE t SET ${name} = id`,
      'ALTER TABLE t ADD note',
    );
    await branches.merge();
    expect(branches.target.rows(`SELECT ${name} FROM t`)).toEqual([[1n], [2n], [4n]]);
  },
);

it.each(['1.50', '-1_0.50', '+1.50', '1e-5', '0x1F', '1_000', 'open$', 'ชื่อ', "x'61'", '(1.50 /* a */)'])(
  "gives the target's rows DEFAULT %s as ADD COLUMN does",
  async (initial) => {
    const migration = `ALTER TABLE t ADD extra TEXT DEFAULT ${initial}`;
    const [merged, plain] = [
      await branch(`${migration}; UPDATE t SET name = 'Al' WHERE id = 1`, WRITES),
      await branch('', `${WRITES}; ${migration}`),
    ];
    await merged.merge();
    expect(merged.target.rows('SELECT id, extra FROM t')).toEqual(
      plain.target.rows('SELECT id, extra FROM t'),
    );
  },
);
