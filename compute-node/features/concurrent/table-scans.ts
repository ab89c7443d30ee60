/**
 * Finds the tables that a statement scans, in its bytecode, which includes its views, subqueries and triggers.
 * A scan is a loop over a table or an index, however short. A lookup by rowid or by a unique key is not a
 * scan, because its result does not depend on the order of the rows. A computed rowid, as in `id - 1`, does.
 */
import { KIB } from '../../../src/base/limits.ts';
import { firstWords, skipBlank } from '../../engine/sql/words.ts';
import type { SchemaVersion } from '../../engine/worker/handle/schema-versions.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { kindOf, looksLikeRead } from '../../engine/sql/text.ts';

const MAX_CACHED_SQL_LENGTH = 4 * KIB;
/** The cache is cleared when it reaches this size. */
const MAX_CACHED = 1_000;
const OPENS_BTREE: ReadonlySet<string> = new Set(['OpenRead', 'OpenWrite', 'ReopenIdx']);
const SCANS: ReadonlySet<string> = new Set(['Next', 'Prev', 'Last', 'Count']);
const ARITHMETIC: ReadonlySet<string> = new Set(['Add', 'Subtract']);
const MAIN_DATABASE = 0;

interface Instruction {
  readonly address: number;
  readonly opcode: string;
  readonly p1: number;
  readonly p2: number;
  readonly p3: number;
}

export class TableScans {
  readonly #cache = new Map<string, readonly string[]>();
  #schema: SchemaVersion | null = null;

  /** Returns the tables' declared names. `hasOwnSchema` is true if the transaction has changed the schema. */
  of(handle: SqlHandle, sql: string, hasOwnSchema: boolean): readonly string[] {
    if (hasOwnSchema || handle.hasState || sql.length > MAX_CACHED_SQL_LENGTH)
      return scannedTables(handle, sql);
    if (handle.schemaVersion !== this.#schema || this.#cache.size >= MAX_CACHED) this.#cache.clear();
    this.#schema = handle.schemaVersion;
    const tables = this.#cache.get(sql) ?? scannedTables(handle, sql);
    this.#cache.set(sql, tables);
    return tables;
  }
}

function scannedTables(handle: SqlHandle, sql: string): readonly string[] {
  const isCreateTable = firstWords(sql, 3).slice(1).includes('TABLE') && firstWords(sql, 1)[0] === 'CREATE';
  if (!looksLikeRead(sql) && kindOf(sql) !== 'dml' && !isCreateTable) return [];
  const owner = `SELECT t.name FROM main.sqlite_schema AS b, main.sqlite_schema AS t
    WHERE b.rootpage = ? AND t.type = 'table' AND t.name = b.tbl_name COLLATE NOCASE`;
  return [...scannedRootPages(handle.keepingCounts(() => instructionsOf(handle, sql)))].map((page) =>
    String(handle.queryCached(owner, [BigInt(page)]) ?? 'sqlite_schema'),
  );
}

function scannedRootPages(instructions: readonly Instruction[]): Set<number> {
  const scanned = new Set<number>();
  const rootPages = new Map<number, number>();
  // The main program ends with its setup, where AUTOINCREMENT searches sqlite_sequence. Triggers follow it.
  let setupAt = instructions[0]?.p2 ?? 0;
  for (const [i, { address, opcode, p1: cursor, p2, p3 }] of instructions.entries()) {
    if (address === 0 && i > 0) {
      rootPages.clear();
      setupAt = Number.POSITIVE_INFINITY;
    }
    if (address >= setupAt) continue;
    if (OPENS_BTREE.has(opcode) && p3 === MAIN_DATABASE) rootPages.set(cursor, p2);
    else if (opcode.includes('Open')) rootPages.delete(cursor);
    const page = rootPages.get(cursor);
    const previous = instructions[i - 1];
    // A foreign key's loop only counts the children of one row.
    const isLoop = SCANS.has(opcode) && previous?.opcode !== 'FkCounter';
    const isNeighbor = opcode === 'SeekRowid' && previous?.p3 === p3 && ARITHMETIC.has(previous.opcode);
    if (page !== undefined && (isLoop || isNeighbor)) scanned.add(page);
  }
  return scanned;
}

function instructionsOf(handle: SqlHandle, sql: string): Instruction[] {
  const lib = handle.library;
  const statement = handle.prepareAgain(`EXPLAIN ${sql.slice(skipBlank(sql))}`);
  const integer = (column: number): number => Number(lib.c.sqlite3_column_int64(statement.pointer, column));
  const instructions: Instruction[] = [];
  try {
    // The other columns can hold the statement's blobs, which are not valid text.
    while (handle.step(statement)) {
      const opcode = lib.string(lib.c.sqlite3_column_text(statement.pointer, 1)) ?? '';
      instructions.push({ address: integer(0), opcode, p1: integer(2), p2: integer(3), p3: integer(4) });
    }
    return instructions;
  } finally {
    handle.finish(statement);
  }
}
