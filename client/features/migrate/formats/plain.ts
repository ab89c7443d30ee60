/** Numbered SQL files of no particular tool, with a journal of Tidemark's own. */
import { commentsIn } from './comments.ts';
import { hasDownWord, isDownFileOf } from './down-files.ts';
import { type Format, type Migration, migrationsMatching } from './format.ts';
import { DOWN_OF_A_TOOL } from './markers.ts';
import { isSameVersion } from './names.ts';
import { sha256 } from './source-file.ts';

/** Programs are listed too, so that they are refused and not skipped. */
const NUMBERED_FILE = /^([Vv]?\d[^/]*)\.(?:sql|[cm]?[jt]s|py|rb|go|sh)$/i;
const UNDO_WORD = /(?:^|[-_.])(?:down|undo|rollback|revert)(?:$|[-_.])/i;
/** These match the comments with which people and tools mark the halves of a file. */
const UP = /^--[-\s]*(?:\+migrate\s+|!)?ups?\b(?:\s+migration|\s+notransaction)?[-:\s]*$/i;
const DOWN = /^--[-\s]*(?:down|undo|rollback)\b(?:\s+migration)?[-:\s]*$/i;

export const PLAIN: Format = {
  name: 'plain',
  journal: '_tidemark_migrations',
  columns: ['name', 'checksum', 'applied_at'],
  recognizes: () => false,
  naming: 'rename it like 001_name.sql, at the top of the folder',
  markers: ['-- Up', '-- Down'],
  migrationsIn: (listing) => {
    const all = migrationsMatching(listing, NUMBERED_FILE);
    return all.filter((migration) => !mayBeDownFile(migration, all));
  },
  sectionsOf: ({ text }) => [{ at: 0, end: endOfUpPart(text) }],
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

/** Such a file does not run. Unless it is proven to be a down file, it is a stray. A lone `3_drill_down` runs. */
function mayBeDownFile(migration: Migration, all: readonly Migration[]): boolean {
  const { name } = migration;
  if (!hasDownWord(name)) return false;
  if (/\.(?:down|undo|rollback)(?:\.|$)/i.test(name)) return true;
  return all.some(
    (other) =>
      isDownFileOf(migration, other) ||
      (UNDO_WORD.test(name) && !UNDO_WORD.test(other.name) && isSameVersion(other.name, name)),
  );
}

/** Returns the offset of the marker after which the statements undo the migration, or else the text's end. */
export function endOfUpPart(script: string): number {
  let hasUp = false;
  for (const { text, at, isBetweenStatements } of commentsIn(script)) {
    if (!isBetweenStatements) continue;
    if (DOWN_OF_A_TOOL.test(text) || (hasUp && DOWN.test(text))) return at;
    hasUp ||= UP.test(text) && script.slice(script.lastIndexOf('\n', at) + 1, at).trim() === '';
  }
  return script.length;
}
