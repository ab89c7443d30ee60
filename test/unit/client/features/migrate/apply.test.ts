/** The rules that keep `migrate` from losing rows or running a file twice, on plain SQLite. */
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ApplyOptions, FolderOptions } from '../../../../../client/features/migrate/api.ts';
import { applyPending } from '../../../../../client/features/migrate/apply-pending.ts';
import { readFolder } from '../../../../../client/features/migrate/folder.ts';
import { isJournalTable } from '../../../../../src/base/journal-tables.ts';
import { openDatabase } from '../../../../migrations/scenario.ts';
import { UnreliableVolume } from '../../../../migrations/unreliable-volume.ts';
import { type Files, folderWith } from '../../../../support/features/migrate/migration-folder.ts';

const TEAMS = `CREATE TABLE team(id INTEGER PRIMARY KEY, title);
  CREATE TABLE member(team REFERENCES team ON DELETE CASCADE);
  INSERT INTO team VALUES (1, 'red'), (2, 'blue'); INSERT INTO member VALUES (1), (2);`;
const ORPHAN = 'PRAGMA foreign_keys = OFF; INSERT INTO member VALUES (9);';
const REBUILD = `CREATE TABLE new_team(id INTEGER PRIMARY KEY, title NOT NULL); INSERT INTO new_team SELECT * FROM team;
  DROP TABLE team; ALTER TABLE new_team RENAME TO team;`;
const COUNTER = 'CREATE TABLE n(x); INSERT INTO n VALUES (1);';
const DOUBLE = 'UPDATE n SET x = 2 * x;';

async function volumeWith(sql: string) {
  const database = await openDatabase(null);
  onTestFinished(() => database.close());
  database.run(sql);
  const volume = new UnreliableVolume(database);
  const migrate = async (files: Files, options: ApplyOptions & FolderOptions = {}): Promise<string[]> => {
    const names: string[] = [];
    await applyPending(volume.connect, await readFolder(folderWith(files), options), options, {
      onApplied: ({ name }) => void names.push(name),
      onRetry: async () => {},
    });
    return names;
  };
  return {
    volume,
    migrate,
    list: (query: string) => database.rows(query).join(' '),
    run: (more: string) => database.run(more),
  };
}

const naming = (option: string) => ({ code: 'MIGRATION_REFUSED', nextStep: expect.stringContaining(option) });

it.each([
  ['new', '', {}],
  ['old', 'CREATE TABLE steps (name, checksum, applied_at)', {}],
  ['old, and gets a baseline', 'CREATE TABLE steps (name, checksum, applied_at)', { baseline: '1' }],
])('marks a named journal that is %s', async (_, sql, options) => {
  const { migrate, list } = await volumeWith(COUNTER + sql);
  await migrate({ '1.sql': DOUBLE }, { journal: 'steps', ...options });
  const [name = '', table = ''] = list(
    "SELECT name, tbl_name FROM sqlite_schema WHERE sql LIKE 'CREATE INDEX%'",
  ).split(',');
  expect(isJournalTable('steps', [{ name, table }])).toBe(true);
  await expect(migrate({ '1.sql': DOUBLE })).rejects.toThrow(/records its migrations in steps/);
});

describe('foreign keys', () => {
  it.each([
    REBUILD,
    `PRAGMA foreign_keys = ON; ${REBUILD}`,
    `PRAGMA foreign_keys=OFF; ${REBUILD} PRAGMA foreign_keys=ON; ${REBUILD}`,
    `${REBUILD} ALTER TABLE member RENAME TO person; ALTER TABLE person RENAME TO member`,
  ])('leave the children, and old violations, to a rebuild: %#', async (sql) => {
    const { migrate, list } = await volumeWith(TEAMS + ORPHAN);
    await migrate({ '1.sql': sql }, { foreignKeys: sql === REBUILD ? 'on' : 'check' });
    expect(list('SELECT * FROM member')).toBe('1 2 9');
  });

  const RENAME_FIRST =
    'ALTER TABLE team RENAME TO old; CREATE TABLE team(id INTEGER PRIMARY KEY, title); DROP TABLE old';

  it.each([
    RENAME_FIRST,
    `PRAGMA foreign_keys = ON; DROP TABLE team`,
    'CREATE TABLE badge (team REFERENCES taem)',
  ])('roll back a migration that leaves one without its parent table: %#', async (sql) => {
    const { migrate, list } = await volumeWith(`${TEAMS} DELETE FROM member`);
    const before = list('SELECT sql FROM sqlite_schema');
    const files = { '1.sql': sql, '2.sql': 'CREATE TABLE other (a)' };
    await expect(migrate(files)).rejects.toMatchObject(naming('--foreign-keys off'));
    expect(list('SELECT sql FROM sqlite_schema')).toBe(before);
    expect(await migrate(files, { foreignKeys: 'off' })).toEqual(['1', '2']);
  });

  it.each([
    ['CREATE TABLE badge (kind REFERENCES kind)', 'CREATE TABLE kind (id INTEGER PRIMARY KEY)'],
    [RENAME_FIRST, 'DROP TABLE member; CREATE TABLE member (team REFERENCES team)'],
  ])('may lack their parent table until a later file: %#', async (first, second) => {
    const { migrate } = await volumeWith(`${TEAMS} DELETE FROM member`);
    expect(await migrate({ '1.sql': first, '2.sql': second })).toEqual(['1', '2']);
  });

  it('may go on lacking their parent table, also in a renamed table', async () => {
    const { migrate } = await volumeWith('CREATE TABLE badge (kind REFERENCES kind)');
    expect(await migrate({ '1.sql': 'ALTER TABLE badge RENAME TO award' })).toEqual(['1']);
  });

  it('let an old violation stay in a renamed table', async () => {
    const { migrate } = await volumeWith(TEAMS + ORPHAN);
    expect(await migrate({ '1.sql': 'ALTER TABLE member RENAME TO person' })).toEqual(['1']);
  });

  it.each([
    'DELETE FROM team WHERE id = 1',
    'DROP TABLE team',
    'DELETE FROM member WHERE team = 9; DELETE FROM team WHERE id = 1',
    'ALTER TABLE member ADD captain REFERENCES team DEFAULT 7',
    'INSERT INTO log VALUES (1)',
    `PRAGMA foreign_keys = ON; DELETE FROM team WHERE id = 2; INSERT INTO team(title) VALUES ('new'); ${REBUILD}`,
  ])('stop a migration that adds a violation: %#', async (sql) => {
    const trigger = 'CREATE TABLE log(x); CREATE TRIGGER t AFTER INSERT ON log BEGIN DELETE FROM team; END;';
    const { migrate, list } = await volumeWith(TEAMS + ORPHAN + (sql.includes('log') ? trigger : ''));
    await expect(migrate({ '1.sql': sql })).rejects.toMatchObject(naming('--foreign-keys off'));
    expect(list('SELECT title FROM team')).toBe('red blue');
    expect(await migrate({ '1.sql': sql }, { foreignKeys: 'off' })).toEqual(['1']);
  });

  const BADGES = `CREATE TABLE kind(a TEXT COLLATE NOCASE, "b c", PRIMARY KEY ("b c", a) ON CONFLICT REPLACE);
    CREATE TABLE badge(x, y, FOREIGN KEY (y, x) REFERENCES Kind ON DELETE SET NULL ON UPDATE CASCADE);
    INSERT INTO kind VALUES ('p', 1), ('p', 2); INSERT INTO badge SELECT * FROM kind;`;

  it.each([
    "REPLACE INTO team VALUES ('1', 'new')",
    "INSERT INTO kind VALUES ('P', 1)",
    'UPDATE kind SET "b c" = -"b c"; UPDATE kind SET "b c" = 3 + "b c"',
    "INSERT INTO team VALUES (3, 'new'); UPDATE OR REPLACE team SET id = 1 WHERE id = 3",
    "INSERT INTO team VALUES (3, 'new'); DELETE FROM team WHERE id = 1; UPDATE team SET id = 1 WHERE id = 3",
  ])('stop a row that inherits children where the file expects a cascade: %s', async (sql) => {
    const { migrate, list } = await volumeWith(TEAMS + BADGES);
    const files = { '1.sql': `PRAGMA foreign_keys = ON;\n${sql};\n${REBUILD}` };
    await expect(migrate(files)).rejects.toThrow(/1\.sql:2: .*a file of their own/);
    expect(list('SELECT title FROM team')).toBe('red blue');
  });

  it.each([
    "REPLACE INTO team VALUES (3, 'new'), (3, 'newer')",
    "INSERT OR IGNORE INTO team VALUES (1, 'new')",
    "INSERT INTO team VALUES (1, 'new') ON CONFLICT DO UPDATE SET id = 1, title = 'new'",
    "INSERT INTO team VALUES (9, 'found')",
    "DROP TABLE team; CREATE TABLE team(id INTEGER PRIMARY KEY, title); INSERT INTO team VALUES (1, 'a'), (2, 'b')",
  ])('let a statement pass that needs no cascade: %s', async (sql) => {
    const { migrate, list } = await volumeWith(TEAMS + ORPHAN);
    await migrate({ '1.sql': `PRAGMA foreign_keys = ON; ${sql}; ${REBUILD}` });
    expect(list('SELECT * FROM member')).toBe('1 2 9');
  });

  it.each([
    ['PRAGMA foreign_keys = ON;', 'check'],
    ['', 'on'],
  ] as const)('cascade if the file or the user asks: %j, %s', async (pragma, foreignKeys) => {
    const { migrate, list } = await volumeWith(TEAMS);
    await migrate({ '1.sql': `${pragma} DELETE FROM team WHERE id = 1` }, { foreignKeys });
    expect(list('SELECT * FROM member')).toBe('2');
  });
});

describe('a migration', () => {
  it('is absent if it fails after its own COMMIT, and the error has the line', async () => {
    const { migrate, list } = await volumeWith(COUNTER);
    const files = { '1.sql': DOUBLE, '2.sql': `BEGIN; ${DOUBLE} COMMIT;\n\nSELECT nothing_here` };
    await expect(migrate(files)).rejects.toThrow(/2\.sql:3: .*no such column/);
    expect([list('SELECT x FROM n'), list('SELECT name FROM _tidemark_migrations')]).toEqual(['2', '1']);
  });

  it.each(['lose a commit', 'lose the answer to a commit'] as const)(
    'runs once if the connection must %s',
    async (kind) => {
      const { volume, migrate, list } = await volumeWith(COUNTER);
      volume.fault = { kind, after: 0 };
      expect([await migrate({ '1.sql': DOUBLE }), list('SELECT x FROM n')]).toEqual([['1'], '2']);
    },
  );

  it.each([0, 1, 2])('runs once if another command cuts in before request %i', async (after) => {
    const { volume, migrate, list } = await volumeWith(COUNTER);
    // This journal has no key that would stop a second row.
    const files = { '1_a.sql': `-- +goose Up\n${DOUBLE} PRAGMA user_version = 1;` };
    volume.fault = { kind: 'race', after, rival: async () => void (await migrate(files)) };
    expect([await migrate(files), list('SELECT x FROM n')]).toEqual([[], '2']);
  });

  it('does not begin if a later file cannot run', async () => {
    const { migrate, list } = await volumeWith(COUNTER);
    await expect(migrate({ '1.sql': DOUBLE, '2.sql': 'BEGIN' })).rejects.toThrow(/no COMMIT/);
    expect(list('SELECT x FROM n')).toBe('1');
    expect(await migrate({ '1.sql': DOUBLE, '2.sql': 'BEGIN' }, { to: '1' })).toEqual(['1']);
  });
});

describe('the journal', () => {
  const ADD = 'UPDATE n SET x = x + 1;';

  it.each([
    [
      'a changed file',
      { '2_b.sql': `${DOUBLE} -- twice`, '3_c.sql': ADD },
      '--allow-changed',
      { allowChanged: ['2'] },
      '3',
    ],
    [
      'an older file',
      { '1_a.sql': ADD, '2_b.sql': DOUBLE },
      '--allow-out-of-order',
      { allowOutOfOrder: true },
      '3',
    ],
    [
      'a file older than a removed one',
      { '1_a.sql': ADD },
      '--allow-out-of-order',
      { allowOutOfOrder: true },
      '3',
    ],
    ['a renumbered file', { '3_b.sql': DOUBLE }, '--baseline 3_b', { baseline: '3' }, '2'],
    [
      'a renamed and edited file',
      { '2_double.sql': `${DOUBLE} --` },
      '--baseline 2_double',
      { baseline: '2' },
      '2',
    ],
    [
      "another tool's folder",
      { '2_b.up.sql': DOUBLE, '3_c.up.sql': ADD },
      '--baseline',
      { baseline: '2' },
      '3',
    ],
  ])('refuses %s until an option settles it', async (_, files, option, options, expected) => {
    const { migrate, list } = await volumeWith(COUNTER);
    await migrate({ '2_b.sql': DOUBLE });
    await expect(migrate(files)).rejects.toMatchObject(naming(option));
    expect(list('SELECT x FROM n')).toBe('2');
    await migrate(files, options);
    expect(list('SELECT x FROM n')).toBe(expected);
  });

  it('accepts an applied file with other line ends', async () => {
    const { migrate } = await volumeWith(COUNTER);
    await migrate({ '1_a/migration.sql': `\ufeff${DOUBLE}\r\n` });
    expect(await migrate({ '1_a/migration.sql': `${DOUBLE}\n` })).toEqual([]);
  });

  it('is not begun over a user_version that has the number of a file', async () => {
    const { migrate } = await volumeWith(`${COUNTER} PRAGMA user_version = 1`);
    const files = { '1.sql': DOUBLE, '2.sql': ADD };
    await expect(migrate(files)).rejects.toMatchObject(naming('--baseline'));
    expect(await migrate(files, { baseline: '1' })).toEqual(['2']);
  });

  it.each([
    ['if it is missing', ['CREATE TABLE IF NOT EXISTS n (x);']],
    ['anew', ['DROP TABLE IF EXISTS n; CREATE TABLE main."N" (x);']],
    ['under another name', ['CREATE TABLE IF NOT EXISTS old (x);', 'ALTER TABLE old RENAME TO n;']],
    ['and later renames it', ['CREATE TABLE IF NOT EXISTS n (x);', 'ALTER TABLE n RENAME TO later;']],
    ['after --to', ['SELECT 1;', 'CREATE TABLE IF NOT EXISTS n (x);']],
  ])('is not begun over rows in a table that the folder creates %s', async (_, scripts) => {
    const { migrate, list } = await volumeWith(COUNTER);
    const files = Object.fromEntries(scripts.map((sql, at) => [`${at + 1}.sql`, sql]));
    await expect(migrate(files, { to: '1' })).rejects.toMatchObject(naming('--baseline'));
    expect(list('SELECT name FROM sqlite_schema')).toBe('n');
    expect(await migrate(files, { baseline: String(scripts.length) })).toEqual([]);
    expect(list('SELECT x FROM n')).toBe('1');
  });

  it.each([
    [
      'rebuilds',
      'CREATE TABLE b (x, y); INSERT INTO b SELECT x, 0 FROM n; DROP TABLE n; ALTER TABLE b RENAME TO n;',
    ],
    ['renames and replaces', 'ALTER TABLE n RENAME TO a; CREATE TABLE n (x); INSERT INTO n SELECT x FROM a;'],
    ['hides for a moment', 'CREATE TEMP TABLE n (x);'],
  ])('is begun by a file that %s a table with rows', async (_, sql) => {
    const { migrate, list } = await volumeWith(COUNTER);
    expect(await migrate({ '1.sql': sql })).toEqual(['1']);
    expect(list('SELECT x FROM main.n')).toBe('1');
  });

  it('is begun over an empty table, or if the user says that no file has run', async () => {
    const files = { '1.sql': 'CREATE TABLE IF NOT EXISTS n (x);' };
    expect(await (await volumeWith('CREATE TABLE n (x)')).migrate(files)).toEqual(['1']);
    expect(await (await volumeWith(COUNTER)).migrate(files, { baseline: 'none' })).toEqual(['1']);
  });

  it('takes no baseline in an empty volume', async () => {
    const { migrate } = await volumeWith('');
    await expect(migrate({ '1.sql': COUNTER }, { baseline: '1' })).rejects.toThrow(/has no tables/);
  });

  it("of golang-migrate is not taken for dbmate's", async () => {
    const { migrate } = await volumeWith(COUNTER);
    await migrate({ '1_a.up.sql': DOUBLE, '2_b.up.sql': ADD });
    await expect(migrate({ '1_a.sql': `-- migrate:up\n${DOUBLE}` })).rejects.toMatchObject(
      naming('--format'),
    );
  });

  it('of goose counts a migration as undone by its newest row', async () => {
    const { migrate, run, list } = await volumeWith(COUNTER);
    const files = { '00001_a.sql': `-- +goose Up\n${DOUBLE}` };
    await migrate(files, { journal: 'my versions' });
    run('INSERT INTO "my versions" (version_id, is_applied) VALUES (1, 0)');
    await migrate(files, { journal: 'my versions' });
    expect(list('SELECT version_id, is_applied FROM "my versions"')).toBe('0,1 1,1 1,0 1,1');
  });

  describe.each([
    ['golang-migrate', { '1_a.up.sql': ADD, '2_b.up.sql': DOUBLE }, 'UPDATE schema_migrations SET dirty = 1'],
    [
      'Prisma',
      { '1_a/migration.sql': ADD, '2_b/migration.sql': DOUBLE },
      "UPDATE _prisma_migrations SET finished_at = NULL WHERE migration_name = '2_b'",
    ],
  ])('of %s, if it is dirty,', (_, files, spoil) => {
    it.each([
      ['applied', []],
      ['rolled-back', ['2_b']],
    ] as const)('needs --resolve %s', async (resolve, expected) => {
      const { migrate, run } = await volumeWith(COUNTER);
      await migrate(files);
      run(spoil);
      await expect(migrate(files)).rejects.toMatchObject(naming(`--resolve ${resolve}`));
      expect([await migrate(files, { resolve }), await migrate(files)]).toEqual([expected, []]);
    });
  });
});
