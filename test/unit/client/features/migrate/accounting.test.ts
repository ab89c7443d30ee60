/** Every file of a folder runs once and in order, or the command names it. Sound folders are not refused. */
import { createHash } from 'node:crypto';
import { symlinkSync } from 'node:fs';
import { join, relative } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ApplyOptions, FolderOptions } from '../../../../../client/features/migrate/api.ts';
import { applyPending } from '../../../../../client/features/migrate/apply-pending.ts';
import { noticesOf, readFolder } from '../../../../../client/features/migrate/folder.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { openDatabase } from '../../../../migrations/scenario.ts';
import { slipsOf, SOUND_FOLDERS, step, STEP_TABLE, STEPS_QUERY } from '../../../../migrations/slips.ts';
import { UnreliableVolume } from '../../../../migrations/unreliable-volume.ts';
import { type Files, folderWith } from '../../../../support/features/migrate/migration-folder.ts';

async function newVolume() {
  const database = await openDatabase(null);
  onTestFinished(() => database.close());
  database.run(STEP_TABLE);
  const { connect } = new UnreliableVolume(database);
  const steps = (): string => database.rows(STEPS_QUERY).join(' ');
  const migrate = async (files: Files, options: ApplyOptions & FolderOptions = {}): Promise<string> => {
    await applyPending(connect, await readFolder(folderWith(files), options), options);
    return steps();
  };
  return { database, steps, migrate };
}

const run = async (files: Files, options: FolderOptions = {}): Promise<string> =>
  (await newVolume()).migrate(files, options);
const inOrder = (names: readonly string[]): Files =>
  Object.fromEntries(names.map((name, at) => [`${name}.sql`, step(at + 1)]));
const naming = (advice: string) => ({ nextStep: expect.stringContaining(advice) });
const { plain: PLAIN, drizzle: DRIZZLE, prisma: PRISMA, 'golang-migrate': GOLANG } = SOUND_FOLDERS;
const SCALE = 'UPDATE step SET name = name * 10;';

describe.each(Object.entries(SOUND_FOLDERS))('a folder of %s', (_, sound) => {
  it('runs as it was meant or not at all, whatever the slip', async () => {
    const wrong: string[] = [];
    for (const [label, files] of slipsOf(sound)) {
      const { migrate, steps } = await newVolume();
      const isRight = await migrate(files).then(
        (found) => found === '1 2 3',
        (error: unknown) => error instanceof TidemarkError && Boolean(error.nextStep) && steps() === '',
      );
      if (!isRight) wrong.push(`${label}: ${steps()}`);
    }
    expect(wrong).toEqual([]);
  });

  it('runs beside other files, and names those that have SQL', async () => {
    const named = ['.004_hidden.sql', 'archive/000_first.sql', 'd1_schema.sql', 'seeds/dev/001_users.sql'];
    const silent = [
      'README.md',
      '002_notes.md',
      '002_rows.csv',
      'embed.go',
      'meta/0001_snapshot.json',
      '.DS_Store',
    ];
    const files = {
      ...sound,
      ...Object.fromEntries([
        ...named.map((path) => [path, step(9)]),
        ...silent.map((path) => [path, 'Create a file.']),
      ]),
    };
    expect(await run(files)).toBe('1 2 3');
    const { path, ignored } = await readFolder(folderWith(files));
    expect(ignored.map((one) => relative(path, one))).toEqual(named);
  });

  it.each([
    '-- Round down to whole cents',
    '-- migrate: one row for each team',
    '-- Migrate down the tree',
    '-- Migration done',
    '-- Rollback owner: the platform team',
    '-- Rollback:\n-- DROP TABLE a;',
    '-- Revert the default of last week',
    '-- Town',
    "CREATE TABLE scratch(x);\n-- Don't keep it\nDROP TABLE scratch;",
    '-- Set up',
    '-- Down migration: none',
    '-- down: drop table a',
    '-- Down migration: restore a backup',
    "SELECT '-- migrate: down';",
    'CREATE TABLE vote(\n-- up\na,\n-- down\nb);',
    'CREATE TRIGGER t AFTER DELETE ON step BEGIN\n-- up\nSELECT 1;\n-- down\nSELECT 2; END;',
  ])('runs past %j', async (prose) => {
    const [path, text] = Object.entries(sound)[1]!;
    const edited = text.replace(step(2), `SELECT 1;\n${prose}\n${step(2)}`);
    // After "-- Up", that line is a marker, and the file then has two.
    const isMarker = sound === PLAIN && prose.startsWith('-- Rollback:');
    expect(await run({ ...sound, [path]: edited }).catch(() => 'refused')).toBe(
      isMarker ? 'refused' : '1 2 3',
    );
  });
});

describe('a stray', () => {
  it.each([
    [PLAIN, '004_s.slq', step(4)],
    [PLAIN, '004_s.txt', Buffer.from(`\ufeff${step(4)}`, 'utf16le')],
    [PLAIN, '004_s.txt', Buffer.from(step(4), 'utf16le')],
    [PLAIN, '004_s.php', '<?php'],
    [PLAIN, '004_s/up.sql', step(4)],
    [PLAIN, '003_drill_down.sql', step(4)],
    [SOUND_FOLDERS.goose, '000_s.sql', `-- +goose Up\n${step(4)}`],
    [SOUND_FOLDERS.dbmate, 'users.sql', `-- migrate:up\n${step(4)}`],
    [GOLANG, '4_s.down.sql', step(4)],
    [DRIZZLE, '0004_unlisted.sql', step(4)],
  ])('stops the command until --ignore names it: %#', async (sound, path, text) => {
    const files = { ...sound, [path]: text };
    await expect(run(files)).rejects.toMatchObject(naming(`--ignore ${path}`));
    for (const ignored of [path, `${path.slice(0, 5)}*`])
      expect(await run(files, { ignore: [ignored] })).toBe('1 2 3');
  });

  it('does not stop a volume that has gone on without it', async () => {
    const { migrate } = await newVolume();
    await migrate(PLAIN, { to: '2' });
    await expect(migrate({ ...PLAIN, '002_a.slq': step(9) })).rejects.toThrow(/002_a/);
    expect(await migrate({ ...PLAIN, '001_a.slq': step(9) })).toBe('1 2 3');
  });

  it('may be a subfolder that has lost its file', async () => {
    await expect(
      run({ ...SOUND_FOLDERS['drizzle-1'], '20260104120000_s/snapshot.json': '{}' }),
    ).rejects.toThrow(/has no migration.sql/);
  });
});

it('follows links, but not in a circle, and names a broken one', async () => {
  const path = folderWith(PLAIN);
  symlinkSync(join(folderWith({ shared: step(4) }), 'shared'), join(path, '004_s.sql'));
  symlinkSync('.', join(path, 'self'));
  symlinkSync('gone', join(path, '005_s.sql'));
  await expect(readFolder(path)).rejects.toMatchObject(naming('--ignore 005_s.sql'));
  const { migrations, ignored } = await readFolder(path, { ignore: [join(path, '005_s.sql')] });
  expect([migrations.length, ignored]).toEqual([4, []]);
});

describe('names', () => {
  it.each([
    ['2024-01-10_a', '2024-03-05_add_drill_down'],
    ['2024-03-01_a', '20240401_b'],
    ['2024-03-01_2_a', '2024-03-01_10_b'],
    ['2024-08-24-000-a', '2024-08-24-0000-b'],
    ['2023-10-16-0000-a', '2023-10-23-b'],
    ['2024-03-01_a', '2024-03-01_b'],
    ['002_a', '002_b'],
    ['002_user', '002_user_index'],
    ['002_a', '002b_a'],
    ['001_a', '0002_b'],
    ['099_a', '100_b'],
    ['3_users', '4_revert_users'],
  ])('%s and %s run in that order', async (...names) => {
    expect(await run(inOrder(names))).toBe('1 2');
  });

  it.each([
    ['20240301_a', '2024-04-01_b'],
    ['2024-03-01-093000_a', '2024-03-01-1200_b'],
    ['20240301_2_a', '20240301_10_b'],
    ['31-01-2024_a', '01-02-2024_b'],
    ['12312023_a', '01012024_b'],
    ['1700000000_a', '20240101_b'],
    ['2024-10-1315-a', '2024-10-31-0000-b'],
    ['0015_a', '002_b'],
    ['1_a', '1.1_b'],
    ['1700000000000_a', '1700000001_b'],
    ['240301120000_a', '240302_b'],
  ])('%s and %s do not run in the opposite order without an option', async (...names) => {
    const { migrate } = await newVolume();
    await expect(migrate(inOrder(names))).rejects.toMatchObject(naming(`--allow-unclear ${names[1]}`));
    expect(await migrate(inOrder(names), { allowUnclear: [names[1]] })).toBe('2 1');
    expect(await migrate(inOrder(names))).toBe('2 1');
  });

  it.each([
    ['2_undo_history', '2_undo_history_down'],
    ['2_drill_down', '2_drill_down_down'],
    ['2_drill_down_up', '2_drill_down_down'],
    ['2_addUsers', '2_addUsersDown'],
    ['2_a', '2_a down'],
    ['2_add_a', '2_remove_a_rollback'],
    ['V2__a', 'U2__a'],
    ['2.do.a', '2.undo.a'],
    ['2_a', 'down/2_a'],
  ])('%s has the down file %s', async (up, down) => {
    expect(await run({ [`${up}.sql`]: step(1), [`${down}.sql`]: 'DELETE FROM step;' })).toBe('1');
  });

  it.each([
    ['2_a', '2_a.donw'],
    ['2_a', '2_a_reverse'],
    ['2_a_up', '2_a_dn'],
    ['2_a', '3_a_down'],
    ['2_add_a', '3_a_down'],
    ['2024-03-01_a', '2024-03-02_undo_b'],
  ])('%s may be undone by %s', async (up, down) => {
    const { migrate } = await newVolume();
    const files = { [`${up}.sql`]: step(1) };
    await migrate(files);
    await expect(migrate({ ...files, [`${down}.sql`]: 'DELETE FROM step;' })).rejects.toThrow(/may undo/);
  });
});

it.each(['-- To roll this back:', '-- Run this to undo the migration'])(
  'refuses a DROP of the new table after "%s"',
  async (comment) => {
    const { migrate } = await newVolume();
    await expect(migrate({ '1_a.sql': `CREATE TABLE a (x);\n${comment}\nDROP TABLE a;` })).rejects.toThrow(
      /it is unclear/,
    );
  },
);

describe('twins', () => {
  const files = { '1_a.sql': step(1), '2_cents.sql': SCALE };

  it.each([
    ['2_cents copy', SCALE],
    ['2_cents_v2', SCALE.replace('10', '10 + 0')],
    ['2_prices', `-- Cents\n${SCALE}`],
    ['3_cents', `-- Migration 3\n${SCALE}`],
    ['3_prices', `\ufeff${SCALE}\r\n`],
  ])('%s repeats an applied file only with --allow-unclear', async (name, text) => {
    const { migrate } = await newVolume();
    await migrate(files);
    const more = { ...files, [`${name}.sql`]: text };
    await expect(migrate(more, { allowOutOfOrder: true })).rejects.toThrow(`${name}.sql may be a copy`);
    expect(await migrate(more, { ignore: [`${name}.sql`] })).toBe('10');
    expect(await migrate(more, { allowUnclear: [name] })).toBe('100');
    expect(await migrate({ ...more, '4_b.sql': step(4) })).toBe('100 4');
  });

  it.each([
    '',
    'ANALYZE;',
    'DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT 1;',
    'DELETE FROM step WHERE name IS NULL;',
    'UPDATE step SET name = 0 WHERE name IS NULL;',
    "CREATE VIRTUAL TABLE IF NOT EXISTS f USING fts5(a); INSERT INTO f(f) VALUES ('rebuild');",
    'CREATE TABLE n(name); INSERT INTO n ("name") SELECT "name" FROM "step"; DROP TABLE step; ALTER TABLE n RENAME TO step;',
  ])('may both be %j', async (text) => {
    expect(await run({ ...files, '3_b.sql': text, '4_c.sql': text })).toBe('10');
  });

  it('with one version are refused while their order is open and matters', async () => {
    const { migrate } = await newVolume();
    const more = { ...files, '2_rows.sql': step(2) };
    await expect(migrate(more)).rejects.toThrow(/depend on their order/);
    await migrate(files);
    expect(await migrate(more)).toBe('10 2');
  });
});

describe('a marker', () => {
  it.each([
    [`-- Up\n${step(1)}\n-- Down\nSELECT 1;\n-- Up\n${step(2)}`, /:5: .* would not run/, '1'],
    [`-- migrate:up ${step(2)}\n${step(1)}`, /on a marker's line/, '1'],
    [`-- migrate:up\n${step(1)}\n/*\n-- migrate:down\n*/\n${step(2)}`, /:4: .*inside a comment/, '1'],
    [`-- migrate: up\n${step(1)}\n-- migrate:down\n`, /is not a marker/, '1'],
    [`${step(1)}\n-- Rollback script for 001\n${SCALE}`, /unclear/, '10'],
    [`-- migrate:up\n${step(1)}\n--\u00a0migrate:down\n${step(2)}`, /unclear/, '1 2'],
    ['-- migrate:up\nCREATE TABLE a(x);\nDROP TABLE a;', /:3: .*lacks the line/, ''],
    [`${step(1)} -- up\n${step(2)} -- down\n${step(3)}`, /unclear/, '1 2 3'],
  ])('in %j needs --allow-unclear', async (text, message, expected) => {
    await expect(run({ '1_a.sql': text })).rejects.toThrow(message);
    expect(await run({ '1_a.sql': text }, { allowUnclear: ['1'] })).toBe(expected);
  });

  it('ends a statement that lacks its semicolon', async () => {
    expect(await run({ '1_a.sql': `-- Up\n${step(1).slice(0, -1)}\n-- Down\nDROP TABLE step;` })).toBe('1');
  });

  it('of Drizzle does not count in a block comment or a string', async () => {
    const mark = '--> statement-breakpoint';
    const text = `/*\n${step(8)}${mark}\n${step(9)}\n*/ ${step(mark)}${mark} ${step(2)}`;
    expect(await run({ ...DRIZZLE, '0002_s.sql': text })).toBe(`1 ${mark} 2 3`);
  });
});

it("tells Drizzle's subfolders from Prisma's without snapshots", async () => {
  expect((await readFolder(folderWith(SOUND_FOLDERS['drizzle-1']))).journal).toBe('__drizzle_migrations');
  await expect(run({ '20260101120000_s/migration.sql': 'CREATE TABLE `a` (x);' })).rejects.toMatchObject(
    naming('--format'),
  );
});

it('accepts the short checksums of an early Prisma', async () => {
  const { migrate, database } = await newVolume();
  await migrate(PRISMA, { to: '20260101120000' });
  const short = [...createHash('sha256').update(step(1)).digest()].map((byte) => byte.toString(16)).join('');
  expect(short.length).toBeLessThan(64);
  database.run(`UPDATE _prisma_migrations SET checksum = '${short}'`);
  expect(await migrate(PRISMA)).toBe('1 2 3');
});

describe('golang-migrate', () => {
  it('has other extensions, and programs that it does not run', async () => {
    expect(
      await run({ ...GOLANG, '4_s.up.sqlite': step(4), '5_s.up..sql': step(5), '5_after.go': 'package a' }),
    ).toBe('1 2 3 4 5');
  });

  it.each([
    ['applied', '1 2 3'],
    ['rolled-back', '2 3'],
  ] as const)('has failed in its last down step, which was then %s', async (resolve, expected) => {
    const { migrate, database } = await newVolume();
    database.run(
      'CREATE TABLE schema_migrations(version, dirty); INSERT INTO schema_migrations VALUES (-1, 1)',
    );
    await expect(migrate(GOLANG)).rejects.toThrow(/the down step of 1_s was begun/);
    expect(await migrate(GOLANG, { resolve })).toBe(expected);
  });
});

it('says so if the tool would sort the numbers as text', async () => {
  const noticesFor = async (first: string) =>
    noticesOf(await readFolder(folderWith({ [first]: '-- migrate:up', '10_b.sql': '-- migrate:up' })));
  expect(await noticesFor('9_a.sql')).toEqual([expect.stringMatching(/9_a runs before 10_b, but dbmate/)]);
  expect(await noticesFor('09_a.sql')).toEqual([]);
});
