/**
 * Finds what the source wrote to a table before a shared migration, in its migrated form. It compares the two sides
 * just after their runs, and attributes each difference to the side that had written the row, or the row's parent.
 *
 * Invariants
 * 1. A difference that both sides or neither side explains is a conflict.
 * 2. An explanation is no proof, so a run's change is left out only if its commit holds nothing but the migration.
 */
import type { MergeConflict } from '../migration/conflicts.ts';
import type { TableTally } from '../migration/row-tally.ts';
import type { Branch, ByBranch } from '../migration/table-plan.ts';
import { type ComparedTable, type RowChange, sizeOfRow, textOfRow } from '../rows.ts';
import { referencesOf } from './references.ts';
import type { SharedInputs } from './runs.ts';
import { changedColumns, type RowDiff, type SpanChanges } from './span-changes.ts';

export interface EarlierInputs extends SharedInputs {
  readonly changes: ByBranch<SpanChanges>;
  /** What each side's runs did to the table. */
  readonly runs: ByBranch<TableTally>;
  /** True if the source's mixed spans may have migrated the table. Otherwise they count as its own writes. */
  readonly isMixed: boolean;
  readonly isTrusted: boolean;
  readonly hasSameSql: boolean;
  /** Yields the changes that lead from the target to the source, just after their runs. */
  differences(): AsyncIterable<RowDiff>;
}

/** Returns the differences that the target must get, by key, or null if the table can only be merged as it is. */
export async function earlierWrites(
  name: string,
  inputs: EarlierInputs,
): Promise<Map<string, RowDiff> | null> {
  const { changes, runs, isMixed, isTrusted, hasSameSql, states, policy, asIs, conflicts } = inputs;
  const carried = new Map<string, RowDiff>();
  const keys = await changes.source.keysOf(inputs.differences());
  const baseColumns = states.base.version.schema.tables.get(name)?.columns.map((one) => one.name) ?? [];
  const conflicting = new Set<string>();
  for await (const event of keys.size === 0 ? [] : inputs.differences()) {
    const { table, change } = event;
    const key = textOfRow(change.key);
    if (change.hasNullKey || (isMixed && (await changes.source.written('mixed', name)).has(key))) return null;
    const carry = (one: RowChange): void => {
      changes.source.hold(sizeOfRow(one.before ?? []) + sizeOfRow(one.after ?? []));
      carried.set(key, { ...event, change: one });
    };
    const conflict = conflictOf(table, change);
    const [theirs, ours] = [await changes.source.earlier(name, key), await changes.target.earlier(name, key)];
    const migrated = async (side: Branch) => (await changes[side].written('run', name, keys)).get(key);
    // Two new rows with one key are different rows, which matters to the rows that refer to them.
    const isNew = change.kind === 'update' && theirs?.isInserted;
    if (theirs && (ours || (isNew && (await migrated('target'))?.isInserted))) {
      const combined = ours ? combine(event, { source: theirs.columns, target: ours.columns }, runs) : null;
      if (combined === null) conflicting.add(key);
      if (combined === null)
        conflicts.add(
          isNew ? { ...conflict, kind: 'exists', operation: 'insert' } : conflict,
          policy !== 'abort',
        );
      if (combined !== null || policy === 'theirs') carry(combined ?? change);
      continue;
    }
    const kept = theirs ? 'source' : ours ? 'target' : await indirectWriter(event, inputs);
    const other = kept === 'source' ? 'target' : 'source';
    const [ofOther, ofTarget] = [await migrated(other), await migrated('target')];
    const leftOut = changedColumns(table, change).filter((column) => ofOther?.columns.includes(column));
    const isExplained = (column: string): boolean => {
      // The same statements may give other values, such as the time.
      if (kept === null) return ofTarget?.columns.includes(column) === true;
      // A column with a new name is renamed or derived, so a write to any other column may explain its value.
      const isUpdated =
        change.kind === 'update' && baseColumns.includes(column) && runs[other].columns.has(column);
      return hasSameSql || !isUpdated || (theirs ?? ours)?.columns.includes(column) !== false;
    };
    const isLeftOut = kept === null || leftOut.length > 0;
    const isAllowed = !isLeftOut || ((isTrusted || asIs) && leftOut.every(isExplained));
    if ((kept !== null || (hasSameSql && changes.source.hasOnlyRuns)) && isAllowed) {
      if (kept === 'source') carry(change);
      continue;
    }
    const isCarried = kept === 'source' && policy === 'theirs';
    if (isCarried) carry(change);
    conflicts.add(conflict, isCarried || policy === 'ours');
  }
  // The same update on both sides leaves no difference.
  for await (const { table, change } of changes.source.rows('own', name)) {
    const key = textOfRow(change.key);
    const ours = change.kind === 'update' ? (await changes.target.written('own', name)).get(key) : undefined;
    const isOfBoth = (column: string): boolean =>
      baseColumns.includes(column) && ours?.columns.includes(column) === true;
    if (conflicting.has(key) || ours?.isInserted !== false || !changedColumns(table, change).some(isOfBoth))
      continue;
    conflicting.add(key);
    const { isOfSharedMigration: _, ...conflict } = conflictOf(table, change);
    conflicts.add({ ...conflict, ours: change.after, isEqual: true }, policy !== 'abort');
  }
  return carried;
}

/** Returns the side whose earlier writes to other rows explain a difference. */
async function indirectWriter({ table, change }: RowDiff, inputs: EarlierInputs): Promise<Branch | null> {
  const { changes, runs, states, policy } = inputs;
  const [row = [], other = row] = [change.before, change.after].filter((one) => one !== null);
  const ofParent = { source: false, target: false };
  for (const { parent, keyIn } of referencesOf(states.source.version.schema, table))
    for (const side of ['source', 'target'] as const)
      if (keyIn(row) === keyIn(other) && (await changes[side].earlier(parent, keyIn(row))))
        ofParent[side] = true;
  if (ofParent.source !== ofParent.target) return ofParent.source ? 'source' : 'target';
  // If one side began its run with the base, the other run's additional rows stem from earlier writes.
  const [owner, lacking] =
    change.kind === 'insert' ? (['source', 'target'] as const) : (['target', 'source'] as const);
  const isExtra = changes[lacking].hasOnlyRuns && !changes[owner].hasOnlyRuns && !runs[lacking].hasDeletes;
  return isExtra && change.kind !== 'update' && (owner === 'target' || policy !== 'ours') ? owner : null;
}

/** Returns the source's part of a difference, if the sides wrote different columns that the runs left alone. */
function combine(
  { table, change }: RowDiff,
  written: ByBranch<readonly string[]>,
  runs: ByBranch<TableTally>,
): RowChange | null {
  const { before, after } = change;
  const isClear = (name: string): boolean =>
    written.source.includes(name) !== written.target.includes(name) &&
    !runs.source.columns.has(name) &&
    !runs.target.columns.has(name);
  if (before === null || after === null || table.keyColumns.length === 0) return null;
  if (!changedColumns(table, change).every(isClear)) return null;
  const values = table.columns.map(
    (name, at) => (written.source.includes(name) ? before : after)[at] ?? null,
  );
  return { ...change, before: values };
}

/** Yields one change for each row that the source wrote before the migration, after it, or both. */
export async function* withEarlierWrites(
  later: AsyncIterable<RowDiff>,
  earlier: Map<string, RowDiff>,
): AsyncGenerator<RowDiff> {
  let [{ table } = { table: undefined }] = earlier.values();
  for await (const event of later) {
    table ??= event.table;
    const key = textOfRow(event.change.key);
    const [{ before }, { after }] = [(earlier.get(key) ?? event).change, event.change];
    earlier.delete(key);
    const kind = before === null ? 'insert' : after === null ? 'delete' : 'update';
    const change = { ...event.change, kind, before } as const;
    if ((before ?? after) !== null && changedColumns(table, change).length > 0)
      yield { ...event, table, change };
  }
  for (const event of earlier.values()) if (changedColumns(event.table, event.change).length > 0) yield event;
}

export function conflictOf(
  { name, columns, keyColumns }: ComparedTable,
  { kind, key, before, after }: RowChange,
): MergeConflict {
  // A conflict lists its key in the order of the table's columns.
  const names = columns.filter((column) => keyColumns.includes(column));
  return {
    ...{ kind: 'changed', table: name, operation: kind, columns, ours: before, theirs: after },
    key: names.length === 0 ? key : names.map((column) => key[keyColumns.indexOf(column)] ?? null),
    keyColumns: names.length === 0 ? ['rowid'] : names,
    isOfSharedMigration: true,
  };
}
