/** Each refusal needs evidence: its nearest harmless folder runs, and its advice works on new and existing volumes. */
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { ApplyOptions, FolderOptions } from '../../../../../client/features/migrate/api.ts';
import { applyPending } from '../../../../../client/features/migrate/apply-pending.ts';
import { noticesOf, readFolder } from '../../../../../client/features/migrate/folder.ts';
import type { TidemarkError } from '../../../../../src/base/errors.ts';
import { contentsOf, differences, withoutJournals } from '../../../../migrations/contents.ts';
import { ordinaryFolder } from '../../../../migrations/ordinary-folders.ts';
import { openDatabase } from '../../../../migrations/scenario.ts';
import { SOUND_FOLDERS, step, STEP_TABLE, STEPS_QUERY } from '../../../../migrations/slips.ts';
import { UnreliableVolume } from '../../../../migrations/unreliable-volume.ts';
import { type Files, folderWith } from '../../../../support/features/migrate/migration-folder.ts';

type Options = ApplyOptions & FolderOptions;

async function volumeWith(sql = STEP_TABLE) {
  const database = await openDatabase(null);
  onTestFinished(() => database.close());
  database.run(sql);
  const notices: string[] = [];
  const migrate = async (files: Files, options: Options = {}): Promise<string> => {
    const folder = await readFolder(folderWith(files), options);
    notices.push(...noticesOf(folder));
    await applyPending(new UnreliableVolume(database).connect, folder, options, {
      onNotice: (text) => void notices.push(text),
    });
    return database.rows(STEPS_QUERY).join(' ');
  };
  return { database, notices, migrate };
}

const run = async (files: Files, options?: Options) => (await volumeWith()).migrate(files, options);
const { plain: PLAIN, drizzle: DRIZZLE, prisma: PRISMA, 'golang-migrate': GOLANG } = SOUND_FOLDERS;
const [ONE, TWO, CLEAR, SCALE] = [step(1), step(2), 'DELETE FROM step;', 'UPDATE step SET name = name * 10;'];
const file = (...lines: string[]): Files => ({ '1_a.sql': lines.join('\n') });
const after = (files: Files): Files => ({ '1_a.sql': ONE, ...files });
const BROKEN_VIEW = 'DROP VIEW IF EXISTS v; CREATE VIEW v AS SELECT * FROM later;';

/** The edited folder follows the advice. Both it and the harmless one must leave `steps`. */
type Refusal = [message: string, harmful: Files, harmless: Files, edited: Files, steps: string];

const OF_CONTENTS: Refusal[] = [
  [
    'it is unclear',
    file(ONE, '-- Revert', CLEAR),
    file('-- Revert migration 002', ONE),
    file('-- Up', ONE, '-- Down', CLEAR),
    '1',
  ],
  [
    'it is unclear',
    file('CREATE TABLE h AS SELECT 1;', '-- Tear down', 'DROP TABLE h;'),
    file('CREATE TABLE h(x); INSERT INTO step SELECT x FROM h;', '-- Tear down', 'DROP TABLE h;'),
    file('CREATE TABLE h AS SELECT 1; DROP TABLE h;'),
    '',
  ],
  [
    'it is unclear',
    file(ONE, SCALE, '/* Down */', 'UPDATE step SET name = name / 10;'),
    file(ONE, '-- This is hard to', '-- roll back.', SCALE),
    file(ONE, SCALE),
    '10',
  ],
  [
    'it is unclear',
    file('-- Up', '-- Donw', ONE),
    file('-- Up', '-- Done', CLEAR),
    file('-- Up', '-- Down', ONE),
    '',
  ],
  [
    'would not run',
    file('-- Up', ONE, '-- Down', '-- Up', TWO),
    file('-- Up', ONE, TWO, '-- Down', '-- Clean up', CLEAR),
    file('-- Up', ONE, TWO, '-- Down'),
    '1 2',
  ],
  [
    'either here or',
    file('-- Up', ONE, '-- Undo', TWO, '-- Down', CLEAR),
    file('-- Up', ONE, '-- Undo a default', TWO, '-- Down', CLEAR),
    file('-- Up', ONE, TWO, '-- Down', CLEAR),
    '1 2',
  ],
  [
    "marker's line",
    file(`-- migrate:up ${ONE}`),
    file('-- migrate:up transaction:false', ONE),
    file('-- migrate:up', ONE),
    '1',
  ],
  [
    'inside a comment',
    file('-- migrate:up', '/*', '-- migrate:down', '*/', ONE),
    file('-- migrate:up', '/* see migrate:down */', ONE),
    file('-- migrate:up', ONE),
    '1',
  ],
  [
    'is not a marker',
    file('-- migrate: up', ONE, '-- migrate:down'),
    file('-- migrate: up', ONE),
    file('-- migrate:up', ONE, '-- migrate:down'),
    '1',
  ],
  [
    'lacks the line',
    file('-- migrate:up', 'CREATE TABLE h(x); DROP TABLE h;'),
    file('-- migrate:up', 'CREATE TEMP TABLE h(x); DROP TABLE h;'),
    file('-- migrate:up', 'CREATE TABLE h(x);', '-- migrate:down', 'DROP TABLE h;'),
    '',
  ],
  [
    'may be a copy',
    after({ '1_a copy.sql': ONE }),
    after({ '1_a_index.sql': 'CREATE INDEX i ON step(name)' }),
    after({}),
    '1',
  ],
  ['may be a copy', after({ '3_a.sql': ONE }), after({ '2_b.sql': CLEAR, '3_a.sql': ONE }), after({}), '1'],
  [
    'may be a copy',
    { '1.sql': CLEAR, '2.sql': ONE, '3.sql': CLEAR },
    { '1.sql': CLEAR, '2.sql': CLEAR, '3.sql': ONE },
    { '1.sql': CLEAR, '2.sql': ONE },
    '1',
  ],
  [
    'may be a copy',
    after({ '2_b.sql': SCALE, '3_c.sql': SCALE }),
    after({ '2_b.sql': 'UPDATE step SET name = 5 + 5', '3_c.sql': 'UPDATE step SET name = 5 + 5' }),
    after({ '2_b.sql': SCALE }),
    '10',
  ],
  [
    'may undo',
    after({ '2_a_down.sql': CLEAR }),
    after({ '2_scale_down.sql': "DELETE FROM step WHERE name = 'x'" }),
    after({}),
    '1',
  ],
];
/** These files may be renamed only while no volume has them. */
const OF_ORDER: Refusal[] = [
  [
    'depend on their order',
    after({ '2_b.sql': SCALE, '2_c.sql': TWO }),
    after({ '2_b.sql': "UPDATE step SET name = 10 WHERE name = '1'", '2_c.sql': TWO }),
    after({ '2_b.sql': SCALE, '3_c.sql': TWO }),
    '10 2',
  ],
  [
    'opposite order',
    { '0015_a.sql': ONE, '002_b.sql': TWO },
    { '0015_a.sql': ONE + TWO, '002_b.sql': 'CREATE TABLE b(x)' },
    { '0015_a.sql': ONE, '0020_b.sql': TWO },
    '1 2',
  ],
  [
    'opposite order',
    { '20240301_a.sql': ONE, '2024-04-01_b.sql': TWO },
    { '20240301120000_a.up.sql': TWO, '20240401_b.up.sql': ONE },
    { '20240301_a.sql': ONE, '20240401_b.sql': TWO },
    '1 2',
  ],
];

async function adviceOn(files: Files, message: string): Promise<(option: string) => string[]> {
  const error = await run(files).then(
    () => expect.fail('it was not refused'),
    (thrown: TidemarkError) => thrown,
  );
  expect(error.message).toContain(message);
  return (option) =>
    new RegExp(`${option} (?:'(.*?)'|(\\S+?)[.,]?(?: |$))`)
      .exec(error.nextStep ?? '')
      ?.slice(1)
      .filter(Boolean) ?? [];
}

describe.each([...OF_CONTENTS, ...OF_ORDER])(
  'the refusal "%s" (%#)',
  (message, harmful, harmless, edited, steps) => {
    it('spares the nearest harmless folder', async () => {
      expect(await run(harmless)).toBe(steps);
    });

    it('has advice that works on a new volume, and on one that has run the folder', async () => {
      const named = await adviceOn(harmful, message);
      const asItIs = { allowUnclear: named('--allow-unclear') };
      const afterEdit = {
        allowChanged: named('--allow-changed'),
        format: named('--format')[0] as Options['format'],
      };
      const { migrate } = await volumeWith();
      const old = await migrate(harmful, asItIs);
      expect([await migrate(harmful), await migrate(harmful, asItIs)]).toEqual([old, old]);
      expect(await migrate(harmful, { ignore: named('--ignore') })).toBe(old);
      expect(await run(edited, afterEdit)).toBe(steps);
      if (!message.endsWith('order')) expect(await migrate(edited, afterEdit)).toBe(old);
    });
  },
);

it.each<[stray: string, harmless: string, renamed: string | null, sound: Files]>([
  ['new/004_s.sql', 'metrics/001_s.sql', '004_s.sql', PLAIN],
  ['004_s.sql.txt', '004_s.sql.disabled', '004_s.sql', PLAIN],
  ['000_s.sql.bak', '004_s.sql.bak', '000_s.sql', PLAIN],
  ['003_drill_down.sql', '003_s_down.sql', '003_drill.sql', PLAIN],
  ['4_s.down.sql', '3_t.down.sql', '4_s.up.sql', GOLANG],
  ['20260104120000_s.sql', '20260102000000_s.sql', '20260104120000_s/migration.sql', PRISMA],
  ['20260104120000_s/notes.md', 'about/notes.md', '20260104120000_s/migration.sql', PRISMA],
  ['0003_a.sql', '0002_a.sql', null, DRIZZLE],
])('stops at %s, but not at %s', async (stray, harmless, renamed, sound) => {
  const folder = (path: string): Files => ({ ...sound, [path]: path.endsWith('.md') ? '' : step(4) });
  expect(await run(folder(harmless))).toBe('1 2 3');
  const ignore = (await adviceOn(folder(stray), stray.replace('/notes.md', '')))('--ignore');
  const { migrate } = await volumeWith();
  for (const _ of ['new', 'existing']) expect(await migrate(folder(stray), { ignore })).toBe('1 2 3');
  if (renamed === null) return;
  expect(await run(folder(renamed))).toContain('4');
  expect(await migrate(folder(renamed), { allowOutOfOrder: true })).toBe('1 2 3 4');
});

it('only names a broken link that cannot be a migration', async () => {
  const path = folderWith(PLAIN);
  symlinkSync('gone', join(path, 'latest'));
  expect((await readFolder(path)).ignored).toEqual([join(path, 'latest')]);
});

it.each<[string, Files]>([
  ['is no marker', file('-- Revert migration 002', ONE)],
  ['repeats 1_a', { '1_a.sql': CLEAR, '2_a.sql': CLEAR }],
  [
    'runs first',
    after({ '2_b.sql': 'ALTER TABLE step ADD r; UPDATE step SET r = random() + name', '2_c.sql': SCALE }),
  ],
  [
    'runs first',
    { '1_a.sql': 'CREATE TABLE t(x); INSERT INTO t VALUES (1)', '1_b.sql': 'UPDATE t SET x = 2' },
  ],
  ['repeats 1_a', { '1_a.sql': CLEAR + BROKEN_VIEW, '2_a.sql': CLEAR + BROKEN_VIEW }],
  ['opposite order', { '0015_a.sql': ONE, '002_b.sql': '' }],
  ['0001_a.sql is not a migration', { ...DRIZZLE, '0001_a.sql': CLEAR }],
])('notes a resemblance: %s', async (notice, files) => {
  const { migrate, notices } = await volumeWith();
  await migrate(files);
  expect(notices.join()).toContain(notice);
});

describe('two files of one version', () => {
  const pair = (first: string, second: string, name = '2_c'): Files =>
    after({ '2_b.sql': first, [`${name}.sql`]: second });
  const COPY = 'CREATE TABLE n AS SELECT name FROM step; DROP TABLE step; ALTER TABLE n RENAME TO step;';
  const [COLUMN, INDEX] = ['ALTER TABLE step ADD more;', 'CREATE INDEX i ON step(name);'];
  const remove = (name: number): string => `DELETE FROM step WHERE name + 0 = ${name};`;

  it.each<[first: string, second: string, name?: string]>([
    [TWO, remove(1)],
    [remove(2) + TWO, step(3)],
    [COPY, COLUMN],
    [COPY, INDEX],
    ['CREATE TABLE h AS SELECT 5; INSERT INTO step SELECT * FROM h;', 'DROP TABLE h;'],
    [TWO, "UPDATE step SET name = 5 WHERE name = '1';", '2_b_names'],
    [`${SCALE} CREATE VIRTUAL TABLE f USING fts5(later, content = step);`, 'UPDATE step SET name = -name;'],
  ])('run as in plain SQLite: %s and %s', async (first, second, name) => {
    const { database } = await volumeWith(STEP_TABLE + ONE + first + second);
    expect(await run(pair(first, second, name))).toBe(database.rows(STEPS_QUERY).join(' '));
  });

  it.each([
    [TWO, remove(2)],
    [COLUMN, COPY],
    [INDEX, COPY],
    [remove(1), 'INSERT OR ROLLBACK INTO step(rowid) VALUES (1);'],
  ])('are refused: %s and %s', async (first, second) => {
    await expect(run(pair(first, second))).rejects.toThrow('depend on their order');
  });
});

it('gives ordinary folders the result of plain SQLite', async () => {
  for (let seed = 1; seed <= 60; seed++) {
    const { files, sql } = ordinaryFolder(seed);
    const sides = [await volumeWith(STEP_TABLE + sql), await volumeWith()] as const;
    await sides[1].migrate(files);
    const [expected, actual] = sides.map(({ database }) => withoutJournals(contentsOf(database)));
    expect(differences(expected!, actual!), `seed ${seed}`).toEqual([]);
  }
});
