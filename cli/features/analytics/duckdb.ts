/** Loads DuckDB, which is an optional dependency, and opens its databases. */
import { createRequire } from 'node:module';
import type * as DuckDb from '@duckdb/node-api';
import { TidemarkError } from '../../../src/base/errors.ts';
import { installAdvice, isInstalled } from '../../commands/optional-package.ts';

const PACKAGE = '@duckdb/node-api';
/** Earlier versions cannot change a column's type in a transaction that has deleted rows. */
const MIN_MAJOR_VERSION = 2;

let loaded: typeof DuckDb | null = null;

/** Throws UNSUPPORTED, with the command that installs DuckDB, if it is missing or too old. */
export function duckdb(): typeof DuckDb {
  if (loaded !== null) return loaded;
  const refuse = (problem: string): TidemarkError =>
    new TidemarkError('UNSUPPORTED', `tidemark analyze needs DuckDB ${problem}`, {
      nextStep: installAdvice(`${PACKAGE}@latest`),
    });
  if (!isInstalled(PACKAGE)) throw refuse('(about 100 MB), which is not installed');
  const require = createRequire(import.meta.url);
  const api = require(PACKAGE) as typeof DuckDb;
  const version = api.version();
  if (Number.parseInt(version.slice(1), 10) < MIN_MAJOR_VERSION)
    throw refuse(`${MIN_MAJOR_VERSION} or later, but ${version} is installed`);
  // The package's own decoder drops a byte-order mark from the start of every text in a result.
  const accessors = `${PACKAGE}/lib/vectors/dataAccessors.js`;
  if (isInstalled(accessors)) require(accessors).textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });
  // The package would print a time in this machine's zone.
  api.DuckDBTimestampTZValue.timezoneOffsetInMinutes = 0;
  loaded = api;
  return api;
}

/** A DuckDB instance with one connection. It starts without a file. */
export class DuckSession {
  readonly connection: DuckDb.DuckDBConnection;
  readonly #instance: DuckDb.DuckDBInstance;

  static async open(settings: Readonly<Record<string, string>>): Promise<DuckSession> {
    // By default, DuckDB downloads and runs an extension without asking when a statement needs it.
    const all = { autoinstall_known_extensions: 'false', ...settings };
    const instance = await duckdb().DuckDBInstance.create(':memory:', all);
    return new DuckSession(instance, await instance.connect());
  }

  private constructor(instance: DuckDb.DuckDBInstance, connection: DuckDb.DuckDBConnection) {
    this.#instance = instance;
    this.connection = connection;
  }

  /** Returns the number of rows that the last statement changed. */
  async run(sql: string, values?: DuckDb.DuckDBValue[]): Promise<number> {
    const result = await this.connection.run(sql, values);
    result.closeSync();
    return result.rowsChanged;
  }

  async firstRow(sql: string, values?: DuckDb.DuckDBValue[]): Promise<readonly DuckDb.DuckDBValue[]> {
    const reader = await this.connection.runAndReadAll(sql, values);
    reader.closeSync();
    return reader.getRows()[0] ?? [];
  }

  /** Rolls back an open transaction. */
  close(): void {
    this.connection.closeSync();
    this.#instance.closeSync();
  }
}

export function textLiteral(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

export interface DuckFailure {
  readonly message: string;
  /** The byte offset in the statement, if DuckDB names one. */
  readonly offset: number | null;
}

/** Reads an error of DuckDB, which is JSON under the setting `errors_as_json`. */
export function failureOf(error: unknown): DuckFailure {
  const text = error instanceof Error ? error.message : String(error);
  try {
    const { exception_message: message, position } = JSON.parse(text.slice(text.indexOf('{"')));
    if (typeof message === 'string')
      return { message, offset: position === undefined ? null : Number(position) };
  } catch {
    // The message is plain text.
  }
  return { message: text, offset: null };
}
