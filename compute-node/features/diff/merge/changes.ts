/** Collects the source's changes since the merge base, in the shape that the merged tables will have. */
import { mayGather, scaledToMemory } from '../../../../src/adapters/process-memory.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { MIB } from '../../../../src/base/limits.ts';
import type { ConflictPolicy, MergeConnection } from '../../../engine/api.ts';
import type { DiffEvent } from '../diff.ts';
import type { Projector } from '../migration/projector.ts';
import type { NumberChange } from '../numbers.ts';
import { type ComparedTable, type RowChange, isSameValue, sizeOfRow, textOfRow } from '../rows.ts';
import type { Row } from '../side.ts';
import { ContentChanges } from './by-content.ts';
import { MergeChangeset } from './merge-changeset.ts';
import type { MergedBefore } from './merged-before.ts';

export interface MergeChanges {
  readonly changeset: MergeChangeset;
  /** The changes to each shadow table, which are applied whole or not at all (virtual-tables.ts). */
  readonly shadows: ReadonlyMap<string, MergeChangeset>;
  /** The changes to each table's rows that no key identifies. */
  readonly byContent: ReadonlyMap<string, ContentChanges>;
  readonly numbers: readonly NumberChange[];
  readonly tables: ReadonlyMap<ComparedTable, { inserts: number; updates: number; deletes: number }>;
  /** The updated rows as `from` has them. Policy `theirs` reinserts those that the target has deleted. */
  readonly updated: Map<string, { readonly table: ComparedTable; readonly change: RowChange }>;
  /** The inserts and updates that are not in the changeset yet (returning-rows.ts). */
  readonly held: ReadonlyMap<ComparedTable, readonly RowChange[]>;
}

export interface ChangeRules {
  readonly policy: ConflictPolicy;
  /** The tables whose rows are matched by content, and whether the source may have renumbered them. */
  readonly renumbered: ReadonlyMap<string, boolean>;
  readonly isMergedBefore: MergedBefore;
  readonly newIds: boolean;
}

/** The memory limit for whole rows. The changeset holds only their changed columns. */
const MAX_UPDATED_BYTES = 256 * MIB;

function tooManyUpdates(newIds: boolean): TidemarkError {
  const size = `${scaledToMemory(MAX_UPDATED_BYTES) / MIB} MiB`;
  return new TidemarkError('TOO_LARGE', `the updated rows exceed ${size}`, {
    nextStep: newIds
      ? 'Bring the rows back in parts, with `tidemark restore-rows --new-ids`.'
      : 'Merge an earlier point in time first, or use --policy abort or --policy ours.',
  });
}

export async function collectChanges(
  connection: MergeConnection,
  events: AsyncIterable<DiffEvent>,
  projector: Projector,
  { policy, renumbered, isMergedBefore, newIds }: ChangeRules,
): Promise<MergeChanges> {
  const changeset = new MergeChangeset(connection);
  const shadows = new Map<string, MergeChangeset>();
  const byContent = new Map<string, ContentChanges>();
  const numbers: NumberChange[] = [];
  const tables = new Map<ComparedTable, { inserts: number; updates: number; deletes: number }>();
  const updated = new Map<string, { table: ComparedTable; change: RowChange }>();
  const held = new Map<ComparedTable, RowChange[]>();
  let updatedBytes = 0;
  for await (const event of projector.project(events)) {
    if (event.kind === 'number') numbers.push(event.change);
    if (event.kind !== 'row' && event.kind !== 'skipped') continue;
    const { table, change } = event;
    const counts = tables.getOrInsert(table, { inserts: 0, updates: 0, deletes: 0 });
    if (change.hasNullKey || renumbered.has(table.name)) {
      const rows = byContent.getOrInsertComputed(
        table.name,
        () => new ContentChanges(table, renumbered.get(table.name) ?? true),
      );
      rows.add(change);
      continue;
    }
    counts[`${change.kind}s`] += 1;
    if (event.kind === 'skipped') continue;
    if (table.shapes[1]?.isShadow === true) {
      const own = shadows.getOrInsertComputed(table.name, () => new MergeChangeset(connection));
      own.writer.add(table, change);
      if (own.isFull) await own.stage();
      continue;
    }
    if (newIds && change.after !== null) {
      held.getOrInsert(table, []).push(change);
      updatedBytes += sizeOfRow(change.before ?? []) + sizeOfRow(change.after);
    } else {
      const mayBeThere = change.kind === 'update' && (await isMergedBefore(table.name, change));
      changeset.writer.add(table, change, { guarded: guardedColumns(table, change), mayBeThere });
      if (changeset.isFull) await changeset.stage();
    }
    if (policy === 'theirs' && change.kind === 'update' && change.after !== null) {
      updated.set(rowName(table.name, change.key), { table, change: { ...change, before: null } });
      updatedBytes += sizeOfRow(change.after);
    }
    if (!mayGather(updatedBytes, MAX_UPDATED_BYTES)) throw tooManyUpdates(newIds);
  }
  for (const [table, counts] of tables) {
    for (const { before, after } of byContent.get(table.name)?.edits() ?? [])
      counts[before === null ? 'inserts' : after === null ? 'deletes' : 'updates'] += 1;
    if (counts.inserts + counts.updates + counts.deletes > 0) continue;
    // The rows have only been renumbered.
    tables.delete(table);
    byContent.delete(table.name);
  }
  return { changeset, shadows, byContent, numbers, tables, updated, held };
}

/**
 * SQLite reuses rowids, so in a table without a key, what looks like an update may be another row. The two sides'
 * changes to such a row are therefore never combined, unless the source only filled new columns.
 */
export function guardedColumns(
  { keyColumns, columns, expressions }: ComparedTable,
  { before, after }: RowChange,
): readonly string[] {
  if (keyColumns.length > 0) return [];
  const old = [...columns.keys()].filter((at) => expressions?.[0][at] !== null);
  const isChanged = old.some((at) => !isSameValue(before?.[at] ?? null, after?.[at] ?? null));
  return isChanged ? old.map((at) => columns[at] ?? '') : [];
}

export function rowName(table: string, key: Row): string {
  return `${table} ${textOfRow(key)}`;
}
