/** goose: numbered files with annotations, and a journal to which every step up or down adds a row. */
import { fileRefusal } from './errors.ts';
import { type Format, hasFileWith, numberedMigrations, upSections } from './format.ts';

const UP = /^[ \t]*--[ \t]*\+goose[ \t]+up\b/im;
const SUBSTITUTION = /^[ \t]*--[ \t]*\+goose[ \t]+envsub[ \t]+on\b/im;
const MARKERS = /^[ \t]*--[ \t]*\+goose[ \t]+(up|down|statementend)\b.*/gim;

export const GOOSE: Format = {
  name: 'goose',
  journal: 'goose_db_version',
  columns: ['version_id', 'is_applied'],
  noTransaction: /^[ \t]*--[ \t]*\+goose[ \t]+no transaction\b/im,
  naming: 'rename it like 001_name.sql, with a number above 0, at the top of the folder',
  markers: ['-- +goose Up', '-- +goose Down'],
  recognizes: (listing) => hasFileWith(listing, UP),
  // goose itself takes no file with the number 0, which stands for the empty database.
  migrationsIn: (listing) => numberedMigrations(listing, /^(0*[1-9][^/]*)(?:\.sql|(?<!_test)\.go)$/),
  sectionsOf: (file) => {
    if (!SUBSTITUTION.test(file.text)) return upSections(file, UP, MARKERS, '-- +goose Up');
    const reason = 'the file substitutes environment variables, which only goose does';
    throw fileRefusal(file.path, null, reason, 'Write the values into the file, or run it with goose.');
  },
  entriesOf: (rows) => {
    const isApplied = new Map(rows.map((row) => [String(row.version_id), Boolean(row.is_applied)]));
    return [...isApplied].flatMap(([key, applied]) => (applied && key !== '0' ? [{ key }] : []));
  },
  create: (table) => [
    `CREATE TABLE ${table} (\n\t\tid INTEGER PRIMARY KEY AUTOINCREMENT,\n\t\tversion_id INTEGER NOT NULL,\n\t\tis_applied INTEGER NOT NULL,\n\t\ttstamp TIMESTAMP DEFAULT (datetime('now'))\n\t)`,
    `INSERT INTO ${table} (version_id, is_applied) VALUES (0, 1)`,
  ],
  record: (table, { key }) => [
    { sql: `INSERT INTO ${table} (version_id, is_applied) VALUES (?, 1)`, args: [BigInt(key)] },
  ],
};
