/**
 * The statements that SQLite cannot prepare or run as written: ALTER COLUMN, a dump's entries for virtual tables, and
 * those of features. When SQLite refuses a statement, each rule may prepare it in another way.
 */
import type { SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { alterColumn } from './alter-column.ts';
import type { Authorizer } from './authorizer.ts';
import { type ColumnChange, parseColumnChange } from './column-change.ts';
import { DumpedTables, type DumpReader } from './dumped-tables.ts';
import { roleFailure } from './policy.ts';
import type { HandleHooks, HookedHandle, Prepared, Refused, RefusedStatement } from './hooks.ts';
import { fillsSamples } from '../../sql/dump-statements.ts';

/** Returns null unless the statement belongs to the rule's extension. */
type Rule = (refused: RefusedStatement) => Prepared | null;

interface DialectEnvironment {
  readonly lib: SqliteLibrary;
  readonly features: readonly HandleHooks[];
}

type Handle = HookedHandle & DumpReader;

export class Dialect {
  readonly dumpedTables: DumpedTables;
  readonly #env: DialectEnvironment;
  readonly #handle: Handle;
  readonly #authorizer: Authorizer;
  readonly #rules: readonly Rule[] = [
    (refused) => this.#prepareForFeature(refused),
    (refused) => this.#skipSamples(refused),
    (refused) => this.#alterColumn(refused),
    (refused) => this.#writeDumpedEntry(refused),
  ];
  /** The current statement, if it writes a dump's entry for a virtual table. */
  #dumpedEntry: PreparedStatement | null = null;
  /** Maps each placeholder statement to its ALTER COLUMN. */
  readonly #columnChanges = new WeakMap<PreparedStatement, ColumnChange>();
  /** The text of each schema change. */
  readonly #schemaChanges = new WeakMap<PreparedStatement, string>();

  constructor(env: DialectEnvironment, handle: Handle, authorizer: Authorizer) {
    this.#env = env;
    this.#handle = handle;
    this.#authorizer = authorizer;
    this.dumpedTables = new DumpedTables(env.lib, handle);
  }

  /** Throws SQLite's error if no rule applies. */
  prepareRefused(refused: Refused): Prepared {
    const { lib } = this.#env;
    const tail = lib.pointer(lib.out + 4);
    const statement: RefusedStatement = {
      ...refused,
      readText: () => lib.text(refused.at, tail - refused.at),
      skip: () => ({ statement: this.#placeholderFor(refused), tail }),
    };
    for (const rule of this.#rules) {
      const prepared = rule(statement);
      if (prepared !== null) return prepared;
    }
    throw refused.error;
  }

  noteSchemaChange(statement: PreparedStatement, sql: string): void {
    this.#schemaChanges.set(statement, sql);
  }

  /** Returns true for a statement that writes a dump's entry for a virtual table, and so changes the schema. */
  isDumpedEntry(statement: PreparedStatement): boolean {
    return statement === this.#dumpedEntry;
  }

  /** Runs a schema change that SQLite cannot run as written. Returns false for any other statement. */
  runEmulated(statement: PreparedStatement): boolean {
    const columnChange = this.#columnChanges.get(statement);
    if (columnChange !== undefined) {
      this.#handle.keepingCounts(() =>
        this.#authorizer.bypass(() => alterColumn(this.#env.lib, this.#handle, columnChange)),
      );
      return true;
    }
    const sql = this.#schemaChanges.get(statement);
    if (sql === undefined || statement.isExplain) return false;
    const { features } = this.#env;
    if (!this.#authorizer.isBypassed) for (const feature of features) feature.checkSchemaChange?.(sql);
    return features.some((feature) => feature.runSchemaChange?.(sql, this.#handle) === true);
  }

  /** Records that the statement has run to its end. */
  noteDone(statement: PreparedStatement): void {
    if (statement === this.#dumpedEntry) this.dumpedTables.entryIsWritten();
  }

  finish(statement: PreparedStatement): void {
    if (statement !== this.#dumpedEntry) return;
    this.#dumpedEntry = null;
    this.dumpedTables.endEntry();
  }

  #prepareForFeature(refused: RefusedStatement): Prepared | null {
    for (const feature of this.#env.features) {
      const prepared = feature.prepareRefused?.(refused, this.#handle) ?? null;
      if (prepared !== null) return prepared;
    }
    return null;
  }

  /** The dump of a SQLite that keeps samples for its planner fills their table, which ANALYZE does not create here. */
  #skipSamples(refused: RefusedStatement): Prepared | null {
    if (this.#handle.role !== 'schema' || !/^no such table: sqlite_stat[234]$/.test(refused.error.message))
      return null;
    return fillsSamples(refused.readText()) ? refused.skip() : null;
  }

  #alterColumn(refused: Refused): Prepared | null {
    const text = this.#textOf(refused);
    const change = parseColumnChange(text);
    if (change === null) return null;
    if (this.#handle.role !== 'schema') throw roleFailure('schema', this.#handle.role);
    const statement = this.#placeholderFor(refused);
    this.#columnChanges.set(statement, change);
    return { statement, tail: refused.at + Buffer.byteLength(text.slice(0, change.end)) };
  }

  #writeDumpedEntry(refused: Refused): Prepared | null {
    if (!this.dumpedTables.beginEntry(this.#textOf(refused))) return null;
    this.#restoreText(refused);
    try {
      const prepared = refused.prepareAgain();
      this.#dumpedEntry = prepared.statement;
      return prepared;
    } catch (thrown) {
      this.dumpedTables.endEntry();
      throw thrown;
    }
  }

  #placeholderFor(refused: Refused): PreparedStatement {
    const statement = refused.preparePlaceholder();
    this.#restoreText(refused);
    return statement;
  }

  #textOf({ at, length, sql }: Refused): string {
    return sql ?? this.#env.lib.text(at, length);
  }

  /** The engine's own statements use the scratch memory in which a single statement lies. */
  #restoreText({ at, length, sql }: Refused): void {
    if (sql === null) return;
    const { heap } = this.#env.lib;
    heap.write(sql, at, length, 'utf8');
    heap[at + length] = 0;
  }
}
