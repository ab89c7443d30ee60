/**
 * Finds what the source wrote to a table before a shared migration, in its migrated form. It compares the two sides
 * just after their runs, and attributes each difference to the side that had written the row, or the row's parent.
 *
 * Invariant: a difference that both sides or neither side explains is a conflict.
 */
import type { ConflictPolicy } from '../../engine/api.ts';
import type { Conflicts, MergeConflict } from '../migration/conflicts.ts';
import type { TableTally } from '../migration/row-tally.ts';
import type { Branch, ByBranch } from '../migration/table-plan.ts';
import { type ComparedTable, type RowChange, sizeOfRow, textOfRow } from '../rows.ts';
import type { SchemaOnSide } from '../schema.ts';
import { type Reference, referencesOf } from './references.ts';
import type { Span } from './runs.ts';
import { changedColumns, type RowDiff, type SpanChanges } from './span-changes.ts';

export interface EarlierInputs {
  readonly changes: ByBranch<SpanChanges>;
  /** What each side's runs did to the table. */
  readonly runs: ByBranch<TableTally>;
  /** True if the source's mixed spans may have migrated the table. Otherwise they count as its own writes. */
  readonly isMixed: boolean;
  readonly baseColumns: readonly string[];
  readonly isProven: boolean;
  /** Reports that one run's change to a row is discarded, without proof that the other run had the same statements. */
  onGuess(): void;
  readonly source: SchemaOnSide;
  readonly policy: ConflictPolicy;
  readonly conflicts: Conflicts;
}

/**
 * `differences` lead from the target to the source. Returns those that the target must get, by key, or null if one of
 * them may be either an ordinary write or the migration's.
 */
export async function earlierWrites(
  differences: AsyncIterable<RowDiff>,
  { changes, runs, isMixed, baseColumns, isProven, onGuess, source, policy, conflicts }: EarlierInputs,
): Promise<Map<string, RowDiff> | null> {
  const carried = new Map<string, RowDiff>();
  const written = async (
    side: Branch,
    table: string,
    key: string,
  ): Promise<readonly string[] | undefined> => {
    const own = (await changes[side].written('own', table)).get(key);
    const mixed = (await changes[side].written('mixed', table)).get(key);
    return own && mixed ? [...own, ...mixed] : (own ?? mixed);
  };
  let references: readonly Reference[] | undefined;
  const hasWrittenParent = async (side: Branch, { table, change }: RowDiff): Promise<boolean> => {
    references ??= referencesOf(source.schema, table);
    const [row = [], other = row] = [change.before, change.after].filter((one) => one !== null);
    for (const { parent, keyIn } of references)
      if (keyIn(row) === keyIn(other) && (await written(side, parent, keyIn(row)))) return true;
    return false;
  };
  for await (const event of differences) {
    const { table, change } = event;
    const key = textOfRow(change.key);
    if (change.hasNullKey || (isMixed && (await changes.source.written('mixed', table.name)).has(key)))
      return null;
    const carry = (one: RowChange): void => {
      changes.source.hold(sizeOfRow(one.before ?? []) + sizeOfRow(one.after ?? []));
      carried.set(key, { ...event, change: one });
    };
    const theirs = await written('source', table.name, key);
    const ours = await written('target', table.name, key);
    const migrated = async (side: Branch): Promise<readonly string[]> =>
      (await changes[side].written('run', table.name)).get(key) ?? [];
    const hasInserted = async (side: Branch, kind: Span['kind']): Promise<boolean> =>
      (await changes[side].inserted(kind, table.name)).has(key);
    // Two new rows with one key are different rows, which matters to the rows that refer to them.
    const isNew =
      change.kind === 'update' &&
      ((await hasInserted('source', 'own')) || (await hasInserted('source', 'mixed')));
    const isTaken = isNew && (await hasInserted('target', 'run'));
    if (!isProven && !isTaken && (theirs === undefined) !== (ours === undefined)) {
      const differing = changedColumns(table, change);
      const other = theirs === undefined ? 'source' : 'target';
      const discarded = (await migrated(other)).filter((name) => differing.includes(name));
      // A column with a new name is renamed or derived, so a write to any other column may explain its value.
      const isUnexplained = (name: string): boolean =>
        baseColumns.includes(name) && runs[other].columns.has(name) && !(theirs ?? ours)?.includes(name);
      if (change.kind === 'update' && discarded.some(isUnexplained)) {
        const isCarried = theirs !== undefined && policy === 'theirs';
        conflicts.add(conflictOf(table, change), isCarried || policy === 'ours');
        if (isCarried) carry(change);
        continue;
      }
      if (discarded.length > 0) onGuess();
    }
    if (theirs !== undefined && (ours !== undefined || isTaken)) {
      const combined = ours === undefined ? null : combine(event, { source: theirs, target: ours }, runs);
      const conflict = conflictOf(table, change);
      if (combined === null)
        conflicts.add(
          isNew ? { ...conflict, kind: 'exists', operation: 'insert' } : conflict,
          policy !== 'abort',
        );
      if (combined !== null || policy === 'theirs') carry(combined ?? change);
    } else if (theirs !== undefined) carry(change);
    else if (ours === undefined) {
      // If one side began its run with the base, the other run's additional rows stem from earlier writes.
      const isExtraIn = (side: Branch, other: Branch): boolean =>
        change.kind === (side === 'source' ? 'insert' : 'delete') &&
        changes[other].hasOnlyRuns &&
        !changes[side].hasOnlyRuns &&
        !runs[other].hasDeletes;
      const [isTheirs, isOurs] = [
        await hasWrittenParent('source', event),
        await hasWrittenParent('target', event),
      ];
      if (!isProven && isTheirs !== isOurs && (await migrated(isOurs ? 'source' : 'target')).length > 0)
        onGuess();
      if (isTheirs && !isOurs) carry(change);
      else if (isExtraIn('source', 'target') && policy !== 'ours') carry(change);
      else if (isTheirs === isOurs && !isExtraIn('target', 'source'))
        conflicts.add(conflictOf(table, change), policy === 'ours');
    }
  }
  return carried;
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
