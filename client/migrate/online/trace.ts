/**
 * Follows the statements of migrations on an empty copy of a volume, and records how each table derives from the
 * volume's tables (traced-table.ts). SQLite says which tables and columns a statement touches. Its text only adds the
 * expressions, so an unknown form of statement becomes an obstacle.
 */
import { isVolatile } from '../../../compute-node/diff/volatile.ts';
import { isSameName } from '../../../compute-node/engine/sql/names.ts';
import { keywordOf } from '../../../compute-node/engine/sql/syntax.ts';
import { tokensOf } from '../../../compute-node/engine/sql/tokens.ts';
import { FileError } from '../formats/errors.ts';
import { type Access, type EmptyCopy, idOf, type StoredTable } from './empty-copy.ts';
import { sqlName } from './expressions.ts';
import { createdFrom, type RowStatement, rowStatementOf, type Tokens } from './row-statements.ts';
import { traceInsert, traceSideEffect, traceUpdateOrDelete } from './row-writes.ts';
import { type PlacedStatement, plainValue, TracedTable } from './traced-table.ts';
import { defaultValue, type Write } from './values.ts';

const SCHEMA_VERBS = ['CREATE', 'DROP', 'ALTER'];
/** These settings change what later statements do. */
const PRAGMAS = /^(?:foreign_keys|legacy_alter_table|recursive_triggers)$/i;
const COLUMNS = `
  SELECT name, dflt_value, pk > 0, pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1, ?2) WHERE origin = 'pk')
    FROM pragma_table_xinfo(?1, ?2) WHERE hidden = 0`;
const TRIGGER = `SELECT sql FROM (SELECT * FROM sqlite_schema UNION ALL SELECT * FROM temp.sqlite_schema)
  WHERE type = 'trigger' AND name = ?`;

export class Trace {
  /** True if every table was rewritten, after which green's history proves less. */
  hasVacuumed = false;
  readonly #copy: EmptyCopy;
  /** The tables by their ids. */
  readonly #tables = new Map<string, TracedTable>();

  constructor(copy: EmptyCopy) {
    this.#copy = copy;
    for (const stored of copy.tables()) {
      const table = this.#add(stored, stored.name);
      for (const column of table.columns) column.value = plainValue(sqlName(column.name), column.name);
      table.rowid = plainValue('rowid', null);
    }
  }

  /** The tables that are not temporary. */
  get tables(): readonly TracedTable[] {
    return [...this.#tables].flatMap(([id, table]) => (id.startsWith('main.') ? [table] : []));
  }

  /** Throws SqlFailure if SQLite rejects the statement. */
  add(statement: PlacedStatement): void {
    const all = tokensOf(statement.sql);
    const tokens = all.slice(0, all.findLastIndex(({ kind }) => kind !== 'semicolon') + 1);
    const rows = rowStatementOf(tokens);
    const verb = keywordOf(tokens[0]);
    if (rows !== null) this.#writeRows(statement, tokens, rows);
    else if (SCHEMA_VERBS.includes(verb)) this.#changeSchema(statement, tokens);
    else if (verb === 'PRAGMA' && tokens.some(({ text }) => PRAGMAS.test(text)))
      this.#copy.execute(statement.sql);
    else if (verb === 'VACUUM') this.#vacuum();
    else if (verb === 'ROLLBACK') throw cannotTrace(statement);
  }

  #vacuum(): void {
    this.hasVacuumed = true;
    for (const table of this.#tables.values()) table.rowid = null;
  }

  #add(stored: StoredTable, source: string | null): TracedTable {
    const table = new TracedTable(stored.name, stored.isVirtual, source);
    this.#tables.set(stored.id, table);
    this.#readColumns(table, stored);
    return table;
  }

  /** One statement adds, drops or renames at most one column. */
  #readColumns(table: TracedTable, { id, name, sql }: StoredTable): void {
    const old = table.columns;
    const rows = this.#copy.queryRows(COLUMNS, [name, id.slice(0, id.indexOf('.'))]);
    table.columns = rows.map(([column, defaultSql, isKey, isRowid], at) => {
      const unset = defaultValue(String(defaultSql ?? 'NULL'));
      const value = (rows.length === old.length ? old[at] : table.column(String(column)))?.value;
      // A new table has no rows, which its defaults could have filled.
      const initial = table.sql === '' ? plainValue('NULL', null) : unset;
      return {
        name: String(column),
        unset,
        isKey: isKey === 1n,
        isRowid: isRowid === 1n,
        value: value ?? initial,
      };
    });
    table.name = name;
    table.sql = sql;
  }

  #changeSchema(statement: PlacedStatement, tokens: Tokens): void {
    const query = createdFrom(tokens);
    const copying = query && this.#writeOf(statement, tokens, this.#copy.accessesOf(statement.sql));
    const accesses = this.#copy.change(statement.sql);
    const stored = new Map(this.#copy.tables().map((table) => [table.id, table]));
    const added = [...stored.values()].find(({ id }) => !this.#tables.has(id));
    const [goneId = '', gone] = [...this.#tables].find(([id]) => !stored.has(id)) ?? [];
    if (added !== undefined && gone === undefined) {
      const table = this.#add(added, null);
      if (query !== null && copying !== null)
        traceInsert(copying, table, { columns: null, query, isRowByRow: true });
    }
    this.#tables.delete(goneId);
    if (gone !== undefined && added !== undefined) this.#tables.set(added.id, gone);
    // With foreign keys on, DROP TABLE deletes the rows first.
    else if (gone !== undefined) this.#sideEffects(this.#write(statement, [gone], false), accesses);
    for (const [id, table] of this.#tables) {
      const now = stored.get(id) as StoredTable;
      if (now.sql !== table.sql) this.#readColumns(table, now);
    }
  }

  #writeRows(statement: PlacedStatement, tokens: Tokens, rows: RowStatement): void {
    const accesses = this.#copy.accessesOf(statement.sql);
    // The action of a foreign key to the same table looks like the statement's own write, but comes later.
    const own = accesses
      .filter(({ kind, through }) => kind === rows.verb.toLowerCase() && through === null)
      .filter(({ table }) => isSameName(this.#tables.get(table)?.name ?? '', rows.table))
      .slice(0, rows.verb === 'UPDATE' ? rows.assignments.length : 1);
    // A write to a view has no table, and only the side effects of its trigger.
    const table = this.#tables.get(own[0]?.table ?? '');
    const write = this.#writeOf(statement, tokens, accesses, rows.verb === 'INSERT' ? undefined : table);
    if (table !== undefined) (rows.verb === 'INSERT' ? traceInsert : traceUpdateOrDelete)(write, table, rows);
    this.#sideEffects(
      write,
      accesses.filter((access) => !own.includes(access)),
    );
  }

  #writeOf(
    statement: PlacedStatement,
    tokens: Tokens,
    accesses: readonly Access[],
    changed?: TracedTable,
  ): Write {
    const read = accesses.filter(({ kind }) => kind === 'read');
    const virtual = read.map(({ table }) => table).filter((id) => this.#tables.get(id)?.isVirtual);
    const tables = [...this.#copy.scannedBy(statement.sql), ...virtual].map((id) => this.#tables.get(id));
    const readsVolatile = read.some(
      ({ table, column }) => this.#tables.get(table)?.column(column)?.value.isVolatile,
    );
    return this.#write(statement, [...tables, changed], readsVolatile || isVolatile(tokens));
  }

  #write(
    statement: PlacedStatement,
    reads: readonly (TracedTable | undefined)[],
    isVolatile: boolean,
  ): Write {
    return {
      ...{ statement, isVolatile },
      inputs: reads.flatMap((table) => [...(table?.inputs ?? [])]),
      tableNamed: (name) => this.#tables.get(idOf('temp', name)) ?? this.#tables.get(idOf('main', name)),
    };
  }

  #sideEffects(write: Write, accesses: readonly Access[]): void {
    for (const access of accesses) {
      const table = this.#tables.get(access.table);
      if (table === undefined || access.kind === 'read') continue;
      const trigger =
        access.through === null ? '' : this.#copy.queryRows(TRIGGER, [access.through]).join(' ');
      traceSideEffect(
        { ...write, isVolatile: write.isVolatile || isVolatile(tokensOf(trigger)) },
        table,
        access,
      );
    }
  }
}

function cannotTrace({ file, line }: PlacedStatement): FileError {
  const nextStep = 'Remove it with the statements that it undoes, or run the migration without --online.';
  return new FileError(
    'MIGRATION_REFUSED',
    { file, line },
    'a deployment cannot follow ROLLBACK TO',
    nextStep,
  );
}
