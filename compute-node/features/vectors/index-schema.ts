/** Keeps the definition of a vector index consistent with the declared type of its column. */
import type { SqlValue } from '../../engine/api.ts';
import { quoted } from '../../engine/sql/names.ts';
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import { MAX_DIMENSIONS, VECTOR_TYPES, vectorError } from './formats.ts';
import {
  INDEX_FUNCTION,
  type IndexDefinition,
  parseVectorIndex,
  shapeArguments,
  type VectorShape,
} from './index-definition.ts';

type Query = (sql: string, args?: readonly SqlValue[]) => SqlValue[][];

/** Matches both spellings of a column type, such as `F32_BLOB(3)` and `FLOAT32(3)`. */
const COLUMN_TYPE = /^(?:F(\w+)_BLOB|FLOAT(\w+))\s*\(\s*(\d+)\s*\)$/i;
/** The options that Tidemark uses, then those that tune libSQL's graph and have no effect here. */
const OPTIONS = [
  /^metric=(?:cos|cosine|l2)$/i,
  /^dims=\d+$/i,
  /^elements=float(?:1bit|8|16|b16|32|64)$/i,
  /^type=diskann$/i,
  /^compress_neighbors=float(?:1bit|8|16|b16|32)$/i,
  /^(?:alpha|search_l|insert_l|max_neighbors)=[\d.e+-]+$/i,
];

/**
 * Checks a CREATE INDEX statement and returns it with the column's shape among its options. Returns null if
 * SQLite can run it unchanged. The schema must not change between this call and the statement.
 */
export function completeVectorIndex(sql: string, query: Query): string | null {
  const index = parseVectorIndex(sql);
  if (index === null) return null;
  const [table] = query(
    "SELECT schema, wr FROM pragma_table_list(?1) WHERE ?2 IS NULL OR schema = lower(?2) ORDER BY schema = 'main'",
    [index.table, index.schema],
  );
  // SQLite reports a missing table and a name that is taken, and honours IF NOT EXISTS.
  if (table === undefined) return null;
  const schema = String(table[0]);
  const taken = query(
    `SELECT 1 FROM ${quoted(schema)}.sqlite_schema WHERE type = 'index' AND name = ?1 COLLATE NOCASE`,
    [index.name],
  );
  if (taken.length > 0) return null;
  const columns = query('SELECT name = ?3 COLLATE NOCASE, type, pk FROM pragma_table_xinfo(?1, ?2)', [
    index.table,
    schema,
    index.column,
  ]);
  if (table[1] === 1n && columns.filter(([, , key]) => key !== 0n).length > 1)
    throw vectorError('vector index: unsupported for tables without ROWID and composite primary key');
  const declared = columns.find(([isIndexed]) => isIndexed === 1n)?.[1];
  if (declared === undefined)
    throw vectorError(`vector index: ${INDEX_FUNCTION} first argument must be column with vector type`);
  const shape = requireColumnShape(String(declared));
  checkOptions(index, shape);
  if (index.shape !== null) return null;
  return `${sql.slice(0, index.optionsEnd)}${shapeArguments(shape)}${sql.slice(index.optionsEnd)}`;
}

/** Throws if a column of the table no longer has the type that its vector index was built for. */
export function verifyVectorColumns(query: Query, schema: string, table: string): void {
  const indexes = query(
    `SELECT sql FROM ${quoted(schema)}.sqlite_schema WHERE type = 'index' AND tbl_name = ?1`,
    [table],
  );
  for (const [sql] of indexes) {
    const index = parseVectorIndex(String(sql));
    if (index === null || index.shape === null) continue;
    const [column] = query('SELECT type FROM pragma_table_xinfo(?1, ?2) WHERE name = ?3 COLLATE NOCASE', [
      table,
      schema,
      index.column,
    ]);
    if (isSameShape(columnShape(String(column?.[0])), index.shape)) continue;
    throw failure(
      'SQLITE_ERROR',
      `cannot change the type of ${table}.${index.column}, which has the vector index ${index.name}`,
      {
        nextStep: 'Drop the index, change the column and its values, then create the index again.',
      },
    );
  }
}

function checkOptions(index: IndexDefinition, shape: VectorShape): void {
  const unknown = index.options.find((option) => !OPTIONS.some((pattern) => pattern.test(option)));
  if (unknown !== undefined)
    throw vectorError(`vector index: invalid vector index parameter '${unknown}': invalid parameter`);
  if (index.isUnique) throw vectorError('vector index: cannot be UNIQUE');
  if (index.metric === 'l2' && shape.type === 'float1bit')
    throw vectorError('vector index: l2 distance is not supported for float1bit vectors');
  if (index.shape !== null && !isSameShape(index.shape, shape))
    throw vectorError(
      `vector index: the parameters dims and elements differ from the type of column ${index.column}; omit them`,
    );
}

function requireColumnShape(declared: string): VectorShape {
  const shape = columnShape(declared);
  if (shape === null) {
    throw failure('SQLITE_ERROR', `vector index: unexpected vector column type: ${declared}`, {
      nextStep: 'Declare the column with a vector type and its dimensions, such as F32_BLOB(384).',
    });
  }
  if (shape.dimensions === 0)
    throw vectorError(`vector index: vector column must have non-zero dimension for index: ${declared}`);
  if (shape.dimensions > MAX_DIMENSIONS)
    throw vectorError(
      `vector index: max vector dimension exceeded: ${declared}; the limit is ${MAX_DIMENSIONS}`,
    );
  return shape;
}

/** Returns the shape that a column's declared type states, or null if it is not a vector type. */
export function columnShape(declared: string): VectorShape | null {
  const [, inBlobForm, inFloatForm, dimensions] = COLUMN_TYPE.exec(declared) ?? [];
  const name = `float${inBlobForm ?? inFloatForm}`.toLowerCase();
  const type = VECTOR_TYPES.find((known) => known === name);
  return type === undefined ? null : { type, dimensions: Number(dimensions) };
}

function isSameShape(a: VectorShape | null, b: VectorShape): boolean {
  return a?.type === b.type && a.dimensions === b.dimensions;
}
