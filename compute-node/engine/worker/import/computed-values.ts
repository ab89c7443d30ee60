/**
 * Verifies what else another SQLite has computed from a file's rows: stored generated columns and full-text indexes.
 * An import changes no value that a query returns, so it rebuilds only an index that has its own copy of the text.
 */
import { SqlFailure } from '../../api.ts';
import { foldName, quoted } from '../../sql/names.ts';
import { closingOf, keywordOf, namesIn, outsideParentheses, textOf } from '../../sql/syntax.ts';
import { definitionOf } from '../../sql/table-definition.ts';
import { VIRTUAL_TABLES, virtualTableOf } from '../../sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../sqlite/plain-database.ts';
import { isAboutRows } from './computed-indexes.ts';
import { isMissingExtension } from './missing-extensions.ts';
import type { RebuildBudget } from './rebuild-indexes.ts';

const STORED_COLUMNS = `
  SELECT t.name, t.sql, c.name, c.cid,
         (SELECT group_concat(l.name, ', ') FROM pragma_index_list(t.name) AS l, pragma_index_info(l.name) AS i WHERE i.cid = c.cid)
    FROM (SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 LIMIT -1) AS t,
         pragma_table_xinfo(t.name) AS c
   WHERE c.hidden = 3`;

/** Returns a note for each stored column whose values differ from its expression's. */
export function reportStoredColumns(db: PlainDatabase): readonly string[] {
  return db.query(STORED_COLUMNS).flatMap(([table, sql, name, place, indexes]) => {
    const subject = `column ${name} of table ${table}`;
    const [from, column] = [table, name].map((each) => quoted(String(each)));
    const value = `+(${expressionOf(String(sql), Number(place))})`;
    try {
      // The comparison gives the value the column's affinity, but does not round a large integer as a REAL column does.
      const count = db.query(
        `SELECT count(*) FROM ${from} NOT INDEXED WHERE ${column} COLLATE BINARY IS NOT ${value}
            AND NOT (typeof(${column}) = 'real' AND ${column} IS CAST(${value} AS REAL))`,
      )[0]?.[0];
      if (count === 0n) return [];
      const rows = count === 1n ? '1 row' : `${count} rows`;
      const affected = indexes === null ? '' : `, so index ${indexes} can give wrong results`;
      return `${subject} differs in ${rows} from what this SQLite computes${affected}: before you write to the table, run UPDATE ${from} SET ${assignmentsOf(String(sql))}`;
    } catch (error) {
      if (!isAboutRows(error)) throw error;
      return isMissingExtension(error) ? [] : `${subject} could not be verified: ${error.message}`;
    }
  });
}

/** SQLite updates a stored column's indexes only if the statement assigns one of the column's inputs. */
function assignmentsOf(createTable: string): string {
  const { columns } = definitionOf(createTable);
  const named = columns.flatMap(({ isGenerated, tokens }) =>
    isGenerated ? namesIn(tokens).map(foldName) : [],
  );
  const plain = columns.filter(({ isGenerated }) => !isGenerated);
  const inputs = plain.filter(({ name }) => named.includes(foldName(name)));
  return (inputs.length > 0 ? inputs : plain).map(({ spelling }) => `${spelling} = ${spelling}`).join(', ');
}

function expressionOf(createTable: string, column: number): string {
  const tokens = definitionOf(createTable).columns[column]?.tokens ?? [];
  const outside = outsideParentheses(tokens);
  const open = tokens.findIndex((token) => keywordOf(token) === 'AS' && outside.includes(token)) + 1;
  return textOf(createTable, tokens.slice(open + 1, closingOf(tokens, open)));
}

/** Yields notes for the user. A contentless index has nothing to be compared with. */
export function* rebuildTextIndexes(db: PlainDatabase, budget: RebuildBudget): Generator<string> {
  for (const [name, sql] of db.query(VIRTUAL_TABLES)) {
    const { module, options } = virtualTableOf(String(sql));
    if (module !== 'fts5' || options.content === '') continue;
    const table = quoted(String(name));
    if (!differs(db, table)) continue;
    const rebuild = `INSERT INTO ${table} (${table}) VALUES ('rebuild')`;
    const subject = `full-text index ${name}`;
    if (options.content !== undefined) {
      yield `${subject} does not match the rows of ${options.content}: unless it omits rows on purpose, run ${rebuild}`;
    } else if (budget.take(`${name}_data`)) {
      db.execute(rebuild);
      yield `${subject} was rebuilt, because its entries differ from what this SQLite computes`;
    } else {
      yield `${subject} is too large to rebuild during an import, but does not match its text: run ${rebuild} before you use it`;
    }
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
