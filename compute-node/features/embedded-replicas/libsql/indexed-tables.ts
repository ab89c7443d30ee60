/** Asks SQLite for the indexes of a database, those of constraints included, and for the columns of their tables. */
import type { EngineConnection } from '../../../engine/api.ts';
import { indexDefinitionOf } from '../../../engine/sql/index-definition.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { keywordOf, textOf } from '../../../engine/sql/syntax.ts';
import { definitionOf, type TableDefinition } from '../../../engine/sql/table-definition.ts';
import type { Token } from '../../../engine/sql/tokens.ts';
import { type Row, runQueries } from '../../../engine/volume/queries.ts';
import { INDEX_FUNCTION } from '../../vectors/index-definition.ts';
import type { IndexInput } from './doubts.ts';
import { affinityOf } from './expression.ts';

/**
 * What libSQL does with the file. An UPDATE computes a row's STORED columns again, but changes their index entries
 * only if it assigns one of their inputs. In a file that is written, they therefore need the same proof as virtual ones.
 */
export type LibsqlUse = 'read' | 'write';

interface Index {
  readonly name: string;
  readonly isConstraint: boolean;
  /** The SQL of each key, with its collation. */
  readonly keys: readonly string[];
  readonly where: string | null;
}

export interface IndexedTable {
  readonly name: string;
  /** True if the table has a rowid under that name. */
  readonly hasRowid: boolean;
  readonly columns: readonly IndexInput[];
  readonly indexes: readonly Index[];
}

const TABLES = "(SELECT name, sql FROM main.sqlite_schema WHERE type = 'table' AND rootpage > 0 LIMIT -1)";
const QUERIES = [
  `SELECT name, sql FROM main.sqlite_schema WHERE type IN ('table', 'index') AND sql NOT NULL`,
  `SELECT t.name, l.name, x.name, x.coll
     FROM ${TABLES} AS t, pragma_index_list(t.name, 'main') AS l, pragma_index_xinfo(l.name, 'main') AS x WHERE x.key`,
  `SELECT t.name, c.cid, c.name, c.type, c.dflt_value, c.hidden
     FROM ${TABLES} AS t, pragma_table_xinfo(t.name, 'main') AS c`,
].map((sql) => ({ sql, args: [] }));
const VIRTUAL = 2n;
const STORED = 3n;

export async function readIndexedTables(
  connection: EngineConnection,
  use: LibsqlUse,
): Promise<readonly IndexedTable[]> {
  const [objects = [], keys = [], columns = []] = await runQueries(connection, QUERIES);
  const definitions = new Map(objects.map(([name, sql]) => [String(name), String(sql)]));
  const columnsByTable = groupedBy(columns, 0);
  return [...groupedBy(keys, 0)].map(([name, keysOfTable]) => {
    const table = definitionOf(definitions.get(name) ?? '');
    const ofTable = (columnsByTable.get(name) ?? []).map((row) => columnOf(row, table, use));
    return {
      name,
      hasRowid: table.hasRowid && !ofTable.some((column) => isSameName(column.name, 'rowid')),
      columns: ofTable,
      indexes: [...groupedBy(keysOfTable, 1)].map(([index, rows]) =>
        indexOf(index, definitions.get(index), rows),
      ),
    };
  });
}

function groupedBy(rows: readonly Row[], column: number): ReadonlyMap<string, readonly Row[]> {
  return Map.groupBy(rows, (row) => String(row[column]));
}

function columnOf(
  [, place, name, type, defaultSql, hidden]: Row,
  { columns, isStrict }: TableDefinition,
  use: LibsqlUse,
): IndexInput {
  const isComputed = hidden === VIRTUAL || (hidden === STORED && use === 'write');
  return {
    name: String(name),
    affinity: isStrict && /^ANY$/i.test(String(type)) ? 'blob' : affinityOf(String(type)),
    generatedBy: isComputed ? (columns[Number(place)]?.generatedAs?.sql ?? '') : null,
    defaultSql: defaultSql === null ? null : String(defaultSql),
  };
}

/** The index of a constraint has no `sql`, and only columns as keys. */
function indexOf(name: string, sql: string | undefined, keyRows: readonly Row[]): Index {
  const definition = indexDefinitionOf(sql ?? '');
  const keys = keyRows.flatMap(([, , column, collation], at) => {
    const written = withoutOrder(definition?.keys[at] ?? []);
    // libSQL neither searches nor verifies the entries of Tidemark's vector indexes.
    if (
      column === null &&
      isSameName(written[0]?.text ?? '', INDEX_FUNCTION) &&
      keywordOf(written[1]) === '('
    )
      return [];
    const value = column === null ? textOf(sql ?? '', written) : quoted(String(column));
    return [`(${value}) COLLATE ${quoted(String(collation))}`];
  });
  return { name, isConstraint: sql === undefined, keys, where: definition?.where ?? null };
}

/** A column may be named `desc`, and is then the operand of the operator before it. */
function withoutOrder(key: readonly Token[]): readonly Token[] {
  const [before, last] = [key.at(-2), key.at(-1)];
  const followsOperator = before?.kind === 'symbol' && before.text !== ')';
  return /^(?:ASC|DESC)$/.test(keywordOf(last)) && !followsOperator ? key.slice(0, -1) : key;
}
