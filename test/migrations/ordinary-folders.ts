/** Generates sound folders with the habits that resemble slips: prose about undoing, repeats, shared days and leftovers. */
import { SeededRandom } from '../support/seeded-random.ts';
import { Folder, type Files } from './folders.ts';

const INIT = [
  'CREATE TABLE item(id INTEGER PRIMARY KEY, name TEXT)',
  'CREATE TABLE cache(key PRIMARY KEY)',
  'CREATE TABLE setting(key PRIMARY KEY, value)',
  "INSERT INTO item VALUES (1, 'Tea'), (2, 'Fig')",
];
const PROSE = [
  '-- Revert migration 000',
  '-- This column may be NULL, so that it is easy to\n-- roll back.',
  '-- Tear down the helper table',
  '-- Teardown',
  '-- We undo the default of last week',
  '-- To roll back, restore a backup',
  '/* Revert the change that slowed searches down */',
  '-- Backwards compatible',
];
const CHANGES: readonly ((n: number) => readonly string[])[] = [
  () => ['DELETE FROM cache'],
  () => ['UPDATE item SET name = lower(name)'],
  () => ["INSERT OR REPLACE INTO setting VALUES ('mode', 'a')"],
  () => ['DROP TABLE IF EXISTS session', 'CREATE TABLE session(id)'],
  (n) => [`ALTER TABLE item ADD c${n}`, `UPDATE item SET c${n} = length(name) + ${n}`],
  (n) => [`ALTER TABLE item ADD c${n}`, `UPDATE "item" SET c${n} = 'text'`],
  (n) => [`INSERT INTO setting VALUES ('k${n}', 1)`, `DELETE FROM setting WHERE key = 'old${n}'`],
  (n) => [`CREATE INDEX i${n} ON item(name)`],
  (n) => [
    'CREATE TABLE helper AS SELECT id FROM item',
    `INSERT INTO setting SELECT 'n${n}', count(*) FROM helper`,
    'DROP TABLE helper',
  ],
];
const LEFTOVERS: readonly Files[] = [
  { 'metrics/0000_init.sql': 'CREATE TABLE sample(at);', 'metrics/0001_a.sql': 'ALTER TABLE sample ADD a;' },
  { 'logs/20250101120000_init.sql': 'CREATE TABLE line(text);' },
  { 'scripts/01_reset.sql': 'DELETE FROM item;' },
  { '99_wip.sql.disabled': 'DROP TABLE item;' },
  { 'schema.sql': 'CREATE TABLE item(id);' },
];

/** `sql` has the statements that must run, in order. */
export function ordinaryFolder(seed: number): { readonly files: Files; readonly sql: string } {
  const random = new SeededRandom(seed);
  const commented = (sql: string): string => (random.chance(0.25) ? `${random.pick(PROSE)}\n${sql}` : sql);
  const isByDay = random.chance(0.3);
  // Two equal files of one day are a copy.
  const unused = [...CHANGES];
  const next = () => (isByDay ? unused.splice(random.below(unused.length), 1)[0]! : random.pick(CHANGES));
  const migrations = [INIT, ...[1, 2, 3, 4, 5, 6].map((n) => next()(n).map(commented))];
  const folder = new Folder(random);
  for (const statements of migrations) folder.add(statements);
  const byDay = migrations.map((one, at) => [
    `2024030${1 + Math.floor(at / 3)}_${'abcdefg'[at]}x.sql`,
    one.join(';\n'),
  ]);
  const unlisted = folder.format === 'drizzle' ? { '0002_abandoned.sql': 'DROP TABLE item;' } : {};
  const files = isByDay ? Object.fromEntries(byDay) : { ...folder.files, ...unlisted };
  return { files: { ...files, ...random.pick(LEFTOVERS) }, sql: migrations.flat().join(';\n') };
}
