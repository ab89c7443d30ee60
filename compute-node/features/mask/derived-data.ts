/** Removes the old values that SQLite keeps in live rows of its own after the rows that they came from have changed. */
import { badRequest } from '../../../src/base/errors.ts';
import { SqlFailure } from '../../engine/api.ts';
import { scrubIndex } from './scrub-indexes.ts';
import { quoted } from '../../engine/sql/names.ts';
import { type RawIndex, rawIndexesOf } from '../../engine/sql/raw-indexes.ts';
import {
  VIRTUAL_TABLES,
  type VirtualTableDefinition,
  virtualTableOf,
} from '../../engine/sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';

const TABLES = "SELECT name, sql FROM main.sqlite_schema WHERE type = 'table'";
const INDEXED = 'temp._tidemark_indexed';
const WORDS = 'temp._tidemark_words';

/** Throws BAD_REQUEST for a full-text index that it cannot rebuild. */
export function scrubDerivedData(db: PlainDatabase): void {
  for (const index of rawIndexesIn(db)) if (index.kind !== 'text') scrub(db, index);
  for (const [name, sql] of db.query(VIRTUAL_TABLES).map((row) => row.map(String) as [string, string])) {
    const definition = virtualTableOf(sql);
    const { module, options } = definition;
    if (module !== 'fts5') continue;
    // An index keeps the words of changed rows until it merges its segments, and for ever if no trigger updates it.
    if (options.content === '' && db.query(`SELECT 1 FROM ${quoted(`${name}_idx`)} LIMIT 1`).length > 0)
      throw badRequest(
        `the full-text index ${name} may have original words, and no content to rebuild it from`,
        {
          nextStep: `End the mask with INSERT INTO ${quoted(name)}(${quoted(name)}) VALUES ('delete-all'), and fill the index in the masked volume.`,
        },
      );
    rebuild(db, name, definition);
  }
}

/** An index of external content may leave rows out on purpose, such as drafts. Its table of sizes lists the others, or else its words do. */
function rebuild(db: PlainDatabase, index: string, { columns, options }: VirtualTableDefinition): void {
  const { content, content_rowid: key = 'rowid', columnsize } = options;
  const [table, names] = [`main.${quoted(index)}`, columns.map(quoted).join()];
  const command = (text: string): string => `INSERT INTO ${table}(${quoted(index)}) VALUES ('${text}');`;
  const listRows =
    columnsize === '0'
      ? `CREATE VIRTUAL TABLE ${WORDS} USING fts5vocab(main, ${quoted(index)}, instance);
        CREATE TABLE ${INDEXED} AS SELECT DISTINCT doc FROM ${WORDS}; DROP TABLE ${WORDS}`
      : `CREATE TABLE ${INDEXED} AS SELECT id FROM ${quoted(`${index}_docsize`)}`;
  try {
    if (!content) db.execute(command(content === '' ? 'delete-all' : 'rebuild'));
    else
      db.execute(`${listRows}; ${command('delete-all')}
        INSERT INTO ${table}(rowid, ${names}) SELECT ${[key, ...columns].map((name) => `c.${quoted(name)}`)}
          FROM main.${quoted(content)} AS c WHERE c.${quoted(key)} IN ${INDEXED};
        DROP TABLE ${INDEXED}`);
  } catch (error) {
    if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
    throw badRequest(`the full-text index ${index} cannot be rebuilt: ${error.message}`, {
      nextStep: 'Make the mask drop that index, which would otherwise keep the original words.',
    });
  }
}

export function rawIndexesIn(db: PlainDatabase): readonly RawIndex[] {
  return rawIndexesOf(db.query(TABLES).map(([name, sql]) => ({ name: String(name), sql: String(sql) })));
}

export function scrub(db: PlainDatabase, index: RawIndex): void {
  const statements = scrubIndex(index);
  for (let step = statements.next(); step.done !== true;) step = statements.next(db.query(step.value));
}
