/** The SQL behind `tidemark/level`: a table of keys and values, both blobs, which SQLite orders bytewise. */

export interface SqlStatement {
  sql: string;
  args: (Uint8Array | string | bigint)[];
}

export interface SqlResult {
  readonly rows: readonly ArrayLike<unknown>[];
}

/** The part of a client that is needed. The clients of `open()` and of `@libsql/client` both have it. */
export interface SqlClient {
  execute(statement: SqlStatement): Promise<SqlResult>;
  batch(statements: SqlStatement[], mode: 'read' | 'write'): Promise<readonly SqlResult[]>;
  transaction(mode: 'read'): Promise<SqlTransaction>;
}

export interface SqlTransaction {
  execute(statement: SqlStatement): Promise<SqlResult>;
  close(): void;
}

export type Operation =
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'del'; readonly key: Uint8Array };

export interface Bound {
  readonly key: Uint8Array;
  readonly isInclusive: boolean;
}

/** A range of keys in the order of reading: `start` is its upper bound if it is reversed. */
export interface Range {
  readonly start: Bound | null;
  readonly end: Bound | null;
  readonly isReversed: boolean;
}

/** The range options of abstract-level, with encoded keys. */
export interface RangeOptions {
  readonly gt?: Uint8Array;
  readonly gte?: Uint8Array;
  readonly lt?: Uint8Array;
  readonly lte?: Uint8Array;
  readonly reverse: boolean;
  /** -1 means no limit. */
  readonly limit: number;
}

export type Entry = readonly [key: Uint8Array, value: Uint8Array | undefined];

/** Limits on one read of a range. It has at least one entry, whatever its size. */
export interface PageLimits {
  readonly entries: number;
  readonly bytes: number;
  readonly hasValues: boolean;
}

export function rangeOf({ gt, gte, lt, lte, reverse }: RangeOptions): Range {
  const boundOf = (inclusive?: Uint8Array, exclusive?: Uint8Array): Bound | null => {
    const key = inclusive ?? exclusive;
    return key === undefined ? null : { key, isInclusive: inclusive !== undefined };
  };
  const [lower, upper] = [boundOf(gte, gt), boundOf(lte, lt)];
  return { start: reverse ? upper : lower, end: reverse ? lower : upper, isReversed: reverse };
}

export class Table {
  readonly name: string;
  readonly #client: SqlClient;
  readonly #quoted: string;

  constructor(client: SqlClient, name: string) {
    this.name = name;
    this.#client = client;
    this.#quoted = `"${name.replaceAll('"', '""')}"`;
  }

  async exists(): Promise<boolean> {
    const sql = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE NOCASE";
    return (await this.#client.execute({ sql, args: [this.name] })).rows.length > 0;
  }

  async create({ mayExist }: { readonly mayExist: boolean }): Promise<void> {
    const sql = `CREATE TABLE ${mayExist ? 'IF NOT EXISTS ' : ''}${this.#quoted}(k BLOB PRIMARY KEY, v BLOB) WITHOUT ROWID`;
    await this.#client.execute({ sql, args: [] });
  }

  /** Reads all keys from one snapshot. */
  async get(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const results = await this.#lookUp('CAST(v AS BLOB)', keys);
    return results.map(({ rows: [row] }) => (row === undefined ? undefined : bytesOf(row[0])));
  }

  async has(keys: readonly Uint8Array[]): Promise<boolean[]> {
    return (await this.#lookUp('1', keys)).map(({ rows }) => rows.length > 0);
  }

  /** Applies the operations in order, in one transaction. */
  async write(operations: readonly Operation[]): Promise<void> {
    const statements = operations.map((operation) =>
      operation.type === 'put'
        ? { sql: `REPLACE INTO ${this.#quoted}(k, v) VALUES (?, ?)`, args: [operation.key, operation.value] }
        : { sql: `DELETE FROM ${this.#quoted} WHERE k = ?`, args: [operation.key] },
    );
    await this.#run(statements, 'write');
  }

  /** Deletes the first `limit` keys of the range in one transaction, or all if `limit` is negative. */
  async clear(range: Range, limit: number): Promise<void> {
    const { where, order, args } = clausesOf(range);
    const isLimited = Number.isSafeInteger(limit) && limit >= 0;
    const limited = `k IN (SELECT k FROM ${this.#quoted} WHERE ${where} ${order} LIMIT ${limit})`;
    await this.#client.execute({
      sql: `DELETE FROM ${this.#quoted} WHERE ${isLimited ? limited : where}`,
      args,
    });
  }

  /** Begins a transaction in which all pages show one snapshot. The caller must close it. */
  snapshot(): Promise<SqlTransaction> {
    return this.#client.transaction('read');
  }

  /**
   * Returns the first entries of the range. `isLast` is true if the range has no others. The statement adds up
   * the sizes first, so that large values cannot exceed the limit of one response.
   */
  async page(
    snapshot: SqlTransaction,
    range: Range,
    limits: PageLimits,
  ): Promise<{ readonly entries: Entry[]; readonly isLast: boolean }> {
    const { where, order, args } = clausesOf(range);
    const size = limits.hasValues ? 'length(k) + coalesce(length(v), 0)' : 'length(k)';
    const value = limits.hasValues
      ? `(SELECT CAST(v AS BLOB) FROM ${this.#quoted} WHERE k = page.k)`
      : 'NULL';
    const sql = `SELECT k, ${value}, found FROM (
      SELECT k, sum(size) OVER (${order}) - size AS bytes_before, count(*) OVER () AS found
      FROM (SELECT k, ${size} AS size FROM ${this.#quoted} WHERE ${where} ${order} LIMIT ?)
    ) AS page WHERE bytes_before <= ? ${order}`;
    const { rows } = await snapshot.execute({
      sql,
      args: [...args, BigInt(limits.entries), BigInt(limits.bytes)],
    });
    const entries = rows.map(
      (row): Entry => [this.#keyOf(row[0]), limits.hasValues ? bytesOf(row[1]) : undefined],
    );
    const found = Number(rows[0]?.[2] ?? 0);
    return { entries, isLast: found < limits.entries && found === rows.length };
  }

  #lookUp(column: string, keys: readonly Uint8Array[]): Promise<readonly SqlResult[]> {
    const sql = `SELECT ${column} FROM ${this.#quoted} WHERE k = ?`;
    return this.#run(
      keys.map((key) => ({ sql, args: [key] })),
      'read',
    );
  }

  async #run(statements: SqlStatement[], mode: 'read' | 'write'): Promise<readonly SqlResult[]> {
    const [first] = statements;
    if (first === undefined) return [];
    return statements.length === 1
      ? [await this.#client.execute(first)]
      : this.#client.batch(statements, mode);
  }

  /** SQLite sorts text and numbers before all blobs, so `get` could never find such a key. */
  #keyOf(value: unknown): Uint8Array {
    if (typeof value === 'object') return bytesOf(value);
    throw new TypeError(
      `table ${this.#quoted} has a key that is not a blob; write keys with CAST(… AS BLOB)`,
    );
  }
}

function clausesOf({ start, end, isReversed }: Range): { where: string; order: string; args: Uint8Array[] } {
  const [lower, upper] = isReversed ? [end, start] : [start, end];
  const compare = (bound: Bound | null, operator: string): string[] =>
    bound === null ? [] : [`k ${operator}${bound.isInclusive ? '=' : ''} ?`];
  return {
    where: [...compare(lower, '>'), ...compare(upper, '<')].join(' AND ') || '1',
    order: isReversed ? 'ORDER BY k DESC' : 'ORDER BY k',
    args: [lower, upper].flatMap((bound) => (bound === null ? [] : [bound.key])),
  };
}

/** A NULL, which only SQL can have written, reads as an empty value. */
function bytesOf(blob: unknown): Uint8Array {
  return blob === null ? new Uint8Array(0) : new Uint8Array(blob as ArrayBuffer);
}
