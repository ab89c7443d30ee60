/**
 * Follows the statements of migrations on an empty copy of a volume, and records how each table derives from blue's
 * tables (traced-table.ts).
 *
 * Invariant: a statement whose outcome depends on blue's rows either is a stage of a table that remains, or is listed
 * in `unproven`.
 */
import { indexDefinitionOf } from '../../../engine/sql/index-definition.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { pragmaOf } from '../../../engine/sql/pragma-statement.ts';
import { hasKeyword, keywordOf, textOf } from '../../../engine/sql/syntax.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { tokensOf } from '../../../engine/sql/tokens.ts';
import { affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { hasName } from '../plan/sql.ts';
import { objectionToColumn } from './added-columns.ts';
import { ConflictClauses } from './conflict-clauses.ts';
import { type EmptyCopy, idOf, type EmptyTable } from './empty-copy.ts';
import { fillOf } from './index-fills.ts';
import { StatementObserver } from './observe.ts';
import {
  type RowStatement,
  rowStatementOf,
  simpleSelectOf,
  type SqlTokens,
} from '../../../engine/sql/row-statements.ts';
import { type Alteration, schemaStatementOf } from '../../../engine/sql/schema-statement.ts';
import { statementTokens } from '../../../engine/sql/script.ts';
import {
  expressionFor,
  insertedRows,
  traceAddedRows,
  traceChange,
  traceCopy,
  traceUnknownValues,
  type Write,
} from './row-writes.ts';
import { mayCollideOnTheWay, objectionToChange, objectionToConflicts, objectionToCopy } from './shapes.ts';
import {
  inputsOf,
  isRowidName,
  type PlacedStatement,
  type TracedStage,
  TracedTable,
  type Unproven,
} from './traced-table.ts';
import { TracedIndexes } from './traced-indexes.ts';
import { Constraints } from './constraints.ts';
import { defaultValue, NULL_VALUE, plainColumn } from './values.ts';

/** These settings change what later statements do, in ways that the empty copy shows. */
const TRACED_PRAGMAS = /^(?:foreign_keys|legacy_alter_table|recursive_triggers)$/i;
/** These change no row, and no later statement's rows. */
const HARMLESS_PRAGMAS =
  /^(?:user_version|application_id|defer_foreign_keys|(?:foreign_key|integrity|quick)_check|optimize|analysis_limit|busy_timeout|(?:cache|mmap|page)_size|(?:auto|incremental)_vacuum|encoding|(?:journal|locking)_mode|secure_delete|cache_spill|journal_size_limit|synchronous|temp_store|wal_\w+|\w+_(?:x?info|list))$/i;
const HARMLESS_VERBS = ['ANALYZE', 'REINDEX', 'SAVEPOINT', 'RELEASE', 'EXPLAIN'];
const COLUMNS = `
  SELECT name, type, dflt_value, "notnull", pk > 0,
         pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1, ?2) WHERE origin = 'pk')
    FROM pragma_table_xinfo(?1, ?2) WHERE hidden = 0`;

export class Trace {
  /** True if every table was rewritten, after which green's history proves less. */
  hasVacuumed = false;
  readonly unproven: Unproven[] = [];
  /** The updates that give the right rows, but that SQLite may reject because of the order in which it visits them. */
  readonly orderDependent: Unproven[] = [];
  /** The names of the ordinary columns of blue's tables. */
  readonly blue = new Map<string, readonly string[]>();
  readonly #copy: EmptyCopy;
  /** The tables by their ids. */
  readonly #tables = new Map<string, TracedTable>();
  readonly #observer: StatementObserver;
  readonly #constraints: Constraints;
  /** The stages that can reject a row, each with what is unproven if no table keeps it. */
  readonly #checks = new Map<TracedStage, Unproven>();
  readonly #indexes: TracedIndexes;
  readonly #conflicts: ConflictClauses;
  #count = 0;
  /** The last statement that changed rows or the schema. */
  #last: PlacedStatement | null = null;

  constructor(copy: EmptyCopy) {
    this.#copy = copy;
    for (const stored of copy.tables()) {
      const table = this.#add(stored, stored.name);
      for (const column of table.columns) {
        const { name } = column;
        column.value = { ...NULL_VALUE, id: JSON.stringify([table.name, name]), origin: name, reads: [name] };
        column.storedAs = name;
      }
      table.keepsRowids =
        definitionOf(table.sql).hasRowid &&
        !table.columns.some(({ name, isRowid }) => isRowid || isRowidName(name));
      this.blue.set(
        table.name,
        table.columns.map(({ name }) => name),
      );
    }
    this.#indexes = new TracedIndexes(copy, () => this.tables);
    this.#observer = new StatementObserver(copy, this.#tables);
    this.#constraints = new Constraints(copy, this.tables);
    this.#conflicts = new ConflictClauses(copy, this.#constraints);
  }

  /** The tables that are not temporary. */
  get tables(): readonly TracedTable[] {
    return [...this.#tables.values()].filter(({ schema }) => schema === 'main');
  }

  /** Throws SqlFailure if SQLite rejects the statement. */
  add(statement: PlacedStatement): void {
    const tokens = statementTokens(statement.sql);
    const verb = keywordOf(tokens[0]);
    const pragma = pragmaOf(statement.sql)?.name ?? '';
    // Each file begins with this setting, and the previous one has ended with a check of the foreign keys.
    if (pragma === 'foreign_keys' && this.#last !== null)
      this.#constraints.noteReferences(this.tables, this.#last);
    if (rowStatementOf(tokens) !== null) this.#writeRows(statement, textOf(statement.sql, tokens));
    else if (['CREATE', 'DROP', 'ALTER'].includes(verb)) this.#changeSchema(statement);
    else if (TRACED_PRAGMAS.test(pragma)) this.#copy.execute(statement.sql);
    else if (verb === 'VACUUM') this.#vacuum();
    else if (['SELECT', 'WITH', 'VALUES'].includes(verb)) {
      const { mayFail, inputs } = this.#observer.observe(statement, tokens);
      if (mayFail) this.markUnproven(statement, 'is a query, which may fail for some rows', [], inputs);
    } else if (!HARMLESS_VERBS.includes(verb) && !HARMLESS_PRAGMAS.test(pragma))
      this.markUnproven(statement, 'may change what other statements do', this.tables, [...this.blue.keys()]);
  }

  /** Call this after the last statement. */
  finish(): void {
    const { tables } = this;
    for (const table of tables) this.#checkDraws(table);
    for (const index of this.#indexes.all) {
      const found = this.#indexes.unproven(index, this.#last);
      if (found !== null) this.markUnproven(found.statement, found.reason, [index], found.inputs);
    }
    for (const [stage, unproven] of this.#checks)
      if (!tables.some(({ stages }) => stages.includes(stage))) this.unproven.push(unproven);
    this.unproven.push(...this.#constraints.unproven(tables));
  }

  /** Records that the contents of the `written` tables are right only while the `inputs` do not change. */
  markUnproven(
    statement: PlacedStatement,
    reason: string,
    written: readonly TracedTable[],
    inputs = inputsOf(written),
  ): void {
    if (inputs.length === 0) return;
    const unproven = { statement, reason, inputs };
    this.unproven.push(unproven);
    for (const table of written) {
      table.unproven.add(unproven);
      for (const input of inputs) table.inputs.add(input);
    }
  }

  #named(name: string, schema: string | null = null): TracedTable | undefined {
    return this.#tables.get(idOf(schema ?? 'temp', name)) ?? this.#tables.get(idOf(schema ?? 'main', name));
  }

  #vacuum(): void {
    this.hasVacuumed = true;
    for (const table of this.#tables.values()) table.keepsRowids = false;
  }

  #add(stored: EmptyTable, source: string | null): TracedTable {
    const table = new TracedTable(stored.name, stored.isVirtual, source);
    table.schema = stored.id.slice(0, stored.id.indexOf('.'));
    this.#tables.set(stored.id, table);
    this.#readColumns(table, stored);
    return table;
  }

  /** One statement adds, drops or renames at most one column. */
  #readColumns(table: TracedTable, { name, sql }: EmptyTable): void {
    const old = table.columns;
    const rows = this.#copy.queryRows(COLUMNS, [name, table.schema]);
    const { isStrict } = definitionOf(sql);
    table.columns = rows.map(([column, type, defaultSql, isNotNull, isKey, isRowid], at) => {
      const affinity = String(affinityOf(String(type), isStrict));
      const unset = defaultValue(String(defaultSql ?? 'NULL'), affinity);
      const known = rows.length === old.length ? old[at] : table.column(String(column));
      return {
        ...{ name: String(column), affinity, unset, storedAs: known?.storedAs ?? null },
        ...{ isKey: isKey === 1n, isNotNull: isNotNull === 1n, isRowid: isRowid === 1n },
        // A new table has no rows, which its defaults could have filled.
        value: known?.value ?? (table.sql === '' ? NULL_VALUE : unset),
      };
    });
    table.keepsRowids &&= table.isHiddenRowid('rowid');
    table.name = name;
    table.sql = sql;
  }

  #changeSchema(statement: PlacedStatement): void {
    this.#last = statement;
    const { verb, type, query = null, alteration } = schemaStatementOf(statement.sql) ?? {};
    // With foreign keys on, DROP TABLE deletes the rows first.
    const dropping = verb === 'DROP' && type === 'TABLE' ? this.#observe(statement, statement.sql) : null;
    this.#copy.change(statement.sql);
    const stored = new Map(this.#copy.tables().map((table) => [table.id, table]));
    const added = [...stored.values()].find(({ id }) => !this.#tables.has(id));
    const [goneId = '', gone] = [...this.#tables].find(([id]) => !stored.has(id)) ?? [];
    this.#tables.delete(goneId);
    if (added !== undefined) {
      const table = gone ?? this.#add(added, null);
      this.#tables.set(added.id, table);
      table.writtenBy ??= statement;
      if (query !== null)
        this.#writeRows(statement, `INSERT INTO ${table.schema}.${quoted(table.name)} ${query}`);
    } else if (dropping !== null) {
      const effects = dropping.writes.filter(({ target }) => target !== gone);
      const written = effects.map(({ target }) => target);
      this.#traceUnknown(dropping, effects);
      if (this.#copy.hasForeignKeys) this.#constraints.noteReferences(this.tables, statement);
      if (gone !== undefined && effects.length > 0)
        this.markUnproven(
          statement,
          'changes rows through a foreign key',
          written,
          inputsOf([gone, ...dropping.read, ...written]),
        );
    }
    for (const [id, table] of this.#tables) {
      const now = stored.get(id) as EmptyTable;
      if (now.sql !== table.sql) this.#alter(statement, alteration?.kind, table, now);
    }
    const index = indexDefinitionOf(statement.sql);
    if (index === null) return;
    for (const table of this.#tables.values())
      if (isSameName(table.name, index.table)) this.#constraints.note(table, statement);
  }

  #alter(
    statement: PlacedStatement,
    kind: Alteration['kind'] | undefined,
    table: TracedTable,
    now: EmptyTable,
  ): void {
    const isFollowed = table.source !== null && !table.isVirtual;
    const isColumnChange = kind === 'redeclare-column';
    const isRename = kind === 'rename-table' || kind === 'rename-column';
    const isAddition = kind === 'add-column' || kind === 'add-constraint';
    // The change may remove a default or a constraint that the migration itself has applied to the rows.
    if (isFollowed && isColumnChange && table.columns.some(({ storedAs }) => storedAs === null))
      table.append(table.stageFor());
    if (!isAddition && !isRename) table.needsStages ||= table.stages.length > 0;
    const addsColumn =
      isFollowed && definitionOf(now.sql).columns.length > definitionOf(table.sql).columns.length;
    const old = table.columns;
    this.#readColumns(table, now);
    if (!isFollowed) return;
    const objection = addsColumn ? objectionToColumn(this.#copy, table) : null;
    if (objection !== null) this.markUnproven(statement, objection, [table]);
    if (isColumnChange && table.columns.some(({ affinity }, at) => affinity !== old[at]?.affinity))
      this.markUnproven(statement, 'changes the type of a column without converting its values', [table]);
    const isCheck = isColumnChange
      ? hasKeyword(statement.sql, 'CHECK', 'NOT')
      : !isRename && hasKeyword(statement.sql, 'CHECK', 'AS', 'SET');
    if (!isCheck) return;
    table.append(table.stageFor());
    this.#noteCheck(statement, table);
  }

  #observe(statement: PlacedStatement, sql: string): Write {
    this.#count += 1;
    return {
      ...this.#observer.observe({ ...statement, sql }, tokensOf(sql)),
      statement,
      sql,
      number: this.#count,
    };
  }

  #writeRows(statement: PlacedStatement, sql: string): void {
    this.#last = statement;
    const write = this.#observe(statement, sql);
    const rows = rowStatementOf(write.tokens) as RowStatement;
    // The action of a foreign key to the same table looks like the statement's own write, but comes later.
    const own = write.writes
      .filter(({ kind, through }) => kind === rows.verb.toLowerCase() && through === null)
      .filter(({ target }) => isSameName(target.name, rows.table))
      .slice(0, rows.verb === 'UPDATE' ? rows.assignments.length : 1);
    const effects = write.writes.filter((access) => !own.includes(access));
    const written = [...new Set(write.writes.map(({ target }) => target))];
    const maintained = written.filter((index) => index.isVirtual && this.#indexes.isCurrent(index));
    // A write to a view has no table, and only the effects of its trigger.
    const table = own[0]?.target;
    if (table !== undefined) this.#noteSkippedActions(statement, table, rows);
    const ofShape =
      table &&
      (rows.verb === 'INSERT' ? this.#insert(write, table, rows) : this.#change(write, table, rows, own));
    const isSettled = table !== undefined && ofShape === null && this.#conflicts.settle(write, table, rows);
    const objections = [
      write.hiddenInput,
      statement.isRepeated && 'repeats an earlier migration',
      write.trigger && `fires the trigger '${write.trigger}'`,
      table === undefined ? 'writes to a view' : !isSettled && objectionToConflicts(table, rows),
      ofShape,
      effects.some(({ target }) => !target.isVirtual) && 'changes rows through a foreign key',
    ];
    this.#traceUnknown(write, effects);
    for (const target of written) {
      target.writtenBy = statement;
      for (const read of target === table ? write.scanned : [...write.read, ...written]) {
        for (const input of read.inputs) target.inputs.add(input);
        for (const unproven of read.unproven) target.unproven.add(unproven);
      }
      if (target.isVirtual && target !== table)
        this.#indexes.noteTriggered(target, maintained.includes(target));
    }
    const reason = objections.find((objection) => typeof objection === 'string');
    if (reason !== undefined) this.markUnproven(statement, reason, written, write.inputs);
    else if (isSettled) this.#noteCheck(statement, table);
    else if (table !== undefined && rows.verb !== 'DELETE') this.#constraints.note(table, statement);
    if (this.#copy.hasForeignKeys) this.#constraints.noteReferences([...this.#tables.values()], statement);
  }

  /** `tidemark migrate` fails if a row needs an action that the file expects, but that cannot run. */
  #noteSkippedActions(statement: PlacedStatement, table: TracedTable, rows: RowStatement): void {
    if (!statement.expectsForeignKeys || this.#copy.hasForeignKeys) return;
    const keys = this.#constraints.keysOf(table).join();
    const mayAct =
      rows.verb === 'DELETE' ||
      (rows.resolvesConflicts && rows.conflictAction !== 'IGNORE') ||
      definitionOf(table.sql).conflictActions.length > 0 ||
      rows.assignments.some(({ column }) => keys.includes(table.target(column)?.value.id ?? ''));
    const children = mayAct ? this.#constraints.childrenOf(table, this.tables) : [];
    if (children.length > 0)
      this.markUnproven(
        statement,
        'may need a cascade while foreign keys are off',
        [],
        inputsOf([table, ...children]),
      );
  }

  /** Returns why the statement is unproven, or null. So does `#insert`. */
  #change(write: Write, table: TracedTable, rows: RowStatement, own: Write['writes']): string | null {
    const { statement } = write;
    const objection = objectionToChange(write, table, rows);
    if (objection !== null) {
      this.#traceUnknown(write, own);
      return objection;
    }
    if (table.source !== null && mayCollideOnTheWay(table, rows, this.#constraints.keysOf(table))) {
      const reason = 'changes unique values, which may collide with those of rows that it has yet to change';
      this.orderDependent.push({ statement, reason, inputs: [table.source] });
    }
    traceChange(write, table, rows);
    if (rows.verb === 'UPDATE' || write.mayFail) this.#noteCheck(statement, table);
    return null;
  }

  #insert(write: Write, table: TracedTable, rows: RowStatement): string | null {
    const select = rows.isRowByRow ? simpleSelectOf(rows.query) : null;
    const from = select === null ? undefined : this.#named(select.table, select.schema);
    const inserted = insertedRows(table, rows, select, from);
    const [row] = inserted ?? [];
    if (table.isVirtual && hasName(rows.columns ?? [], table.name))
      return this.#indexes.noteCommand(table, inserted?.length === 1 ? row?.[0]?.[1][0]?.text : undefined);
    const key = table.columns.find(({ isRowid }) => isRowid);
    const keys = key === undefined ? [] : (inserted ?? [[]]).map((one) => expressionFor(table, one, key));
    const rowid = row?.find(([name]) => !table.isVirtual && table.isHiddenRowid(name))?.[1];
    const numbering = 'lets SQLite number its rows';
    if (inputsOf(write.scanned).length === 0) {
      traceAddedRows(write, table, inserted, from);
      if (table.isVirtual) this.#indexes.noteInsert(table, null);
      if (table.isVirtual || rowid !== undefined) return 'adds rows by their rowids';
      const isGiven = (tokens: SqlTokens | undefined): boolean =>
        tokens !== undefined &&
        (/^[-+]?'?\d+'?$/.test(textOf(write.sql, tokens)) ||
          (from && plainColumn(from, tokens))?.isRowid === true);
      return keys.every(isGiven) ? null : numbering;
    }
    let objection: string | null = 'does not compute each row from one row of one table';
    if (select !== null && from?.source != null && row !== undefined) {
      objection = objectionToCopy(write, { from, into: table }, rows, select);
      if (keys.some((tokens) => tokens === undefined || keywordOf(tokens[0]) === 'NULL'))
        objection ??= numbering;
      if (rowid !== undefined && !(rowid.length === 1 && isRowidName(rowid[0]?.text ?? '')))
        objection ??= 'computes rowids';
      if (objection === null && !table.isVirtual) {
        traceCopy(write, table, from, row, select.where);
        this.#noteCheck(write.statement, table);
        return null;
      }
      if (table.isVirtual) this.#indexes.noteInsert(table, fillOf(from, row, select.where));
    }
    traceAddedRows(write, table, inserted, from);
    // The new rows may be converted versions of the table's own.
    const mayReplace =
      rows.resolvesConflicts ||
      table.filters.length > 0 ||
      definitionOf(table.sql).conflictActions.length > 0;
    if (table.source !== null && mayReplace)
      for (const column of table.columns) traceUnknownValues(write, column);
    return objection;
  }

  /** Records writes that no recipe repeats. */
  #traceUnknown(write: Write, writes: Write['writes']): void {
    for (const { kind, target, column: name, through } of writes) {
      const column = target.target(name);
      if (target.isVirtual && through !== null) continue;
      if (kind === 'insert') traceAddedRows(write, target, null);
      else if (kind === 'delete') target.filters = [...target.filters, write.number];
      else if (column === undefined) target.keepsRowids = false;
      else traceUnknownValues(write, column);
    }
  }

  #noteCheck(statement: PlacedStatement, { name, stages, inputs }: TracedTable): void {
    const stage = stages.at(-1);
    const reason = `may fail for a row of '${name}', which the migration then discards`;
    if (stage !== undefined) this.#checks.set(stage, { statement, reason, inputs: [...inputs] });
  }

  /** A recipe generates new random values for each table and row version, so keys and other tables must not use them. */
  #checkDraws(table: TracedTable): void {
    const drawsOf = ({ columns }: TracedTable): readonly object[] =>
      columns.flatMap(({ value }) => value.draws);
    const draws = drawsOf(table);
    if (table.source === null || table.writtenBy === null || draws.length === 0) return;
    const isFoundByValues =
      !table.columns.some(({ isKey }) => isKey) &&
      (!table.keepsRowids || table.isCopy || table.filters.length > 0);
    if (
      isFoundByValues &&
      table.columns.some(({ value }) => value.draws.length > 0 && value.reads.length > 0)
    )
      this.markUnproven(table.writtenBy, 'mixes random values or times into rows that have no key', [table]);
    if (table.columns.some(({ isKey, value }) => isKey && value.draws.length > 0)) {
      this.markUnproven(table.writtenBy, 'leaves rows with keys that are random or the time', [table]);
      table.source = null;
    } else if (
      this.tables.some((other) => other !== table && drawsOf(other).some((draw) => draws.includes(draw)))
    )
      this.markUnproven(table.writtenBy, 'leaves the same random values or times in two tables', [table]);
  }
}
