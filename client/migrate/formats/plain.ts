/** Numbered SQL files of no particular tool, with a journal of Tidemark's own. */
import { statementsIn } from '../../../compute-node/engine/sql/script.ts';
import { FileError } from './errors.ts';
import { linesBetween, sha256, type SourceFile } from './source-file.ts';
import { type Format, type Migration, migrationsMatching, numberOf } from './format.ts';

/** Programs are listed too, so that they are refused and not skipped. */
const NUMBERED_FILE = /^([Vv]?\d[^/]*)\.(?:sql|[cm]?[jt]s|py|rb|go|sh)$/i;
const UNDO_WORD = /(?:^|[-_.])(?:down|undo|rollback|revert)(?:$|[-_.])/i;
const COMMENTS = /--.*|\/\*[\s\S]*?\*\//g;
/** These match the comments with which people and tools mark the halves of a file. */
const UP = /^--[-\s]*(?:\+migrate\s+|!)?ups?\b(?:\s+migration|\s+notransaction)?[-:\s]*$/i;
const DOWN = /^--[-\s]*(?:down|undo|rollback)\b(?:\s+migration)?[-:\s]*$/i;
const DOWN_AFTER_UP = /^--[-\s]*(?:down|undo|rollback)\b/i;
const DOWN_OF_A_TOOL =
  /^--[-\s]*(?:(?:\+migrate\s+|\+goose\s+|migrate:)down\b|!downs\b|\/\/\s*@undo\b|create above \/ drop below)/i;

export const PLAIN: Format = {
  name: 'plain',
  journal: '_tidemark_migrations',
  columns: ['name', 'checksum', 'applied_at'],
  recognizes: () => false,
  migrationsIn: (listing) => {
    const all = migrationsMatching(listing, NUMBERED_FILE);
    return all.filter((migration) => !isUndoing(migration, all));
  },
  sectionsOf: (file) => [{ at: 0, end: endOfUpPart(file) }],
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
    UNDO_WORD.test(name) &&
    all.some((other) => !UNDO_WORD.test(other.name) && numberOf(other.name) === numberOf(name))
  );
}

/** Returns the offset of the comment after which the statements undo the migration, or else the file's end. */
function endOfUpPart({ path, text }: SourceFile): number {
  let [from, hasUp] = [0, false];
  for (const { at, end } of statementsIn(text)) {
    for (const { 0: comment, index } of text.slice(from, at).matchAll(COMMENTS)) {
      if (DOWN_OF_A_TOOL.test(comment) || (hasUp && DOWN.test(comment))) return from + index;
      if ((hasUp ? DOWN_AFTER_UP : DOWN).test(comment)) {
        throw new FileError(
          'MIGRATION_REFUSED',
          { file: path, line: 1 + linesBetween(text, 0, from + index) },
          'it is unclear whether the statements after this comment belong to the migration, or undo it',
          'If they undo it, mark the two parts with the lines "-- Up" and "-- Down". Otherwise reword the comment.',
        );
      }
      hasUp ||= UP.test(comment);
    }
    from = end;
  }
  return text.length;
}
