/**
 * `.dump` and `GET /dump`: SQL text that makes the same database again, in the order of the stock tool's dump: tables with
 * their rows, then what refers to them (indexes, triggers, views).
 *
 * Virtual tables. Where all that one holds can be asked for (FTS5 with its own content, R-trees), it is made
 * by its own CREATE VIRTUAL TABLE and filled row by row, which any SQLite can read back, however guarded.
 * Others (FTS5 without content or over another table's, other modules) come as the stock tool has them all:
 * an entry in sqlite_schema, written by hand under writable_schema, and the tables behind it as they are.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { MAX_SQL_BYTES } from '../../src/base/limits.ts';
import { tokensOf, withSemicolon } from '../engine/sql-tokens.ts';
import { eachExactRow } from './exact-rows.ts';
import { quoteName, sqlLiteral } from './literals.ts';
import { type DumpSource, query, type SqlClient, StatementError } from './sql-client.ts';
import { insertableColumns, listTables } from './tables.ts';

type Write = (text: string) => void | Promise<void>;

export interface DumpOptions {
  /** A LIKE pattern for table names; null for everything. */
  readonly pattern: string | null;
  /** Rows keep their rowids, also in tables without an INTEGER PRIMARY KEY. */
  readonly keepsRowids: boolean;
}

/**
 * Reads in the caller's transaction, and writes COMMIT only if the dump is complete. Resolves with the number of
 * statements that are too long for Tidemark to read back.
 */
export async function writeDump(source: DumpSource, write: Write, options: DumpOptions): Promise<number> {
  const dumper = new Dumper(source, write, options.keepsRowids);
  await write('PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n');
  await dumper.all(options.pattern);
  await write('COMMIT;\n');
  return dumper.longRows;
}

/** Adds the advice to export instead, if the dump ran out of time. */
export function explainDumpError(error: unknown): unknown {
  if (!isOutOfTime(error)) return error;
  return new TidemarkError('TIMEOUT', `the dump took too long: ${error.message}`, { nextStep: EXPORT });
}

/** The shell's `.dump`. `pattern`: a LIKE pattern for table names, null for everything. */
export async function dump(client: SqlClient, write: Write, pattern: string | null): Promise<void> {
  const isOwnTransaction = client.isAutocommit;
  // One read point for all of it.
  if (isOwnTransaction) await beginReading(client);
  let longRows: number;
  try {
    longRows = await writeDump(client, write, { pattern, keepsRowids: false });
  } catch (error) {
    await write('ROLLBACK; -- the dump ended with an error\n');
    throw explainDumpError(error);
  } finally {
    if (isOwnTransaction && !client.isAutocommit) await query(client, 'ROLLBACK');
  }
  if (longRows > 0) {
    throw new TidemarkError(
      'TOO_LARGE',
      `the dump is whole, but has statements longer than ${MAX_SQL_BYTES} bytes (${longRows}): sqlite3 reads them back, Tidemark does not`,
      { nextStep: EXPORT },
    );
  }
}

const EXPORT = '`tidemark export` writes a database file, whatever its size, and `tidemark import` reads it.';

function isOutOfTime(error: unknown): error is StatementError {
  if (!(error instanceof StatementError)) return false;
  const { code, message } = error.error;
  return code === 'TRANSACTION_TIMEOUT' || (code === 'SQLITE_INTERRUPT' && message.includes('time limit'));
}

/**
 * `READONLY` is libSQL's; a server that does not know it has a deferred transaction, which is as good while
 * nothing is written.
 */
async function beginReading(client: SqlClient): Promise<void> {
  try {
    await query(client, 'BEGIN TRANSACTION READONLY');
  } catch (error) {
    if (!(error instanceof StatementError)) throw error;
    await query(client, 'BEGIN');
  }
}

class Dumper {
  readonly #client: DumpSource;
  readonly #keepsRowids: boolean;
  readonly #write: Write;
  /** Too long to be read back here. */
  longRows = 0;
  /** The dump has said that it writes into sqlite_schema. */
  #isSchemaWritable = false;

  constructor(client: DumpSource, write: Write, keepsRowids: boolean) {
    this.#keepsRowids = keepsRowids;
    this.#client = client;
    this.#write = write;
  }

  async all(pattern: string | null): Promise<void> {
    const kinds = new Map((await listTables(this.#client)).map(({ name, kind }) => [name, kind]));
    const rows = await query(
      this.#client,
      `SELECT name, sql, ?1 IS NULL OR name LIKE ?1 FROM sqlite_schema
       WHERE type = 'table' AND sql IS NOT NULL ORDER BY name = 'sqlite_sequence', rowid`,
      [pattern],
    );
    const tables = rows.map(([name, sql, isWanted]) => ({
      name: String(name),
      sql: String(sql),
      kind: kinds.get(String(name)) ?? 'table',
      isWanted: isWanted === 1n,
    }));
    /** Those that come with the tables behind them. */
    const copied = new Set(
      tables.flatMap(({ name, sql, kind, isWanted }) =>
        kind === 'virtual' && isWanted && !canBeAsked(sql) ? [name] : [],
      ),
    );
    for (const { name, sql, kind, isWanted } of tables) {
      const isNeeded = kind === 'shadow' ? copied.has(ownerOf(name)) : isWanted;
      if (!isNeeded) continue;
      if (kind !== 'virtual') await this.#table(name, sql);
      else if (copied.has(name)) await this.#schemaEntry(name, sql);
      else await this.#virtualTable(name, sql);
    }
    const rest = await query(
      this.#client,
      `SELECT sql FROM sqlite_schema
       WHERE type IN ('index', 'trigger', 'view') AND sql IS NOT NULL AND (?1 IS NULL OR tbl_name LIKE ?1)
       ORDER BY type = 'trigger', rowid`,
      [pattern],
    );
    for (const [sql] of rest) await this.#write(`${withSemicolon(String(sql))}\n`);
    if (this.#isSchemaWritable) await this.#write('PRAGMA writable_schema=RESET;\n');
  }

  async #table(name: string, sql: string): Promise<void> {
    if (name === 'sqlite_sequence') {
      await this.#write('DELETE FROM sqlite_sequence;\n');
    } else if (/^sqlite_stat\d$/.test(name)) {
      await this.#write('ANALYZE sqlite_schema;\n');
    } else if (name.startsWith('sqlite_')) {
      return;
    } else {
      await this.#write(`${withSemicolon(sql)}\n`);
    }
    const columns = await insertableColumns(this.#client, name);
    const rowid = this.#keepsRowids ? await this.#rowidName(name) : null;
    const list = [...(rowid === null ? [] : [rowid]), ...columns.map(quoteName)];
    await this.#rows(name, list, rowid === null ? '' : `(${list.join(',')})`);
  }

  /** null: the table has no rowids, is SQLite's own, or has columns with all their names. */
  async #rowidName(table: string): Promise<string | null> {
    if (table.startsWith('sqlite_')) return null;
    const columns = await query(
      this.#client,
      `SELECT lower(c.name) FROM pragma_table_list(?1) AS l JOIN pragma_table_xinfo(?1) AS c
       WHERE l.schema = 'main' AND NOT l.wr`,
      [table],
    );
    if (columns.length === 0) return null;
    return ['rowid', '_rowid_', 'oid'].find((name) => !columns.some(([taken]) => taken === name)) ?? null;
  }

  /** In the form that the stock tool has for it, to the letter: Tidemark takes no other. */
  async #schemaEntry(name: string, sql: string): Promise<void> {
    if (!this.#isSchemaWritable) await this.#write('PRAGMA writable_schema=ON;\n');
    this.#isSchemaWritable = true;
    const [quoted, definition] = [name, sql].map((text) => `'${text.replaceAll("'", "''")}'`);
    await this.#write(
      `INSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql)VALUES('table',${quoted},${quoted},0,${definition});\n`,
    );
  }

  async #virtualTable(name: string, sql: string): Promise<void> {
    await this.#write(`${withSemicolon(sql)}\n`);
    const { module } = usingOf(sql);
    if (module === 'fts5') {
      await this.#ftsConfig(name);
      await this.#ftsRows(name);
    } else if (module.startsWith('rtree')) {
      const columns = await insertableColumns(this.#client, name);
      await this.#rows(name, columns.map(quoteName), '');
    }
  }

  async #ftsRows(name: string): Promise<void> {
    const columns = await insertableColumns(this.#client, name);
    const list = ['rowid', ...columns.map(quoteName)];
    await this.#rows(name, list, `(${list.join(',')})`);
  }

  /** Options set after creation live in a shadow table. */
  async #ftsConfig(name: string): Promise<void> {
    const config = await query(
      this.#client,
      `SELECT k, v FROM ${quoteName(`${name}_config`)} WHERE k NOT IN ('version') ORDER BY k`,
    );
    const target = quoteName(name);
    for (const [key, value] of config) {
      await this.#write(
        `INSERT INTO ${target}(${target}, rank) VALUES(${sqlLiteral(key ?? null)},${sqlLiteral(value ?? null)});\n`,
      );
    }
  }

  async #rows(table: string, columns: readonly string[], into: string): Promise<void> {
    const head = `INSERT INTO ${quoteName(table)}${into} VALUES(`;
    await eachExactRow(this.#client, columns, quoteName(table), async (rows) => {
      let text = '';
      for (const row of rows) {
        const statement = `${head}${row.map(sqlLiteral).join(',')});\n`;
        if (isTooLong(statement)) this.longRows += 1;
        text += statement;
      }
      await this.#write(text);
    });
  }
}

/** Virtual tables that give out all that they were given; and those that hold nothing of their own. */
function canBeAsked(sql: string): boolean {
  const { module, options } = usingOf(sql);
  if (module === 'fts5') return !options.includes('content') && !options.includes('locale');
  return ['rtree', 'rtree_i32', 'fts5vocab', 'dbstat'].includes(module);
}

/** The module of a virtual table and the names of its `name = value` options, in lower case. */
function usingOf(sql: string): { readonly module: string; readonly options: readonly string[] } {
  const tokens = tokensOf(sql);
  const using = tokens.findIndex(({ kind, text }) => kind === 'word' && text.toUpperCase() === 'USING');
  const [module = '', ...rest] = tokens.slice(using + 1).map(({ text }) => text.toLowerCase());
  return { module, options: rest.filter((_, i) => rest[i + 1] === '=') };
}

/** SQLite names the tables that a virtual one keeps so. */
function ownerOf(shadow: string): string {
  return shadow.slice(0, shadow.lastIndexOf('_'));
}

/** A UTF-16 unit is at most three bytes: most texts need not be counted. */
function isTooLong(sql: string): boolean {
  return sql.length * 3 > MAX_SQL_BYTES && Buffer.byteLength(sql) > MAX_SQL_BYTES;
}
