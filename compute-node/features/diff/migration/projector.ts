/**
 * Turns the source's row changes into changes of the merged tables. A changeset compares whole rows, so values
 * in added columns would conflict with rows that the other side wrote without knowing those columns. The
 * projector therefore adjusts each change to the target's current row. If that row changes before the merge
 * gets the writer lock, the changeset reports a conflict.
 */
import { MIB } from '../../../../src/base/limits.ts';
import type { ConflictPolicy } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { isVirtual } from '../../../engine/sql/virtual-table-definition.ts';
import { defaultOf } from '../defaults.ts';
import type { DiffEvent, Projections } from '../diff.ts';
import { type ComparedTable, isSameValue, type RowChange, sizeOfRow } from '../rows.ts';
import { rowKeyOf, type TableShape } from '../schema.ts';
import { queryOne, type Row } from '../side.ts';
import { Conflicts } from './conflicts.ts';
import { DroppedColumns, isDeclaredDrop, unmatchedRows } from './lost-writes.ts';
import type { MergeInputs, MigrationPlan } from './plan.ts';
import {
  type ColumnPlan,
  expressionOf,
  isConverted,
  projectionOf,
  type SideName,
  type TablePlan,
} from './table-plan.ts';
import { shadowsOf } from './virtual-tables.ts';

/** A `skipped` change counts as one of the source's, but leaves nothing to apply. */
export type ProjectedEvent =
  DiffEvent | { readonly kind: 'skipped'; readonly table: ComparedTable; readonly change: RowChange };

const BATCH_ROWS = 200;
const BATCH_BYTES = 4 * MIB;
/** A column that lacks a value in this many rows does not count as backfilled, even if all of them are new. */
const MAX_NEWER_ROWS = 10_000;

interface Batch {
  readonly plan: TablePlan;
  /** The table with only the merged columns. */
  readonly table: ComparedTable;
  readonly dropped: DroppedColumns;
  changes: RowChange[];
  bytes: number;
}

export class Projector {
  /** How the diff of the base and the source must read the migrated tables. */
  readonly projections: Projections;
  /** The source's writes to columns that the target dropped. */
  readonly conflicts = new Conflicts();
  readonly #migration: MigrationPlan;
  readonly #plans: ReadonlyMap<string, TablePlan>;
  readonly #sides: MergeInputs;
  readonly #policy: ConflictPolicy;
  readonly #byContent: ReadonlySet<string>;
  readonly #newIds: boolean;
  readonly #backfilled = { source: new Map<ColumnPlan, boolean>(), target: new Map<ColumnPlan, boolean>() };

  /**
   * `byContent` names the tables in which a rowid does not find the target's row. With `newIds`, the row that has an
   * insert's key is another one.
   */
  constructor(
    migration: MigrationPlan,
    sides: MergeInputs,
    policy: ConflictPolicy,
    byContent: ReadonlySet<string>,
    newIds = false,
  ) {
    const { tables, schemas } = migration;
    this.#migration = migration;
    this.#plans = new Map(tables.map((table) => [table.name, table]));
    this.#sides = sides;
    this.#policy = policy;
    this.#byContent = byContent;
    this.#newIds = newIds;
    const dropped = [...schemas.base.tables.keys()].filter((name) => !schemas.source.tables.has(name));
    const newShadows = schemas.source.objects
      .filter((object) => isVirtual(object) && !schemas.base.objects.some(({ sql }) => sql === object.sql))
      .flatMap(({ name }) => shadowsOf(schemas.source, name));
    this.projections = new Map([
      ...newShadows.map((shape) => [shape.name, allRowsOf(shape)] as const),
      ...dropped.map((name) => [name, null] as const),
      ...tables.map((table) => [table.name, comparisonOf(table)] as const),
    ]);
  }

  async *project(events: AsyncIterable<DiffEvent>): AsyncGenerator<ProjectedEvent> {
    let batch: Batch | null = null;
    for await (const event of events) {
      if (
        batch !== null &&
        (event.kind !== 'row' || batch.changes.length >= BATCH_ROWS || batch.bytes >= BATCH_BYTES)
      )
        yield* this.#flush(batch);
      if (event.kind === 'table') batch = await this.#batchFor(event.table.name);
      if (event.kind !== 'row' || batch === null) yield event;
      else this.#add(batch, event.change);
    }
  }

  async #batchFor(name: string): Promise<Batch | null> {
    const plan = this.#plans.get(name);
    if (plan === undefined || (plan.key === null && plan.migratedIn === 'source')) return null;
    if (plan.key === null) throw unmatchedRows(plan);
    const dropped = await DroppedColumns.of(plan, this.#sides.base);
    return { plan, table: projectionOf(plan, 'source'), dropped, changes: [], bytes: 0 };
  }

  #add(batch: Batch, change: RowChange): void {
    const { plan } = batch;
    const width = plan.columns.length;
    if (plan.migratedIn === 'target') {
      const places = plan.dropped.map((_, index) => width + index);
      for (const conflict of batch.dropped.conflictsOf(change, places))
        this.conflicts.add(conflict, this.#policy === 'ours' || isDeclaredDrop(this.#migration, conflict));
    }
    const [before = null, after = null] = [change.before?.slice(0, width), change.after?.slice(0, width)];
    batch.changes.push({ ...change, before, after });
    batch.bytes += sizeOfRow(after ?? before ?? []);
  }

  async *#flush(batch: Batch): AsyncGenerator<ProjectedEvent> {
    const { plan, table, changes } = batch;
    batch.changes = [];
    batch.bytes = 0;
    const current = await this.#currentRows(plan, changes);
    for (const [index, change] of changes.entries()) {
      const isUnmatched = change.hasNullKey || (this.#newIds && change.kind === 'insert');
      const adjusted = await this.#adjust(plan, change, isUnmatched ? undefined : current[index]);
      yield adjusted === null ? { kind: 'skipped', table, change } : { kind: 'row', table, change: adjusted };
    }
  }

  /** Returns the target's row for each change, or null if it has none. The list is empty if that is unknown. */
  async #currentRows(plan: TablePlan, changes: readonly RowChange[]): Promise<readonly (Row | null)[]> {
    const names = keyOn(plan, 'target');
    if (changes.length === 0 || names.length === 0 || this.#byContent.has(plan.name)) return [];
    const list = plan.columns.map((column) => expressionOf(plan, column, 'target') ?? 'NULL');
    const where = names.map((name) => `${name} = ?`).join(' AND ');
    const sql = `SELECT ${list.join(', ')} FROM ${quoted(plan.name)} WHERE ${where} LIMIT 1`;
    const found = await this.#sides.target.query(changes.map(({ key }) => ({ sql, args: key })));
    return found.map(([row]) => row ?? null);
  }

  /** Returns the change to apply to the target's `current` row, or null if there is nothing to apply. */
  async #adjust(
    plan: TablePlan,
    change: RowChange,
    current: Row | null | undefined,
  ): Promise<RowChange | null> {
    const [before, after] = [change.before && [...change.before], change.after && [...change.after]];
    for (const [index, column] of plan.columns.entries()) {
      const own = column.target === null ? undefined : current?.[index];
      if (after === null) {
        // The source's delete wins over the target's backfill.
        if (before !== null && own !== undefined && (await this.#isBackfilled(plan, column, 'target')))
          before[index] = own;
      } else if (column.source === null) {
        // The source does not know the column, so the row keeps its value or gets the default.
        if (own !== undefined) after[index] = own;
        else if (column.isVolatile)
          after[index] = await defaultOf(this.#sides.source, plan.merged, column.merged);
        if (before !== null) before[index] = after[index] ?? null;
      } else if (
        column.base === null &&
        before !== null &&
        own !== undefined &&
        isSameValue(own, after[index] ?? null)
      ) {
        // Both sides have added the column, and filled it alike.
        before[index] = own;
      }
    }
    if (change.kind !== 'update') return { ...change, before, after };
    for (const column of changedColumns(plan, before, after)) {
      // The target's delete wins over the source's backfill.
      if (current !== null || !(await this.#isBackfilled(plan, column, 'source')))
        return { ...change, before, after };
    }
    return null;
  }

  /** Returns true if the side added the column and gave it a value in every row that it has from the base. */
  async #isBackfilled(plan: TablePlan, column: ColumnPlan, side: 'source' | 'target'): Promise<boolean> {
    if (column.base !== null || column[side] === null) return false;
    if (column.isOpen) return true;
    const known = this.#backfilled[side].get(column);
    if (known !== undefined) return known;
    const isBackfilled = await hasValueInAllBaseRows(this.#sides, plan, column, side);
    this.#backfilled[side].set(column, isBackfilled);
    return isBackfilled;
  }
}

async function hasValueInAllBaseRows(
  sides: MergeInputs,
  plan: TablePlan,
  column: ColumnPlan,
  side: SideName,
): Promise<boolean> {
  const table = quoted(plan.name);
  const [key, baseKey] = [keyOn(plan, side), keyOn(plan, 'base')];
  if (
    key.length === 0 ||
    baseKey.length === 0 ||
    (await queryOne(sides.base, `SELECT 1 FROM ${table} LIMIT 1`)).length === 0
  )
    return false;
  const unfilled = await queryOne(
    sides[side],
    `SELECT ${key.join(', ')} FROM ${table} WHERE ${expressionOf(plan, column, side)} IS ?1 LIMIT ${MAX_NEWER_ROWS}`,
    [column.initial],
  );
  if (unfilled.length === MAX_NEWER_ROWS) return false;
  const sql = `SELECT 1 FROM ${table} WHERE ${baseKey.map((name) => `${name} = ?`).join(' AND ')}`;
  for (let at = 0; at < unfilled.length; at += BATCH_ROWS) {
    const found = await sides.base.query(unfilled.slice(at, at + BATCH_ROWS).map((args) => ({ sql, args })));
    if (found.some((rows) => rows.length > 0)) return false;
  }
  return true;
}

/** Returns the quoted names of the columns that identify a row on one side. It is empty if there are none. */
function keyOn(plan: TablePlan, side: SideName): readonly string[] {
  const columns = (plan.key ?? []).flatMap((key) => plan.columns.filter(({ name }) => name === key));
  // A lookup with a converted key could miss a row that exists.
  if (columns.some((column) => isConverted(plan, column, side))) return [];
  return (
    columns.length === 0 ? rowKeyOf(plan.shapes[side]) : columns.map((column) => column[side]?.name ?? '')
  ).map(quoted);
}

function changedColumns(
  { columns }: TablePlan,
  before: Row | null,
  after: Row | null,
): readonly ColumnPlan[] {
  if (before === null || after === null) return [];
  return columns.filter((_, index) => !isSameValue(before[index] ?? null, after[index] ?? null));
}

/** Returns a comparison in which every row of the table is an insert. */
export function allRowsOf(shape: TableShape): ComparedTable {
  const { name, keyColumns, columns } = shape;
  return {
    ...{ name, keyColumns, columns: columns.map((column) => column.name) },
    ...{ shapes: [null, shape], defaults: new Map(), pairing: 'ordered' },
  };
}

/** Returns how the base and the source are compared, or null if their rows are not. */
function comparisonOf(plan: TablePlan): ComparedTable | null {
  const { migratedIn, shapes } = plan;
  if (plan.key === null) {
    if (migratedIn === 'both') return null;
    // A replaced table gets all of the source's rows. In the target's migration, any change is a conflict.
    const table = allRowsOf(shapes.source);
    return migratedIn === 'source'
      ? table
      : { ...table, shapes: [shapes.base, shapes.source], pairing: 'pages' };
  }
  const table = projectionOf(plan, 'source');
  if (migratedIn !== 'target') return table;
  // The columns that the target dropped follow the merged ones, so that writes to them are seen.
  const dropped = plan.dropped.map((column) => quoted(column.name));
  const [left = [], right = []] = table.expressions ?? [];
  return {
    ...table,
    columns: [...table.columns, ...dropped],
    expressions: [
      [...left, ...dropped],
      [...right, ...dropped],
    ],
  };
}
