/**
 * Plans the schema changes of a merge by comparing the schemas of the base, the source and the target.
 *
 * A table that one side migrated gets that side's definition. The merge gives the target's rows that shape
 * (migrator.ts), reads the base and the source in that shape (projector.ts), and then applies the
 * differences between those two as it does for any table. A backfill is thus an ordinary update.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { hasEscapedBytes } from '../../../engine/exact-text.ts';
import { isSameName } from '../../../engine/sql/names.ts';
import { isVirtual } from '../../../engine/sql/virtual-table-definition.ts';
import {
  type Declarations,
  type DeclaredColumn,
  declaredColumns,
  NO_DECLARATIONS,
} from '../identity/declarations.ts';
import type { SchemaHistory } from '../identity/history.ts';
import { identifyTables, refuseDroppedTables } from '../identity/identify.ts';
import { type Schema, type SchemaChange, type SchemaObject, schemaChanges } from '../schema.ts';
import type { DiffSide } from '../side.ts';
import { isSameSql } from '../definitions.ts';
import { type ByBranch, type BySide, type TablePlan, planTable } from './table-plan.ts';

export type MergeInputs = BySide<DiffSide>;

export interface MigrationPlan {
  readonly into: string;
  readonly schemas: BySide<Schema>;
  /** The source's schema changes that the target lacks. A virtual table stands for its shadow tables too. */
  readonly changes: readonly SchemaChange[];
  /** The tables that all three sides have, and that a side has migrated or may have renumbered. */
  readonly tables: readonly TablePlan[];
  /** True if the merge alters, rebuilds or drops a table or an index. */
  readonly altersTables: boolean;
  /** The columns whose values the user has agreed to discard. */
  readonly declaredDrops: readonly DeclaredColumn[];
}

export interface MigrationRequest {
  readonly sides: MergeInputs;
  readonly schemas: MigrationPlan['schemas'];
  /** The schema changes from the base to each side. */
  readonly histories: ByBranch<SchemaHistory>;
  readonly declarations: Declarations;
  readonly into: string;
}

export async function planMigration(request: MigrationRequest): Promise<MigrationPlan> {
  const { sides, schemas, histories, declarations, into } = request;
  const { base, source, target } = schemas;
  const declared = declaredColumns(declarations, base);
  for (const schema of [source, target]) refuseDroppedTables(declared, schema);
  const identify = (side: 'source' | 'target') =>
    identifyTables(
      histories[side],
      { side: sides.base, schema: base },
      { side: sides[side], schema: schemas[side] },
      NO_DECLARATIONS,
    );
  const [ofSource, ofTarget] = [await identify('source'), await identify('target')];
  const tables: TablePlan[] = [];
  for (const [name, before] of base.tables) {
    const [theirs, ours] = [source.tables.get(name), target.tables.get(name)];
    const [inSource, inTarget] = [ofSource.get(name), ofTarget.get(name)];
    if (!theirs || !ours || !inSource || !inTarget || before.isShadow || /^sqlite_/i.test(name)) continue;
    const identities = { source: inSource, target: inTarget };
    const table = await planTable({
      sides,
      shapes: { base: before, source: theirs, target: ours },
      identities,
      declared,
      into,
    });
    if (table !== null) tables.push(table);
  }
  const changes = schemaChanges(base, source)
    .flatMap(splitRespelledTable)
    .filter(
      ({ kind, object }) => (kind === 'dropped' ? base : source).tables.get(object.name)?.isShadow !== true,
    )
    .filter((change) => {
      const table =
        change.object.type === 'table' ? tables.find(({ name }) => name === change.object.name) : undefined;
      return table === undefined ? isNeeded(change, target, into) : table.altersTarget;
    })
    .flatMap((change) =>
      isVirtual(change.object) || (change.kind === 'altered' && isVirtual(change.before))
        ? split(change)
        : [change],
    );
  for (const change of changes) refuseUnsupported(change);
  const altersTables =
    tables.some(({ isRekeyed, altersTarget }) => isRekeyed || altersTarget) ||
    changes.some(
      ({ kind, object: { type } }) => kind !== 'created' && (type === 'table' || type === 'index'),
    );
  const declaredDrops = declared.filter(({ fate }) => fate === null);
  return { into, schemas, changes, tables, altersTables, declaredDrops };
}

/** Rows are compared by the exact name of their table, so a change of its case drops and creates the table. */
function splitRespelledTable(change: SchemaChange): readonly SchemaChange[] {
  const isRespelled =
    change.kind === 'altered' && change.object.type === 'table' && change.before.name !== change.object.name;
  return isRespelled ? split(change) : [change];
}

function split(change: SchemaChange): readonly SchemaChange[] {
  if (change.kind !== 'altered') return [change];
  return [
    { kind: 'dropped', object: change.before },
    { kind: 'created', object: change.object },
  ];
}

export function findObject(
  { objects }: Pick<Schema, 'objects'>,
  { type, name }: SchemaObject,
): SchemaObject | undefined {
  return objects.find(
    (object) =>
      object.type === type && (type === 'table' ? object.name === name : isSameName(object.name, name)),
  );
}

/** Returns false if the target has made the change too, and throws if it has made a different one. */
function isNeeded(change: SchemaChange, target: Schema, into: string): boolean {
  const { kind, object } = change;
  const there = findObject(target, object);
  const [before, after] = [
    change.kind === 'altered' ? change.before : kind === 'dropped' ? object : undefined,
    kind === 'dropped' ? undefined : object,
  ];
  const isLike = (other: SchemaObject | undefined): boolean =>
    there === undefined || other === undefined ? there === other : isSameSql(there.sql, other.sql);
  if (there?.sql === after?.sql) return false;
  if (isLike(before)) return true;
  if (isLike(after)) return false;
  const own = there === undefined ? 'dropped' : kind === 'created' ? 'created differently' : 'altered';
  throw new TidemarkError(
    'MERGE_CONFLICT',
    `${object.type} '${object.name}' was ${kind} in the source and ${own} in '${into}'`,
    { nextStep: `Apply the same schema change to '${into}', then merge again.` },
  );
}

function refuseUnsupported({ kind, object }: SchemaChange): void {
  if (kind === 'dropped' || !hasEscapedBytes(object.sql)) return;
  throw new TidemarkError('UNSUPPORTED', `the definition of ${object.type} '${object.name}' is not UTF-8`, {
    nextStep: 'Create it again with UTF-8 text, then merge.',
  });
}

/** Returns the tables that the merge drops, including those that it replaces with the source's table. */
export function droppedTables({ changes, tables }: MigrationPlan): readonly string[] {
  return [
    ...changes
      .filter(({ kind, object }) => kind === 'dropped' && object.type === 'table')
      .map(({ object }) => object.name),
    ...tables.filter(isReplaced).map(({ name }) => name),
  ];
}

/** If rows cannot be matched across the source's migration, the merge takes the source's table whole. */
export function isReplaced({ migratedIn, key }: TablePlan): boolean {
  return migratedIn === 'source' && key === null;
}
