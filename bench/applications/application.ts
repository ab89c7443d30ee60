/** Describes an application's traffic, the clients that send it and the systems that serve it. */
import type { Row, SqlStatement } from '../ways/way.ts';

export interface Application {
  readonly title: string;
  /** Creates and fills the tables. */
  readonly schema: readonly string[];
  readonly cases: readonly Case[];
}

export interface Case {
  /** The name for --cases. */
  readonly name: string;
  readonly volumes: number;
  readonly warmUpCalls: number;
  /** Returns a call with new values. */
  next(): Call;
}

export interface Call extends SqlStatement {
  /** The number of rows in a correct response. */
  readonly rows: number;
}

/** Sends one call at a time, each to a random one of its volumes. */
export interface Caller {
  /** Resolves to the number of rows. */
  run(call: Call): Promise<number>;
  /** Resolves to the rows themselves, which can cost the client more. */
  query(call: Call): Promise<readonly Row[]>;
  close(): void;
}

/** A database that serves an application. */
export interface System {
  readonly name: string;
  /** The length of its turns, relative to the usual length. */
  readonly turnShare: number;
  /** The processes that run SQL, and those that keep the copies. Their child processes count too. */
  readonly sqlPids: readonly number[];
  readonly storagePids: readonly number[];
  connect(volumes: number, clients: number): Promise<readonly Caller[]>;
}

export function callOf(sql: string, args: SqlStatement['args'], rows: number): Call {
  return { sql, args, rows };
}

export function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

export function anyOf<T>(choices: readonly T[]): T {
  return choices[Math.floor(Math.random() * choices.length)]!;
}

/** Inserts `values` once for each `i` from 1 to `count`. */
export function fill(table: string, count: number, values: string): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) INSERT INTO ${table} SELECT ${values} FROM n`;
}

export function quoted(columns: readonly string[]): string {
  return columns.map((column) => `"${column}"`).join(', ');
}
