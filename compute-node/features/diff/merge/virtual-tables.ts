/**
 * Keeps full-text indexes and R-trees in step with the merged rows. Shadow tables mean nothing row by row, so a
 * virtual table is taken whole from the side that changed it. That is right only if this side's version covers all
 * changes to the indexed tables, and if their rows keep their rowids. Otherwise the index is rebuilt from its
 * content table, or the merge is refused.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ConflictPolicy } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { hasKeyword } from '../../../engine/sql/syntax.ts';
import { triggerOf } from '../../../engine/sql/trigger-definition.ts';
import { isVirtual } from '../../../engine/sql/virtual-table-definition.ts';
import { isSameSql } from '../definitions.ts';
import { type TargetChanges, hasRowChanges } from '../migration/lost-writes.ts';
import { type MergeInputs, type MigrationPlan, findObject } from '../migration/plan.ts';
import { externalContentOf, indexedTablesOf, shadowsOf, triggersOf } from '../migration/virtual-tables.ts';
import type { Schema, SchemaObject } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';
import type { MergeChanges } from './changes.ts';
import {
  type PlacedRows,
  type SourceChanges,
  hasHiddenRowid,
  keepRowids,
  placedRows,
} from './keep-rowids.ts';

export interface VirtualInputs {
  readonly sides: MergeInputs;
  readonly plan: MigrationPlan;
  readonly changes: MergeChanges;
  readonly policy: ConflictPolicy;
  readonly sourceChanges: SourceChanges;
  readonly targetChanges: TargetChanges;
}

interface Decision {
  readonly table: SchemaObject;
  readonly indexed: readonly string[];
  /** The side whose version is right for the merged rows, or null if neither is. */
  readonly takenFrom: 'source' | 'target' | null;
}

export class VirtualTables {
  readonly #merge: VirtualInputs;
  readonly #decisions: Decision[] = [];
  readonly #placed = new Map<string, PlacedRows>();
  /** True if the target has changed a virtual table that the application fills, which may have any table's rowids. */
  #usesTargetRowids = false;

  private constructor(merge: VirtualInputs) {
    this.#merge = merge;
  }

  /** The caller must hold the target's writer lock, and must not have changed the target yet. */
  static async plan(merge: VirtualInputs): Promise<VirtualTables> {
    const tables = new VirtualTables(merge);
    await tables.#plan();
    return tables;
  }

  /** `conflicting` names the tables in which a policy has discarded changes. */
  async apply(merged: DiffSide, schema: Schema, conflicting: ReadonlySet<string | null>): Promise<void> {
    const { changes, plan, policy } = this.#merge;
    const declared = this.#decisions.flatMap(({ indexed }) => indexed);
    const misplaced = new Set<string>();
    for (const [name, rows] of this.#placed) {
      const shape = schema.tables.get(name);
      const mayDisplace = !declared.includes(name) && !this.#usesTargetRowids;
      if (shape === undefined || !(await keepRowids(merged, shape, rows, mayDisplace))) misplaced.add(name);
    }
    for (const { table, indexed, takenFrom } of this.#decisions) {
      const isOverruled = takenFrom === 'source' || policy === 'theirs';
      const isStale =
        takenFrom === null ||
        indexed.some((name) => misplaced.has(name) || (isOverruled && conflicting.has(name))) ||
        (indexed.length === 0 && takenFrom === 'source' && this.#usesTargetRowids && misplaced.size > 0);
      if (isStale) await this.#requireRebuildable(table);
      else if (takenFrom === 'target') continue;
      // A rebuild makes everything but the index's settings.
      const copied = shadowsOf(plan.schemas.source, table.name).filter(
        ({ name }) => !isStale || name.endsWith('_config'),
      );
      for (const changeset of copied.flatMap(({ name }) => changes.shadows.get(name) ?? [])) {
        // A virtual table that was just created has initial rows, which the source's replace.
        await changeset.apply('theirs');
      }
      if (isStale)
        await queryOne(
          merged,
          `INSERT INTO ${quoted(table.name)} (${quoted(table.name)}) VALUES ('rebuild')`,
        );
    }
  }

  async #plan(): Promise<void> {
    const { plan, changes, sourceChanges } = this.#merge;
    const { source, target } = plan.schemas;
    const own = plan.changes.map(({ object }) => object);
    const kept = target.objects.filter(
      (object) => isVirtual(object) && !findObject({ objects: own }, object),
    );
    const created = plan.changes.flatMap(({ kind, object }) =>
      kind === 'created' && isVirtual(object) ? [object] : [],
    );
    for (const table of [...kept, ...created]) {
      const indexed = [...new Set([source, target].flatMap((schema) => indexedTablesOf(schema, table)))];
      const takenFrom = created.includes(table)
        ? await this.#ofNew(indexed)
        : await this.#ofKept(table, indexed);
      this.#decisions.push({ table, indexed, takenFrom });
    }
    for (const table of source.objects.filter(
      (object) => isVirtual(object) && this.#isChangedInSource(object),
    )) {
      const isMerged = [...kept, ...created].some(({ sql }) => isSameSql(sql, table.sql));
      if (!isMerged && indexedTablesOf(source, table).length === 0)
        throw conflict(table, `changed in the source, but was dropped or replaced in '${plan.into}'`);
    }
    // An application may also fill a virtual table itself, so any table's rowids may be in one.
    const undeclared = this.#decisions.filter(({ indexed }) => indexed.length === 0);
    const isAnyTable = undeclared.some(({ takenFrom }) => takenFrom === 'source');
    for (const { table, takenFrom } of isAnyTable ? undeclared : []) {
      const shadows = shadowsOf(target, table.name).map(({ name }) => name);
      this.#usesTargetRowids ||= takenFrom === 'target' && (await this.#differInTarget('base', shadows));
    }
    const changed = [...changes.tables.keys()].map(({ name }) => name);
    // A row whose key has changed keeps its rowid, so even a virtual table that has not changed refers to it.
    const referenced = this.#decisions.flatMap(({ indexed, takenFrom }) =>
      indexed.filter((name) => takenFrom === 'source' || (takenFrom === 'target' && changed.includes(name))),
    );
    for (const name of new Set([...referenced, ...(isAnyTable ? changed : [])])) {
      const shape = source.tables.get(name);
      if (shape !== undefined && !shape.isShadow && hasHiddenRowid(shape))
        this.#placed.set(name, await placedRows(plan, shape, sourceChanges));
    }
  }

  async #ofNew(indexed: readonly string[]): Promise<Decision['takenFrom']> {
    const { plan, changes } = this.#merge;
    const existing = indexed.filter((name) => plan.schemas.target.tables.has(name));
    return indexed.some((name) => changes.byContent.has(name)) ||
      (await this.#differInTarget('base', existing))
      ? null
      : 'source';
  }

  async #ofKept(table: SchemaObject, indexed: readonly string[]): Promise<Decision['takenFrom']> {
    const { plan, changes } = this.#merge;
    const { base, source, target } = plan.schemas;
    const has = ({ objects }: Schema): boolean => objects.some(({ sql }) => isSameSql(sql, table.sql));
    const isWritten = [...changes.tables.keys()].some(({ name }) => indexed.includes(name));
    const isRekeyed = plan.tables.some(({ name, isRekeyed }) => isRekeyed && indexed.includes(name));
    if (!has(source)) return isWritten || isRekeyed ? null : 'target';
    // Rows that are matched by content get new rowids.
    const isMoved = indexed.some((name) =>
      changes.byContent
        .get(name)
        ?.edits()
        .some(({ before }) => before === null),
    );
    const isReplaced = plan.tables.some(({ name, key }) => key === null && indexed.includes(name));
    if (!this.#isChangedInSource(table) && !isMoved && !(isReplaced && isWritten)) return 'target';
    const shadows = shadowsOf(target, table.name).map(({ name }) => name);
    if (has(base) && !(await this.#differInTarget('base', shadows)))
      return indexed.some((name) => changes.byContent.has(name)) ? null : 'source';
    return (await this.#differInTarget('source', shadows)) ? null : 'target';
  }

  #isChangedInSource({ name }: SchemaObject): boolean {
    const { plan, changes } = this.#merge;
    return shadowsOf(plan.schemas.source, name).some((shadow) => changes.shadows.has(shadow.name));
  }

  async #differInTarget(since: 'base' | 'source', tables: readonly string[]): Promise<boolean> {
    for (const name of tables) if (await hasRowChanges(this.#merge.targetChanges(since, name))) return true;
    return false;
  }

  /** A rebuild indexes every row of the content table, so it is right only if each side has indexed them all. */
  async #requireRebuildable(table: SchemaObject): Promise<void> {
    const { sides, plan } = this.#merge;
    const problem =
      'would not match the merged rows, because each side has changed it or the tables that it indexes';
    if (externalContentOf(table) === null) throw conflict(table, problem);
    for (const side of ['source', 'target'] as const) {
      const schema = plan.schemas[side];
      if (!schema.objects.some(({ sql }) => isSameSql(sql, table.sql))) continue;
      const sizes = shadowsOf(schema, table.name).find(({ name }) => name.endsWith('_docsize'));
      const sql = `SELECT 1 FROM ${quoted(table.name)} WHERE +rowid NOT IN (SELECT id FROM ${quoted(sizes?.name ?? '')}) LIMIT 1`;
      if (
        sizes === undefined ||
        triggersOf(schema, table).some(isConditionalInsert) ||
        (await queryOne(sides[side], sql)).length > 0
      )
        throw conflict(table, `${problem}, and it may index only some rows`);
    }
  }
}

function isConditionalInsert({ sql }: SchemaObject): boolean {
  return triggerOf(sql).event === 'INSERT' && hasKeyword(sql, 'WHEN', 'WHERE');
}

function conflict({ name }: SchemaObject, problem: string): TidemarkError {
  return new TidemarkError('MERGE_CONFLICT', `virtual table '${name}' ${problem}`, {
    nextStep:
      'Drop it and its triggers on both sides, merge again, and then create and fill it in the target.',
  });
}
