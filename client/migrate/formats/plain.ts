/** Numbered SQL files of no particular tool, with a journal of Tidemark's own. */
import { sha256 } from './source-file.ts';
import { type Format, type Migration, migrationsMatching, numberOf, sectionsBetween } from './format.ts';

/** Programs are listed too, so that they are refused and not skipped. */
const NUMBERED_FILE = /^([Vv]?\d[^/]*)\.(?:sql|[cm]?[jt]s|py|rb|go|sh)$/i;
/** The lines with which node-sqlite, sql-migrate and tern begin the part of a file that undoes it. */
const DOWN_MARKERS =
  /^--[ \t]*(?:\+migrate[ \t]+down\b.*|down[ \t]*$)|^---- create above \/ drop below ----/gim;

export const PLAIN: Format = {
  name: 'plain',
  journal: '_tidemark_migrations',
  columns: ['name', 'checksum', 'applied_at'],
  recognizes: () => false,
  migrationsIn: (listing) => {
    const all = migrationsMatching(listing, NUMBERED_FILE);
    return all.filter((migration) => !isUndoing(migration, all));
  },
  sectionsOf: ({ text }) => sectionsBetween(text, DOWN_MARKERS, true, () => false),
  entriesOf: (rows) => rows.map((row) => ({ key: String(row.name), checksum: String(row.checksum) })),
  create: (table) => [
    `CREATE TABLE ${table} (name TEXT PRIMARY KEY NOT NULL, checksum TEXT NOT NULL, applied_at TEXT NOT NULL)`,
  ],
  record: (table, { name, file }) => [
    {
      sql: `INSERT INTO ${table} (name, checksum, applied_at) VALUES (?, ?, ?)`,
      args: [name, sha256(file.text.replaceAll('\r\n', '\n')), new Date().toISOString()],
    },
  ],
};

/** `3_users.down` undoes a migration. So does `3_users_down` beside another 3, but not a lone `3_drill_down`. */
function isUndoing({ name }: Migration, all: readonly Migration[]): boolean {
  if (/\.(?:down|undo|rollback)(?:\.|$)/i.test(name)) return true;
  return (
    /[-_](?:down|undo|rollback)$/i.test(name) &&
    all.some((other) => other.name !== name && numberOf(other.name) === numberOf(name))
  );
}
