/** A merge does not apply a migration that both sides have run, and loses none of the writes around it. */
import { describe, expect, it } from 'vitest';
import { type Branches, contentsOf, databaseFrom } from '../../../../support/features/diff/plain-merge.ts';
import { branchesAsIs, branchesOf, expectRejected, lines, rebuild } from './merge-cases.ts';

const COLUMNS = 'id INTEGER PRIMARY KEY, name TEXT, mail INTEGER';
const TABLES = `CREATE TABLE t (${COLUMNS}); INSERT INTO t VALUES (1, 'a', 0), (2, 'b', 0), (3, 'c', 1);
  CREATE TABLE voucher (id TEXT PRIMARY KEY, owner REFERENCES t, cents);
  CREATE TABLE role (id INTEGER PRIMARY KEY, name); CREATE TABLE note (id INTEGER PRIMARY KEY, role REFERENCES role)`;
const BASE = `${TABLES}; CREATE TABLE _tidemark_migrations (name TEXT PRIMARY KEY, checksum, applied_at)`;
const INVERT = 'UPDATE t SET mail = NOT mail';
const VOUCHERS = 'INSERT INTO voucher SELECT hex(randomblob(8)), id, 500 FROM t';
const FLIP = 'UPDATE t SET mail = 1 WHERE id = 1';
const NOTE = 'INSERT INTO note VALUES (1, NULL)';

const add = (id: number): string => `INSERT INTO t VALUES (${id}, 'new', 0)`;
const commit = (...statements: string[]): string => ['BEGIN', ...statements, 'COMMIT'].join(';\n');
const entry = (name = 'one', checksum = name): string =>
  `INSERT INTO _tidemark_migrations VALUES ('${name}', '${checksum}', random())`;
const run = (sql: string, name?: string): string => commit(sql, entry(name));
const owners = (branches: Branches): string => lines(branches, 'SELECT owner FROM voucher ORDER BY 1').join();
const flags = (branches: Branches): string => lines(branches, 'SELECT mail FROM t ORDER BY id').join();

describe.each([
  ['an update', INVERT],
  ['a delete', 'DELETE FROM t WHERE mail = 0 AND id = 1'],
  ['a rebuild', rebuild(`${COLUMNS} NOT NULL`, 'id, name, NOT mail')],
  ['derived rows', "INSERT INTO voucher SELECT 'v' || id, id, mail FROM t"],
])('with %s on both sides', (_, sql) => {
  const late = 'UPDATE t SET mail = 0 WHERE id = 2; DELETE FROM voucher WHERE owner = 2';
  it.each([
    ['before it on one side', [FLIP, ''], ['', '']],
    [
      'before and after it on one side',
      [`${FLIP}; ${add(8)}`, `${late}; UPDATE t SET name = 'x' WHERE id = 8`],
      ['', ''],
    ],
    ['before it on one side and after it on the other', [FLIP, ''], ['', late]],
    [
      'before it on both sides',
      [`${FLIP}; ${add(8)}`, late],
      [`DELETE FROM t WHERE id = 3; ${add(9)}`, NOTE],
    ],
    ['to another table before it', [FLIP, ''], [NOTE, late]],
  ])('writes %s give the result of SQLite in both directions', async (_, a, b) => {
    const oracle = await databaseFrom(null, [BASE, a[0], b[0], run(sql), a[1], b[1]].join(';'));
    const expected = { ...contentsOf(oracle), _tidemark_migrations: expect.anything() };
    oracle.close();
    const scripts = [a, b].map((writes) => writes.join(`; ${run(sql)};`));
    for (const [source, target] of [scripts, scripts.toReversed()]) {
      const branches = await branchesOf(BASE, source!, target);
      // If both sides wrote before, the migration may have needed the rows of both.
      const outcome = await branches.merge().catch((error: Error) => {
        expect([error.message, a[0] && b[0]]).toEqual([
          expect.stringMatching(/may have read/),
          expect.stringMatching(/./),
        ]);
        return branches.merge('abort', false, { asIs: true });
      });
      expect(outcome).toMatchObject({ applied: true, conflictCount: 0 });
      expect(contentsOf(branches.target)).toEqual(expected);
      expect(lines(branches, 'SELECT name FROM _tidemark_migrations')).toEqual(['one']);
    }
  });
});

it('merges later writes to a table that both sides have renamed', async () => {
  const rename = run('ALTER TABLE t RENAME TO u');
  const branches = await branchesOf(
    BASE,
    `${rename}; DELETE FROM u WHERE id = 1`,
    `DELETE FROM t WHERE id = 2; ${rename}`,
  );
  await branches.merge();
  expect(lines(branches, 'SELECT id FROM u')).toEqual(['3']);
});

it('merges the writes before an entry that a tool adds first and completes later', async () => {
  const migration = `${entry()}; CREATE INDEX i ON t (name); UPDATE _tidemark_migrations SET applied_at = 1`;
  const branches = await branchesOf(BASE, `${add(8)}; ${migration}`, `${add(9)}; ${migration}`);
  expect(await branches.merge()).toMatchObject({ applied: true, warnings: [] });
  expect(lines(branches, 'SELECT id FROM t WHERE id > 3')).toEqual(['8', '9']);
});

it("does not discard a change that has no counterpart in the target's run", async () => {
  const branches = await branchesOf(BASE, run(`${INVERT}; ${NOTE}`), `${FLIP}; ${run(INVERT)}`);
  expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ table: 'note' }] });
});

it('refuses if only a schema change shows the migration, and both sides have changed rows', async () => {
  const migration = `CREATE INDEX i ON t (name); ${VOUCHERS}`;
  await expectRejected(await branchesOf(BASE, migration, migration), /no journal tells a migration/);
  const branches = await branchesOf(
    BASE,
    `CREATE INDEX i ON t (name); ${NOTE}`,
    'CREATE INDEX i ON t (name)',
  );
  expect(await branches.merge()).toMatchObject({ applied: true, tables: [{ table: 'note' }] });
});

it('refuses a schema change without a record beside a shared migration', async () => {
  const source = `${run(INVERT)}; ALTER TABLE t ADD x; UPDATE t SET x = 1 WHERE id = 9`;
  await expectRejected(await branchesOf(BASE, source, `${add(9)}; ${run(INVERT)}`), /has missed the rows/);
});

it("refuses if each run has counted only its own side's rows", async () => {
  const count = run('UPDATE t SET mail = (SELECT count(*) FROM voucher WHERE owner = t.id)');
  const [source, target] = ['a', 'b'].map((id) => `INSERT INTO voucher VALUES ('${id}', 1, 5); ${count}`);
  await expectRejected(
    await branchesOf(BASE, source!, target),
    /changed table 't' and may have read 'voucher'/,
  );
});

it('refuses if only the target filled a table outside a transaction, from rows that the source had deleted', async () => {
  const fill = `CREATE TABLE copy (id PRIMARY KEY); INSERT INTO copy SELECT id FROM t WHERE mail; ${entry()}`;
  await expectRejected(await branchesOf(BASE, `DELETE FROM t WHERE id = 3; ${fill}`, fill), /table 'copy'/);
});

describe('rows with other keys in each run', () => {
  it.each(['abort', 'ours', 'theirs'] as const)(
    'stay as the target has them under the policy %s',
    async (policy) => {
      const branches = await branchesOf(BASE, `${run(VOUCHERS)}; ${NOTE}`, `${add(9)}; ${run(VOUCHERS)}`);
      const before = lines(branches, 'SELECT * FROM voucher');
      expect(await branches.merge(policy)).toMatchObject({
        applied: true,
        tables: [{ table: 'note' }],
      });
      expect(lines(branches, 'SELECT * FROM voucher')).toEqual(before);
    },
  );

  it('need a policy if the source had written before', async () => {
    const branches = await branchesAsIs(BASE, `${add(8)}; ${run(VOUCHERS)}`, `${add(9)}; ${run(VOUCHERS)}`);
    const nextStep = expect.stringContaining('--policy ours');
    expect(await branches.merge('theirs')).toMatchObject({ applied: false, nextStep });
    expect(await branches.merge('ours')).toMatchObject({ applied: true });
    expect(owners(branches)).toBe('1,2,3,8,9');
  });

  it.each([
    [VOUCHERS, 'DELETE FROM voucher WHERE owner = 1'],
    [VOUCHERS, 'UPDATE voucher SET cents = 0'],
    ["INSERT INTO role (name) VALUES ('guest')", 'INSERT INTO note VALUES (1, 1)'],
  ])('conflict with a later write: %s; %s', async (sql, write) => {
    const branches = await branchesOf(
      BASE,
      `${run(sql)}; ${write}`,
      `INSERT INTO role VALUES (1, 'admin'); ${run(sql)}`,
    );
    expect(await branches.merge('theirs')).toMatchObject({ applied: false });
  });
});

describe('a row that both sides wrote before the migration', () => {
  it('gets the columns of both if the migration changed neither', async () => {
    const [source, target] = ["name = 'x'", 'age = 9'].map(
      (set) => `UPDATE t SET ${set} WHERE id = 1; ${run(INVERT)}`,
    );
    const branches = await branchesOf(`${BASE}; ALTER TABLE t ADD age`, source!, target);
    await branches.merge();
    expect(lines(branches)[0]).toBe('1|x|1|9');
  });

  it.each([INVERT, `${INVERT}; ALTER TABLE t ADD age`])(
    'is a conflict otherwise, and keeps its children: %s',
    async (sql) => {
      const target = `INSERT INTO t VALUES (8, 'other', 1); ${run(sql)}`;
      const branches = await branchesAsIs(
        BASE,
        `${add(8)}; INSERT INTO voucher VALUES ('v', 8, 1); ${run(sql)}`,
        target,
      );
      expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ key: [8n] }] });
      expect((await branches.merge('ours')).conflicts).toContainEqual(
        expect.objectContaining({ isReassigned: true }),
      );
      await branches.merge('theirs');
      expect(lines(branches, 'SELECT id, name, mail FROM t')[3]).toBe('8|new|1');
    },
  );
});

describe('several migrations', () => {
  const source = `${run(VOUCHERS)}; ${run(INVERT, 'two')}`;

  it('are refused until the target has run all of them', async () => {
    const branches = await branchesOf(BASE, source, `${run(VOUCHERS)}; ${FLIP}`);
    await expectRejected(branches, /carries no migration/);
    branches.commit('target', run(INVERT, 'two'));
    expect(await branches.merge()).toMatchObject({ applied: true });
    expect([owners(branches), flags(branches)]).toEqual(['1,2,3', '0,1,0']);
  });

  it.each([
    ['ran outside a transaction', `${VOUCHERS}; ${entry()}`, `${VOUCHERS}; ${entry()}`],
    ['ran outside a transaction in the source', `${INVERT}; ${entry()}`, `${FLIP}; ${run(INVERT)}`],
  ])('are refused if they %s', async (_, theirs, ours) => {
    await expectRejected(await branchesOf(BASE, theirs, ours), /cannot be told from the other writes/);
  });

  it.each([
    ['a number', 'PRAGMA user_version = 2', 'PRAGMA user_version = 2'],
    ['a name, with other checksums', entry('one', 'x'), entry('one', 'y')],
  ])('are not taken for the same because of %s', async (_, theirs, ours) => {
    const branches = await branchesOf(BASE, commit(INVERT, theirs), commit('UPDATE t SET mail = 7', ours));
    expect(await branches.merge()).toMatchObject({ applied: false, conflictCount: 3 });
  });
});

it("does not give the target's references to a row that the source inserted before the migration", async () => {
  const guest = run("INSERT INTO role (name) VALUES ('guest')");
  const branches = await branchesOf(
    BASE,
    `INSERT INTO role VALUES (1, 'admin'); ${guest}`,
    `${guest}; INSERT INTO note VALUES (1, 1)`,
  );
  for (const policy of ['abort', 'theirs'] as const)
    expect(await branches.merge(policy)).toMatchObject({ applied: false });
});

it('does not discard an insert in the commit of a migration that only updates', async () => {
  const branches = await branchesOf(BASE, run(`${INVERT}; ${add(8)}`), run(INVERT));
  expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ key: [8n] }] });
});

describe('a write in the transaction of a migration with a checksum', () => {
  const base = `${BASE}; CREATE TABLE log (line); CREATE VIRTUAL TABLE f USING fts5(x)`;

  it.each([
    [add(8), add(9), ''],
    [add(8), add(9), add(7)],
    [FLIP, 'UPDATE t SET mail = 7 WHERE id = 2', NOTE],
    ['DELETE FROM t WHERE id = 1', 'DELETE FROM t WHERE id = 2', ''],
    ['INSERT INTO log VALUES (1)', 'INSERT INTO log VALUES (2)', ''],
  ])('is a conflict, even with --as-is: %s; %s, after "%s"', async (sql, write, earlier) => {
    const branches = await branchesAsIs(base, run(`${sql}; ${write}`), `${earlier}; ${run(sql)}`);
    expect(await branches.merge()).toMatchObject({ applied: false, conflictCount: 1 });
  });

  it('is a conflict if an earlier write may hide it, in a journal that `tidemark migrate` does not write', async () => {
    const record = "INSERT INTO _sqlx_migrations VALUES (2, 'c0ffee')";
    const branches = await branchesOf(
      `${TABLES}; CREATE TABLE _sqlx_migrations (version, checksum)`,
      commit(INVERT, 'UPDATE t SET mail = 7 WHERE id = 1', record),
      `${FLIP}; ${commit(INVERT, record)}`,
    );
    expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ key: [1n] }] });
  });

  it.each([
    ['ALTER TABLE t ADD b DEFAULT 7', 'SELECT DISTINCT b FROM t'],
    ['INSERT INTO f VALUES (7)', 'SELECT x FROM f'],
    ['PRAGMA user_version = 7', 'PRAGMA user_version'],
  ])('is merged if it is %s', async (write, query) => {
    const branches = await branchesOf(base, run(`ALTER TABLE t ADD a; ${write}`), run('ALTER TABLE t ADD a'));
    await branches.merge();
    expect(lines(branches, query)).toEqual(['7']);
  });

  it.each([
    [INVERT, `${add(9)}; UPDATE t SET name = 'x'`],
    ['UPDATE t SET mail = random()', 'DELETE FROM t WHERE id = 1'],
  ])('is not presumed for %s after %s', async (sql, earlier) => {
    const branches = await branchesOf(base, run(sql), `${earlier}; ${run(sql)}`);
    expect(await branches.merge()).toMatchObject({ applied: true });
  });
});

describe('objects that an application creates on demand', () => {
  const CREATE = `CREATE TABLE IF NOT EXISTS event (id PRIMARY KEY, owner REFERENCES t);
    CREATE INDEX IF NOT EXISTS i ON event (owner)`;
  const event = (id: number): string =>
    commit(CREATE, `INSERT INTO event VALUES (${id}, 1)`, `INSERT INTO note VALUES (${id}, NULL)`);

  it.each([
    [event(8), event(9), ''],
    [event(8), `${FLIP}; ${event(9)}; UPDATE event SET owner = 2 WHERE id = 9`, ''],
    [event(8), CREATE, ''],
    [commit(CREATE, FLIP), commit(CREATE, 'UPDATE t SET mail = 7 WHERE id = 2'), ''],
    [event(8), event(9), run(INVERT)],
  ])('leave the writes beside them ordinary (%#)', async (a, b, later) => {
    const oracle = await databaseFrom(null, [BASE, a, b, later].join(';'));
    const expected = { ...contentsOf(oracle), _tidemark_migrations: expect.anything() };
    oracle.close();
    for (const [source, target] of [
      [a, b],
      [b, a],
    ]) {
      const branches = await branchesOf(BASE, `${source}; ${later}`, `${target}; ${later}`);
      await branches.merge('abort', false, { asIs: true });
      expect(contentsOf(branches.target)).toEqual(expected);
    }
  });
});

describe('a file that was edited between the runs, with a journal without checksums', () => {
  const base = `${TABLES}; CREATE TABLE schema_migrations (version PRIMARY KEY); CREATE VIRTUAL TABLE f USING fts5(x)`;
  const record = "INSERT INTO schema_migrations VALUES ('20240301093000')";
  const edited = (sql: string, added: string): Promise<Branches> =>
    branchesOf(base, commit(sql, added, record), commit(sql, record));

  it.each([0, 1])('conflicts in a row of which side %i had written another column', async (side) => {
    const scripts = [100, 10].map((factor) => commit(`UPDATE t SET mail = mail * ${factor}`, record));
    scripts[side] = `UPDATE t SET name = 'x'; ${scripts[side]}`;
    const branches = await branchesOf(base, scripts[0]!, scripts[1]);
    expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ key: [3n] }] });
  });

  it('conflicts in the rows that differ', async () => {
    const branches = await edited(add(8), add(9));
    expect(await branches.merge()).toMatchObject({ applied: false, conflicts: [{ key: [9n] }] });
  });

  it.each([
    ['ALTER TABLE t ADD b DEFAULT 7', 'SELECT DISTINCT b FROM t'],
    ['INSERT INTO f VALUES (7)', 'SELECT x FROM f'],
    ['PRAGMA user_version = 7', 'PRAGMA user_version'],
  ])('keeps the effect of %s', async (added, query) => {
    const branches = await edited('ALTER TABLE t ADD a', added);
    await branches.merge();
    expect(lines(branches, query)).toEqual(['7']);
  });
});

describe.each(['PRAGMA user_version = 1', 'ALTER TABLE role ADD x'])('ordinary writes beside %s', (mark) => {
  const set = (mail: number): string => commit(`UPDATE t SET mail = ${mail} WHERE id = 1`, mark);
  const refusal = (branches: Branches): Promise<unknown> => branches.merge().catch((error: unknown) => error);
  const NAMES_OPTION = { nextStep: expect.stringContaining('--as-is') };

  it('are merged with the option that the refusal names', async () => {
    const branches = await branchesOf(BASE, commit(add(8), mark), commit(add(9), mark));
    expect(await refusal(branches)).toMatchObject(NAMES_OPTION);
    await branches.merge('abort', false, { asIs: true });
    expect(lines(branches, 'SELECT id FROM t WHERE id > 3')).toEqual(['8', '9']);
  });

  it.each([FLIP, "UPDATE t SET name = 'x' WHERE id = 1"])('are not left out after %s', async (earlier) => {
    const scripts = [set(7), `${earlier}; ${set(5)}`];
    for (const [source, target] of [scripts, scripts.toReversed()])
      expect(await refusal(await branchesOf(BASE, source!, target))).toMatchObject(NAMES_OPTION);
  });
});

it('merges an ordinary table that looks like a journal once the user says so', async () => {
  const job = (id: number): string => `INSERT INTO migrations VALUES (${id}, 'a', 'done')`;
  const base = `CREATE TABLE migrations (id INTEGER PRIMARY KEY, name, status); ${job(1)}`;
  const branches = await branchesOf(base, job(2), job(3));
  await expectRejected(branches, /version in table 'migrations'/);
  await branches.merge('abort', false, { asIs: true });
  expect(lines(branches, 'SELECT id FROM migrations')).toEqual(['1', '2', '3']);
});

describe("an application's own journal", () => {
  const steps = [
    'CREATE TABLE steps (label, done_at)',
    "INSERT INTO steps VALUES ('invert', random())",
  ] as const;

  describe.each([
    [
      'CREATE TABLE migration_history (version TEXT PRIMARY KEY)',
      "INSERT INTO migration_history VALUES ('1.1')",
      ['migration_history'],
    ],
    [
      'CREATE TABLE AppMigrations (id INTEGER PRIMARY KEY, fileName, runOn)',
      "INSERT INTO AppMigrations VALUES (1, 'b.sql', random())",
      ['AppMigrations'],
    ],
    [
      'CREATE TABLE db_version (version, updated_at); INSERT INTO db_version VALUES (1, 0)',
      'UPDATE db_version SET version = 2, updated_at = random()',
      ['db_version'],
    ],
    [`${steps[0]}; CREATE INDEX _tidemark_journal_steps ON steps (label) WHERE 0`, steps[1], []],
    [...steps, ['STEPS']],
  ])('%s', (create, record, journals) => {
    const base = `${TABLES}; ${create}`;

    it.each([commit(INVERT, record), `${INVERT}; ${record}`])('is never carried (%#)', async (migration) => {
      const branches = await branchesOf(base, migration, add(9));
      await expect(branches.merge('abort', false, { journals })).rejects.toThrow(/carries no migration/);
    });

    it('shows a shared migration', async () => {
      const branches = await branchesOf(base, commit(INVERT, record), `${FLIP}; ${commit(INVERT, record)}`);
      expect(await branches.merge('abort', false, { journals })).toMatchObject({ applied: true });
      expect(flags(branches)).toBe('0,1,0');
    });
  });

  it.each([
    ['meta (key PRIMARY KEY, value)', "'schema_version', 2", 1],
    ['app_info (title, dbVersion)', "'shop', 2", 1],
    ['versions (version, notes)', "2, 'x'", 1],
    ['data_migrations (task, outcome)', "'invert', 'ok'", 1],
    ['phinxlog (version, migration_name, breakpoint)', "2, 'invert', 0", 1],
    ['aerich (id, version, app)', "1, '2_invert', 'shop'", 1],
    ['orders (id, status, version)', "1, 'open', 2", 0],
    ['updates (name, applied_at)', "'invert', 2", 1],
    ['candidates (name, email, applied_at)', "'a', 'b', 2", 0],
    ['settings (key PRIMARY KEY, value)', "'theme', 2", 0],
    ['audit_log (name, created_at)', "'invert', 2", 0],
    ['document_versions (document_id, version)', '1, 2', 0],
    ['changelog (description, created_at)', "'invert', 2", 0],
  ])('may be %s with the row %s: %i refusals', async (table, values, count) => {
    const record = `INSERT INTO ${table.split(' ')[0]} VALUES (${values})`;
    const branches = await branchesOf(`${TABLES}; CREATE TABLE ${table}`, commit(INVERT, record), add(9));
    const expected = count === 0 ? { applied: true } : { nextStep: expect.stringContaining('--journal') };
    expect(await branches.merge().catch((error: unknown) => error)).toMatchObject(expected);
  });

  it('must exist', async () => {
    const merged = (await branchesOf(BASE, FLIP)).merge('abort', false, { journals: ['steps'] });
    await expect(merged).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });
});
