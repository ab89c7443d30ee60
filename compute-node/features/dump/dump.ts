/**
 * Implements `.dump` and `GET /dump`, which write SQL text that recreates the database. The order matches the
 * sqlite3 tool's dump: tables with their rows first, then indexes, triggers and views.
 *
 * A virtual table whose whole content can be queried (FTS5 with its own content, R-trees) is written as
 * CREATE VIRTUAL TABLE plus its rows, which even a hardened SQLite can load. Other virtual tables
 * (contentless or external-content FTS5, other modules) are written as the sqlite3 tool writes all of them:
 * as a direct insert into sqlite_schema under writable_schema, plus their shadow tables. A clone hides those of a
 * full-text index (engine/sql/raw-indexes.ts), so its dump inserts the indexed rows of the external content instead.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { markInternal } from '../../../src/base/internal-sql.ts';
import { MAX_SQL_BYTES } from '../../../src/base/limits.ts';
import { STATEMENT_TIMEOUT } from '../../engine/api.ts';
import { isInternalName } from '../../engine/sql/names.ts';
import { definitionOf } from '../../engine/sql/table-definition.ts';
import { withSemicolon } from '../../engine/sql/tokens.ts';
import { shadowOwners, virtualTableOf } from '../../engine/sql/virtual-table-definition.ts';
import { eachExactRow } from './exact-rows.ts';
import { quoteName, sqlLiteral } from '../../sql-client/literals.ts';
import { mayReferToRowids, rowidName, wouldRenumber } from './rowids.ts';
import { withSingleQuotes } from './single-quotes.ts';
import { type DumpSource, query, type SqlClient, StatementError } from '../../sql-client/sql-client.ts';
import { insertableColumns, listTables } from '../../sql-client/tables.ts';

type Write = (text: string) => void | Promise<void>;

export interface DumpOptions {
  /** A LIKE pattern for table names; null for everything. */
  readonly pattern: string | null;
  /** All rows keep their rowids, even if nothing in the schema refers to them (rowids.ts). */
  readonly keepsRowids: boolean;
}

/**
 * Reads in the caller's transaction, and writes COMMIT only if the dump is complete. Returns the number of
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

/** Runs the shell's `.dump`. `pattern` is a LIKE pattern for table names, or null for everything. */
export async function dump(client: SqlClient, write: Write, pattern: string | null): Promise<void> {
  const isOwnTransaction = client.isAutocommit;
  // A transaction gives the whole dump one read point.
  if (isOwnTransaction) await beginReading(marked(client));
  let longRows: number;
  try {
    longRows = await writeDump(marked(client), write, { pattern, keepsRowids: false });
  } catch (error) {
    await write('ROLLBACK; -- the dump ended with an error\n');
    throw explainDumpError(error);
  } finally {
    if (isOwnTransaction && !client.isAutocommit) await query(marked(client), 'ROLLBACK');
  }
  if (longRows > 0) {
    throw new TidemarkError(
      'TOO_LARGE',
      `the dump is complete, but has statements longer than ${MAX_SQL_BYTES} bytes (${longRows}): sqlite3 can load them, but Tidemark cannot`,
      { nextStep: EXPORT },
    );
  }
}

const EXPORT = 'Use `tidemark export` and `tidemark import`, which handle database files of any size.';

function isOutOfTime(error: unknown): error is StatementError {
  if (!(error instanceof StatementError)) return false;
  const { code, extendedCode } = error.error;
  return code === 'TRANSACTION_TIMEOUT' || extendedCode === STATEMENT_TIMEOUT;
}

/**
 * `READONLY` is a libSQL extension. On a server without it, a deferred transaction is equivalent as long as
 * nothing is written.
 */
async function beginReading(client: DumpSource): Promise<void> {
  try {
    await query(client, 'BEGIN TRANSACTION READONLY');
  } catch (error) {
    if (!(error instanceof StatementError)) throw error;
    await query(client, 'BEGIN');
  }
}

/** Marks every statement as Tidemark's own, so that Insights does not list it. */
function marked(source: DumpSource): DumpSource {
  return {
    run: (statements, ...rest) =>
      source.run(
        statements.map((statement) => ({ ...statement, sql: markInternal(statement.sql) })),
        ...rest,
      ),
  };
}

class Dumper {
  readonly #client: DumpSource;
  readonly #keepsRowids: boolean;
  readonly #write: Write;
  /** The number of INSERT statements that are too long for Tidemark to read back. */
  longRows = 0;
  /** True once the dump has written `PRAGMA writable_schema=ON`. */
  #isSchemaWritable = false;
  /** True if the schema may refer to rowids. */
  #hasReferences = false;

  constructor(client: DumpSource, write: Write, keepsRowids: boolean) {
    this.#keepsRowids = keepsRowids;
    this.#client = client;
    this.#write = write;
  }

  async all(pattern: string | null): Promise<void> {
    this.#hasReferences = await mayReferToRowids(this.#client);
    const rewritten = await withSingleQuotes(this.#client);
    const loadable = (sql: unknown): string => rewritten.get(String(sql)) ?? String(sql);
    const kinds = new Map((await listTables(this.#client)).map(({ name, kind }) => [name, kind]));
    const rows = await query(
      this.#client,
      `SELECT name, sql, ?1 IS NULL OR name LIKE ?1 FROM sqlite_schema
       WHERE type = 'table' AND sql IS NOT NULL ORDER BY name = 'sqlite_sequence', rowid`,
      [pattern],
    );
    const tables = rows.map(([name, sql, isWanted]) => ({
      name: String(name),
      sql: loadable(sql),
      kind: kinds.get(String(name)) ?? 'table',
      isWanted: isWanted === 1n,
    }));
    const ownerOf = shadowOwners(tables);
    /** The virtual tables that are dumped with their shadow tables. */
    const copied = new Set<string>();
    for (const { name, sql, kind, isWanted } of tables) {
      if (kind !== 'virtual' || !isWanted || canBeQueried(sql)) continue;
      if (!(await this.#isIndexHidden(name, sql))) copied.add(name);
      else if (!canBeRefilled(sql)) throw cannotDumpIndex(name);
    }
    for (const { name, sql, kind, isWanted } of tables) {
      const isNeeded = kind === 'shadow' ? copied.has(ownerOf(name) ?? '') : isWanted;
      if (!isNeeded || !canBeLoaded(name, tables)) continue;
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
    for (const [sql] of rest) await this.#write(`${withSemicolon(loadable(sql))}\n`);
    if (this.#isSchemaWritable) await this.#write('PRAGMA writable_schema=RESET;\n');
    if (pattern === null) await this.#header();
  }

  async #isIndexHidden(name: string, sql: string): Promise<boolean> {
    if (virtualTableOf(sql).module !== 'fts5') return false;
    try {
      await query(this.#client, `SELECT block FROM ${quoteName(`${name}_data`)} LIMIT 0`);
      return false;
    } catch (error) {
      if (error instanceof StatementError && error.error.code === 'SQLITE_AUTH') return true;
      throw error;
    }
  }

  /** Programs keep the version of their schema there, and would otherwise run their migrations again. */
  async #header(): Promise<void> {
    for (const name of ['user_version', 'application_id']) {
      const [[value = 0n] = []] = await query(this.#client, `PRAGMA ${name}`);
      if (value !== 0n) await this.#write(`PRAGMA ${name}=${value};\n`);
    }
  }

  async #table(name: string, sql: string): Promise<void> {
    if (name === 'sqlite_sequence') {
      await this.#write('DELETE FROM sqlite_sequence;\n');
    } else if (name === 'sqlite_stat1') {
      await this.#write('ANALYZE sqlite_schema;\n');
    } else {
      await this.#write(`${withSemicolon(sql)}\n`);
    }
    const columns = await insertableColumns(this.#client, name);
    const rowid = this.#keepsRowids || this.#hasReferences ? await rowidName(this.#client, name) : null;
    const isKept = rowid !== null && (this.#keepsRowids || (await wouldRenumber(this.#client, name, rowid)));
    const list = [...(isKept ? [rowid] : []), ...columns.map(quoteName)];
    // SQLite may otherwise read the rows in the order of a covering index.
    await this.#rows(
      name,
      list,
      isKept ? `(${list.join(',')})` : '',
      rowid === null ? '' : ` ORDER BY ${rowid}`,
    );
  }

  /** Writes the entry in exactly the sqlite3 tool's form, which is the only one that Tidemark accepts. */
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
    const { module, options } = virtualTableOf(sql);
    if (module === 'fts5') {
      await this.#ftsConfig(name);
      await this.#ftsRows(name, options.content !== undefined);
    } else if (module.startsWith('rtree')) {
      const columns = await insertableColumns(this.#client, name);
      await this.#rows(name, columns.map(quoteName), '');
    }
  }

  async #ftsRows(name: string, isExternal: boolean): Promise<void> {
    const columns = await insertableColumns(this.#client, name);
    const list = ['rowid', ...columns.map(quoteName)];
    // An index may leave rows of its external content out on purpose. Its table of sizes lists the others.
    const indexed = isExternal ? ` WHERE +rowid IN (SELECT id FROM ${quoteName(`${name}_docsize`)})` : '';
    await this.#rows(name, list, `(${list.join(',')})`, indexed);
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

  async #rows(table: string, columns: readonly string[], into: string, clauses = ''): Promise<void> {
    const head = `INSERT INTO ${quoteName(table)}${into} VALUES(`;
    await eachExactRow(this.#client, columns, quoteName(table) + clauses, async (rows) => {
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

/**
 * SQL cannot create an internal table, so a dump has only those that every SQLite creates by itself while it loads.
 * The others hold the planner's samples, or data of extensions that Tidemark lacks.
 */
function canBeLoaded(name: string, tables: readonly { readonly sql: string }[]): boolean {
  // This table remains after the last table with AUTOINCREMENT is dropped.
  if (name === 'sqlite_sequence') return tables.some(({ sql }) => definitionOf(sql).isAutoincrement);
  return name === 'sqlite_stat1' || !isInternalName(name);
}

/** Returns true if a query returns all of the virtual table's content, or if it stores nothing itself. */
function canBeQueried(sql: string): boolean {
  const { module, options } = virtualTableOf(sql);
  if (module === 'fts5') return options.content === undefined && options.locale === undefined;
  return ['rtree', 'rtree_i32', 'fts5vocab', 'dbstat'].includes(module);
}

/** Returns true if queries show which rows a full-text index has, and the values that it has indexed. */
function canBeRefilled(sql: string): boolean {
  const { content, columnsize, locale } = virtualTableOf(sql).options;
  return content !== '' && columnsize !== '0' && locale !== '1';
}

function cannotDumpIndex(name: string): TidemarkError {
  return new TidemarkError(
    'UNSUPPORTED',
    `the full-text index ${name} cannot be written as rows, and in a clone its bytes may have words that were deleted in the source`,
    { nextStep: 'Use `tidemark export`, which removes those words, or dump other tables by name.' },
  );
}

/** A UTF-16 code unit takes at most three bytes in UTF-8, so most statements need no exact count. */
function isTooLong(sql: string): boolean {
  return sql.length * 3 > MAX_SQL_BYTES && Buffer.byteLength(sql) > MAX_SQL_BYTES;
}
