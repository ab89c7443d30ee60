/**
 * Watches a mask run, and then warns of ordinary rows that may still have the original values. Only the user can say
 * whether those are private. There are two signs: a trigger that copies masked columns, and a column that still holds
 * one of a sample of the replaced texts.
 */
import { foldName, isInternalName, quoted } from '../../sql/names.ts';
import { keywordOf, outsideParentheses } from '../../sql/syntax.ts';
import { type TriggerStatement, triggerOf } from '../../sql/trigger-definition.ts';
import { shadowOwners } from '../../sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../sqlite/plain-database.ts';
import { OPERATION, PreupdateHook } from '../sqlite/preupdate-hook.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';

/** The sample has the texts of this many rows that each statement updates in each table. */
const SAMPLED_ROWS = 1_000;
const MAX_SAMPLE_CHARS = 4_000_000;
/** Shorter texts are equal by chance too often. */
const MIN_TEXT_BYTES = 6;
const MAX_TEXT_BYTES = 4_096;
const TEXT = 3;
/** Stands for all columns of a table whose rows the mask deletes. */
const WHOLE_ROWS = '';

type SchemaEntry = Readonly<Record<'name' | 'table' | 'sql', string>>;

export class Leftovers {
  readonly #lib: SqliteLibrary;
  readonly #db: Pointer;
  readonly #hook: PreupdateHook;
  /** The triggers from before the mask. One that the mask drops has made its copies all the same. */
  readonly #triggers: readonly SchemaEntry[];
  /** The columns that the mask writes, by table. All names are folded. */
  readonly #masked = new Map<string, Set<string>>();
  readonly #sample = new Set<string>();
  #sampleChars = 0;

  constructor(lib: SqliteLibrary, db: PlainDatabase) {
    this.#lib = lib;
    this.#db = db.pointer;
    this.#hook = PreupdateHook.of(lib);
    this.#triggers = entriesOf(db, "type = 'trigger'");
  }

  /** Takes an action that SQLite reports to the authorizer. Its codes for writes are those of the pre-update hook. */
  noteAction(action: number, table: string | null, column: string | null): void {
    if (table === null || (action !== OPERATION.update && action !== OPERATION.delete)) return;
    const columns = this.#masked.get(foldName(table)) ?? new Set();
    this.#masked.set(foldName(table), columns.add(foldName(column ?? WHOLE_ROWS)));
  }

  /** Samples the texts that one statement replaces. */
  during(run: () => void): void {
    const rows = new Map<Pointer, number>();
    const stop = this.#hook.listen(this.#db, (operation, _schema, table) => {
      const seen = rows.get(table) ?? 0;
      if (operation !== OPERATION.update || seen >= SAMPLED_ROWS) return;
      rows.set(table, seen + 1);
      this.#sampleRow();
    });
    try {
      run();
    } finally {
      stop();
    }
  }

  /** `db` is a connection to the masked database. */
  warnings(db: PlainDatabase): readonly string[] {
    const tables = entriesOf(db, "type = 'table' AND rootpage > 0").filter(
      ({ name }) => !isInternalName(name),
    );
    return [...this.#copyingTriggers(db, tables), ...this.#remainingTexts(db, tables)];
  }

  #sampleRow(): void {
    const { c } = this.#lib;
    const { out } = this.#hook;
    const textOf = (code: number): string | null => {
      const value = this.#lib.pointer(out);
      if (code !== 0 || c.sqlite3_value_type(value) !== TEXT) return null;
      const bytes = c.sqlite3_value_bytes(value);
      const isSampled = bytes >= MIN_TEXT_BYTES && bytes <= MAX_TEXT_BYTES;
      return isSampled ? this.#lib.text(c.sqlite3_value_text(value), bytes) : null;
    };
    for (let column = c.sqlite3_preupdate_count(this.#db) - 1; column >= 0; column -= 1) {
      const old = textOf(c.sqlite3_preupdate_old(this.#db, column, out));
      if (old === null || this.#sampleChars > MAX_SAMPLE_CHARS) continue;
      if (old === textOf(c.sqlite3_preupdate_new(this.#db, column, out))) continue;
      this.#sample.add(old);
      this.#sampleChars += old.length;
    }
  }

  *#copyingTriggers(db: PlainDatabase, tables: readonly SchemaEntry[]): Generator<string> {
    for (const { name, table, sql } of this.#triggers) {
      const masked = this.#masked.get(foldName(table));
      if (masked === undefined) continue;
      const copying = triggerOf(sql).statements.filter((statement) => copies(statement, table, masked));
      const targets = new Set(copying.map(({ written }) => foldName(written ?? '')));
      for (const target of tables.filter((one) => targets.has(foldName(one.name)))) {
        if (db.query(`SELECT 1 FROM ${quoted(target.name)} LIMIT 1`).length === 0) continue;
        yield `trigger ${name} copies values of ${table} to ${target.name}, which may still have the originals; mask or empty ${target.name} after ${table}`;
      }
    }
  }

  *#remainingTexts(db: PlainDatabase, tables: readonly SchemaEntry[]): Generator<string> {
    if (this.#sample.size === 0) return;
    db.execute('CREATE TEMP TABLE replaced(value PRIMARY KEY) WITHOUT ROWID');
    db.query('INSERT OR IGNORE INTO temp.replaced SELECT value FROM json_each(?1)', [
      JSON.stringify([...this.#sample]),
    ]);
    const ownerOf = shadowOwners(entriesOf(db, "type = 'table' AND rootpage = 0"));
    for (const { name } of tables) {
      const columns = db
        .query("SELECT name FROM pragma_table_xinfo(?1, 'main') WHERE hidden <> 2", [name])
        .map(([column]) => String(column));
      const tests = columns.map((column) => `max(+${quoted(column)} COLLATE BINARY IN temp.replaced)`);
      const [found = []] = db.query(`SELECT ${tests.join(', ')} FROM main.${quoted(name)}`);
      const holding = columns.filter((_, at) => found[at] === 1n);
      if (holding.length === 0) continue;
      const owner = ownerOf(name);
      const place = owner === null ? `${name} (${holding.join(', ')})` : owner;
      yield `table ${place} still has values that the mask has replaced elsewhere; mask them too if they are private`;
    }
  }
}

/** Returns true if the statement stores a masked column of the trigger's table in a row that a mask does not follow. */
function copies({ tokens }: TriggerStatement, table: string, masked: ReadonlySet<string>): boolean {
  const verb = keywordOf(tokens[0]);
  const isInsert = verb === 'INSERT' || verb === 'REPLACE';
  if (!isInsert && verb !== 'UPDATE') return false;
  // An UPDATE that stores NEW values follows the mask, and its condition stores nothing.
  const where = isInsert
    ? undefined
    : outsideParentheses(tokens).find((token) => keywordOf(token) === 'WHERE');
  const stored = where === undefined ? tokens : tokens.slice(0, tokens.indexOf(where));
  const names = stored.map(({ text }) => foldName(text));
  return names.some((name, at) => {
    if (isInsert && name === foldName(table) && names[at - 1] === 'from') return true;
    const isRow = (name === 'old' || (isInsert && name === 'new')) && names[at + 1] === '.';
    return isRow && (masked.has(WHOLE_ROWS) || masked.has(names[at + 2] ?? WHOLE_ROWS));
  });
}

function entriesOf(db: PlainDatabase, condition: string): readonly SchemaEntry[] {
  return db
    .query(`SELECT name, tbl_name, sql FROM main.sqlite_schema WHERE ${condition}`)
    .map(([name, table, sql]) => ({ name: String(name), table: String(table), sql: String(sql) }));
}
