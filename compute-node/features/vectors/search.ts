/**
 * Finds the k nearest rows of a vector index, exactly. One statement on the caller's connection first scans
 * the index, whose codes bound each row's distance, and then reads from the table only the rows that may be
 * among the nearest. Being ordinary SQL, it shares the caller's transaction, memory budget and interrupts.
 *
 * Rows are ordered by distance, then by key. Rows without a distance, such as zero vectors, come last.
 */
import type { SqlValue } from '../../engine/api.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { PreparedStatement } from '../../engine/worker/sqlite/statement.ts';
import { Cutoff } from './cutoff.ts';
import { type Vector, vectorError } from './formats.ts';
import { quantize } from './index-code.ts';
import { type IndexDefinition, type Metric, parseVectorIndex, requireShape } from './index-definition.ts';
import type { Kernel } from './kernel.ts';
import { NestedFailure } from '../../engine/worker/sqlite/sql-values.ts';

/** The SQL functions of a search. Outside one, they return NULL. */
export const SEARCH_FUNCTIONS = {
  isCandidate: 'tidemark_vector_is_candidate',
  /** Returns the lower bound of the most recent candidate. */
  lowerBound: 'tidemark_vector_lower_bound',
  cutoff: 'tidemark_vector_cutoff',
} as const;

const DISTANCE_FUNCTIONS = { cosine: 'vector_distance_cos', l2: 'vector_distance_l2' } as const;
/** The layout of a query in the kernel's memory. */
const QUERY = { scale: 0, error: 8, norm: 16, factor: 24, cutoff: 32, dimensions: 40, elements: 48 } as const;
const MAX_INT16 = 0x7fff;
/** The kernel's dot product must fit into 32 bits, although each term is a multiple of up to 128. */
const MAX_ELEMENT_SUM = 0xff_ffff;
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];
const ROW = 100;
const DONE = 101;

export interface SearchRequest {
  readonly index: string;
  readonly vector: Vector;
  /** The vector as a blob. */
  readonly blob: Uint8Array;
  readonly k: number;
}

/** The state of the search that is scanning an index. */
export interface Scan {
  readonly cutoff: Cutoff;
  lowerBound: number;
}

export interface SearchEnvironment {
  readonly lib: SqliteLibrary;
  readonly kernel: Kernel;
  scan: Scan | null;
}

interface FoundIndex extends IndexDefinition {
  readonly schema: string;
}

/** A cursor over the results of one search. It must be closed. */
export class Search {
  readonly #env: SearchEnvironment;
  readonly #database: Pointer;
  #statement: PreparedStatement | null = null;
  /** The number of rows that the cursor has reached. */
  position = 0;

  constructor(env: SearchEnvironment, database: Pointer) {
    this.#env = env;
    this.#database = database;
  }

  /** The current row's key as a `sqlite3_value*`, or null after the last row. */
  get key(): Pointer | null {
    return this.#statement === null ? null : this.#env.lib.c.sqlite3_column_value(this.#statement.pointer, 0);
  }

  /** Runs the search and moves to its first row. */
  start({ index: name, vector, blob, k }: SearchRequest): void {
    this.close();
    this.position = 0;
    const index = this.#findIndex(name);
    if (index.shape === null)
      throw vectorError(
        `vector index(search): index ${name} was built by libSQL; drop it and create it again`,
      );
    requireShape(vector, index.shape, 'search');
    if (k === 0) return;
    this.#statement = this.#prepareSearch(index);
    this.#statement.bind({ args: [blob, BigInt(k)], namedArgs: [] });
    const env = this.#env;
    const outer = { scan: env.scan, query: env.kernel.query.value };
    const query = writeQuery(env.lib, vector, index.metric);
    env.kernel.query.value = query;
    env.scan = { cutoff: new Cutoff(k), lowerBound: 0 };
    try {
      // The statement sorts its result, so it has read everything when it returns the first row.
      this.next();
    } finally {
      env.scan = outer.scan;
      env.kernel.query.value = outer.query;
      env.lib.c.sqlite3_free(query);
    }
  }

  next(): void {
    if (this.#statement !== null && this.#step(this.#statement)) this.position += 1;
    else this.close();
  }

  close(): void {
    this.#statement?.finalize();
    this.#statement = null;
  }

  #findIndex(name: string): FoundIndex {
    const [, prefix, rest = ''] = /^(main|temp)\.(.*)$/is.exec(name) ?? [];
    const places: (readonly [string, string])[] = [
      ['main', name],
      prefix === undefined ? ['temp', name] : [prefix, rest],
    ];
    for (const [schema, bareName] of places) {
      const [row] = this.#rows(
        `SELECT sql FROM ${schema}.sqlite_schema WHERE type = 'index' AND name = ?1 COLLATE NOCASE AND sql NOT NULL`,
        [bareName],
      );
      const index = row === undefined ? null : parseVectorIndex(String(row[0]));
      if (index !== null) return { ...index, schema };
    }
    throw vectorError(
      `vector index(search): index not found: ${name} is not a vector index of this database`,
    );
  }

  #prepareSearch(index: FoundIndex): PreparedStatement {
    const { isCandidate, lowerBound, cutoff } = SEARCH_FUNCTIONS;
    const { expression, where } = index;
    const table = `${index.schema}.${quoted(index.table)}`;
    const key = this.#keyOf(index);
    const column = quoted(index.column);
    const filter = where === null ? 'WHERE' : `WHERE (${where}) AND`;
    const nearest = `ORDER BY ${DISTANCE_FUNCTIONS[index.metric]}(t.${column}, ?1) NULLS LAST, 1 LIMIT ?2`;
    try {
      return this.#prepare(
        `WITH candidate (id, bound) AS MATERIALIZED (
           SELECT ${key}, ${lowerBound}() FROM ${table} INDEXED BY ${quoted(index.name)}
           ${filter} ${expression} > x'' AND ${isCandidate}(${expression}))
         SELECT t.${key} FROM candidate CROSS JOIN ${table} AS t ON t.${key} = candidate.id
          WHERE candidate.bound <= ${cutoff}() ${nearest}`,
      );
    } catch (error) {
      if (!(error instanceof NestedFailure) || error.message !== 'no query solution') throw error;
      // SQLite simplifies some conditions, such as IS NOT NULL on a NOT NULL column, and then cannot match
      // them to the partial index. A scan of the table gives the same result.
      const rows = `SELECT ${key} AS "tidemark: key", ${column} FROM ${table} ${filter} ${column} NOT NULL`;
      return this.#prepare(`SELECT "tidemark: key" FROM (${rows}) AS t ${nearest}`);
    }
  }

  /** Returns the SQL for the column that identifies a row: the rowid, or the key of a WITHOUT ROWID table. */
  #keyOf({ schema, name, table }: FoundIndex): string {
    const [[column, collation] = []] = this.#rows(
      'SELECT name, coll FROM pragma_index_xinfo(?1, ?2) WHERE NOT key',
      [name, schema],
    );
    if (column !== null) return `${quoted(String(column))} COLLATE ${quoted(String(collation))}`;
    const taken = this.#rows('SELECT lower(name) FROM pragma_table_xinfo(?1, ?2)', [table, schema]).flat();
    const rowid = ROWID_NAMES.find((word) => !taken.includes(word));
    if (rowid !== undefined) return rowid;
    throw vectorError(
      `vector index(search): the columns of ${table} hide its rowid; rename one of rowid, _rowid_ and oid`,
    );
  }

  #rows(sql: string, args: readonly SqlValue[]): SqlValue[][] {
    const statement = this.#prepare(sql);
    try {
      statement.bind({ args, namedArgs: [] });
      const rows: SqlValue[][] = [];
      while (this.#step(statement)) rows.push(statement.row());
      return rows;
    } finally {
      statement.finalize();
    }
  }

  #prepare(sql: string): PreparedStatement {
    const { lib } = this.#env;
    const code = lib.withString(sql, (at) => lib.c.sqlite3_prepare_v3(this.#database, at, -1, 0, lib.out, 0));
    if (code !== 0) throw new NestedFailure(lib, this.#database);
    return new PreparedStatement(lib, lib.pointer(lib.out), 'other');
  }

  #step(statement: PreparedStatement): boolean {
    const code = this.#env.lib.c.sqlite3_step(statement.pointer);
    if (code !== ROW && code !== DONE) throw new NestedFailure(this.#env.lib, this.#database);
    return code === ROW;
  }
}

/** Quantizes the query into memory that the caller must free. */
function writeQuery(lib: SqliteLibrary, { type, values }: Vector, metric: Metric): Pointer {
  const elements = new Int16Array(values.length);
  const greatest = Math.min(MAX_INT16, Math.floor(MAX_ELEMENT_SUM / values.length));
  const { scale, error, norm } = quantize(values, elements, greatest);
  // Bit vectors that differ in n of d elements have a cosine distance of 2n / d, and SQL returns n.
  const cosineFactor = type === 'float1bit' ? values.length / 2 : 1;
  const at = lib.allocate(QUERY.elements + elements.byteLength);
  const { view } = lib;
  view.setFloat64(at + QUERY.scale, scale, true);
  view.setFloat64(at + QUERY.error, error, true);
  view.setFloat64(at + QUERY.norm, norm, true);
  view.setFloat64(at + QUERY.factor, metric === 'l2' ? 0 : cosineFactor, true);
  view.setFloat64(at + QUERY.cutoff, Number.POSITIVE_INFINITY, true);
  view.setUint32(at + QUERY.dimensions, values.length, true);
  lib.heap.set(new Uint8Array(elements.buffer), at + QUERY.elements);
  return at;
}
