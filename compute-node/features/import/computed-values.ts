/**
 * Repairs what else another SQLite has computed from a file's rows: stored generated columns and full-text indexes.
 */
import { type ImportChoices, SqlFailure } from '../../engine/api.ts';
import { foldName, quoted } from '../../engine/sql/names.ts';
import { definitionOf, generatedBy } from '../../engine/sql/table-definition.ts';
import { VIRTUAL_TABLES, virtualTableOf } from '../../engine/sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { isAboutRows } from './computed-indexes.ts';
import { isMissingExtension } from './missing-extensions.ts';
import type { RebuildBudget } from './rebuild-indexes.ts';
import { FileRefused, tooLarge } from './refused.ts';

const DBCONFIG_ENABLE_TRIGGER = 1003;
const STORED_COLUMNS = `
  SELECT t.name, t.sql, c.name, c.cid
    FROM (SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 LIMIT -1) AS t,
         pragma_table_xinfo(t.name) AS c
   WHERE c.hidden = 3`;

interface StaleColumn {
  /** Names the column, and says how it differs. */
  readonly what: string;
  /** The statement that computes it again, and the condition for the rows that need it. Null if the expression fails. */
  readonly repair: { readonly update: string; readonly where: string } | null;
}

/** Yields the stored columns whose values differ from their expression's. Each is read only when it is its turn. */
function* staleColumns(db: PlainDatabase): Generator<StaleColumn> {
  for (const [table, sql, name, place] of db.query(STORED_COLUMNS)) {
    const subject = `column ${name} of table ${table}`;
    const [from, column] = [table, name].map((each) => quoted(String(each)));
    const value = `+(${generatedBy(String(sql), Number(place))})`;
    // The comparison gives the value the column's affinity, but does not round a large integer as a REAL column does.
    const where = `${column} COLLATE BINARY IS NOT ${value} AND NOT (typeof(${column}) = 'real' AND ${column} IS CAST(${value} AS REAL))`;
    try {
      const count = db.query(`SELECT count(*) FROM ${from} NOT INDEXED WHERE ${where}`)[0]?.[0];
      if (count === 0n) continue;
      yield {
        what: `${subject} differs in ${count === 1n ? '1 row' : `${count} rows`} from what this SQLite computes`,
        repair: { update: `UPDATE OR ABORT ${from} NOT INDEXED SET ${assignmentsOf(String(sql))}`, where },
      };
    } catch (error) {
      if (!isAboutRows(error)) throw error;
      if (!isMissingExtension(error))
        yield { what: `${subject} cannot be computed: ${error.message}`, repair: null };
    }
  }
}

/** Returns the warnings of a restore, which repairs nothing. */
export function reportStoredColumns(db: PlainDatabase): readonly string[] {
  return [...staleColumns(db)].map(({ what, repair }) =>
    repair === null ? what : `${what}: before you write to the table, run ${repair.update}`,
  );
}

/** Yields notes for the user. It fires no trigger, because no input of the column changes. */
export function* recomputeStoredColumns(lib: SqliteLibrary, db: PlainDatabase): Generator<string> {
  const refusal = (why: string): FileRefused =>
    new FileRefused(
      'UNSUPPORTED',
      `cannot be repaired: ${why}`,
      'Correct the rows in a copy, or make the column an ordinary one there.',
    );
  const setTriggers = (on: boolean): number =>
    lib.sqlite3.capi.sqlite3_db_config(db.pointer, DBCONFIG_ENABLE_TRIGGER as never, Number(on), 0);
  for (const { what, repair } of staleColumns(db)) {
    if (repair === null) throw refusal(what);
    setTriggers(false);
    try {
      db.execute(`PRAGMA foreign_keys = OFF; ${repair.update} WHERE ${repair.where}`);
    } catch (error) {
      throw isAboutRows(error) ? refusal(`${what}, and the new values fail: ${error.message}`) : error;
    } finally {
      setTriggers(true);
    }
    yield `${what}, and was computed again`;
  }
}

/** SQLite updates a stored column's indexes only if the statement assigns one of the column's inputs. */
function assignmentsOf(createTable: string): string {
  const { columns } = definitionOf(createTable);
  const named = columns.flatMap(({ generatedAs }) => generatedAs?.names ?? []).map(foldName);
  const plain = columns.filter(({ isGenerated }) => !isGenerated);
  const inputs = plain.filter(({ name }) => named.includes(foldName(name)));
  return (inputs.length > 0 ? inputs : plain).map(({ spelling }) => `${spelling} = ${spelling}`).join(', ');
}

/** Yields notes for the user. A contentless index has nothing to be compared with. */
export function* rebuildTextIndexes(
  db: PlainDatabase,
  budget: RebuildBudget,
  choice: ImportChoices['textIndexes'],
): Generator<string> {
  for (const [name, sql] of db.query(VIRTUAL_TABLES)) {
    const { module, options } = virtualTableOf(String(sql));
    if (module !== 'fts5' || options.content === '') continue;
    const table = quoted(String(name));
    if (!differs(db, table)) continue;
    const subject = `full-text index ${name}`;
    if (options.content !== undefined && choice === 'keep') continue;
    if (options.content !== undefined && choice === undefined) {
      throw new FileRefused(
        'BAD_REQUEST',
        `has a ${subject} that does not match the rows of ${options.content}`,
        'Import it with --text-indexes rebuild, or with --text-indexes keep if the index differs on purpose (over HTTP, text-indexes=rebuild or keep).',
      );
    }
    if (!budget.take(`${name}_data`)) throw tooLarge(`a ${subject}`);
    db.execute(`INSERT INTO ${table} (${table}) VALUES ('rebuild')`);
    yield `${subject} was rebuilt, because its entries differ from what this SQLite computes`;
  }
}

/** Returns false also if the tokenizer or the content table is missing. */
function differs(db: PlainDatabase, table: string): boolean {
  try {
    db.execute(`INSERT INTO ${table} (${table}, rank) VALUES ('integrity-check', 1)`);
    return false;
  } catch (error) {
    if (!(error instanceof SqlFailure) || !/^SQLITE_(?:ERROR|CORRUPT)$/.test(error.error.code)) throw error;
    return error.error.code === 'SQLITE_CORRUPT';
  }
}
