/** Implements the table-valued function `vector_top_k(index, vector, k)`. */
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { type TableCursor, TableFunction } from '../../engine/worker/sqlite/table-function.ts';
import { encodeVector, vectorError } from './formats.ts';
import { Search, type SearchEnvironment, type SearchRequest } from './search.ts';
import {
  argumentAt,
  blobOf,
  resultCodeOf,
  resultValue,
  textOf,
  VALUE,
} from '../../engine/worker/sqlite/sql-values.ts';
import { vectorOf } from './argument.ts';

const PARAMETERS = 3;
const ID_COLUMN = 3;
const ESTIMATED_ROWS = 10n;

export function topKTable(env: SearchEnvironment): TableFunction {
  return new TableFunction(env.lib, {
    declaration: 'CREATE TABLE x(idx HIDDEN, vector HIDDEN, k HIDDEN, id)',
    parameters: [0, 1, 2],
    // A high cost makes the search the outer loop of a join, so that it runs once.
    plan: ({ given }) => ({
      id: 0,
      cost: given.includes(false) ? 1e18 : 1e9,
      rows: ESTIMATED_ROWS,
      isOrdered: false,
    }),
    open: (database) => cursorOf(env.lib, new Search(env, database)),
    failureOf: resultCodeOf,
  });
}

function cursorOf(lib: SqliteLibrary, search: Search): TableCursor {
  return {
    start: (_plan, count, values) => search.start(requestOf(lib, count, values)),
    next: () => search.next(),
    isAtEnd: () => search.key === null,
    column: (context, column) => {
      if (column === ID_COLUMN && search.key !== null) resultValue(lib, context, search.key);
    },
    rowid: () => {
      const { key, position } = search;
      const isInteger = key !== null && lib.c.sqlite3_value_type(key) === VALUE.INTEGER;
      return isInteger ? lib.c.sqlite3_value_int64(key) : BigInt(position);
    },
    close: () => search.close(),
  };
}

function requestOf(lib: SqliteLibrary, count: number, values: Pointer): SearchRequest {
  const { c } = lib;
  if (count !== PARAMETERS)
    throw vectorError(`vector index(search): got ${count} parameters, expected ${PARAMETERS}`);
  const [index, query, limit] = [0, 1, 2].map((i) => argumentAt(lib, values, i)) as [
    Pointer,
    Pointer,
    Pointer,
  ];
  if (c.sqlite3_value_type(index) !== VALUE.TEXT)
    throw vectorError('vector index(search): first parameter (index) must be a string');
  const vector = vectorOf(lib, query);
  // JavaScript clients send every number as a float.
  const k = c.sqlite3_value_type(limit) <= VALUE.FLOAT ? c.sqlite3_value_double(limit) : Number.NaN;
  if (!Number.isInteger(k)) throw vectorError('vector index(search): third parameter (k) must be an integer');
  if (k < 0) throw vectorError('vector index(search): third parameter (k) must be a non-negative integer');
  const isBlob = c.sqlite3_value_type(query) === VALUE.BLOB;
  return {
    index: textOf(lib, index),
    vector,
    blob: isBlob ? new Uint8Array(blobOf(lib, query)) : encodeVector(vector.type, vector.values),
    k: Math.min(k, Number.MAX_SAFE_INTEGER),
  };
}
