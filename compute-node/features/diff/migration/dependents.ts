/**
 * Rejects a merge in which one side's new index, view, trigger or foreign key names a table or column that the
 * other side has removed. SQLite accepts many such schemas, and fails only when the object is used.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { SqlFailure } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { triggerOf } from '../../../engine/sql/trigger-definition.ts';
import { type Schema, type SchemaObject, schemaChanges } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';
import { isSameSql, mentions } from '../definitions.ts';
import type { MergeInputs, MigrationPlan } from './plan.ts';

/** A table that one side migrated or dropped, and an object that only the other side has. */
interface Dependency {
  readonly object: SchemaObject;
  readonly table: string;
  /** The names that the table has lost, or null if the table was dropped. */
  readonly lostColumns: readonly string[] | null;
}

function dependencies({ schemas, tables }: MigrationPlan): readonly Dependency[] {
  return (['source', 'target'] as const).flatMap((side) => {
    const otherSide = side === 'source' ? 'target' : 'source';
    const other = schemas[otherSide];
    const gone = schemaChanges(schemas.base, other)
      .filter(({ kind, object }) => kind === 'dropped' && (object.type === 'table' || object.type === 'view'))
      .filter(({ object }) => !other.objects.some(({ name }) => isSameName(name, object.name)))
      .map(({ object }) => ({ table: object.name, lostColumns: null }));
    const migrated = tables
      .filter(({ migratedIn }) => migratedIn === otherSide)
      .map(({ name: table, dropped, columns }) => {
        // RENAME COLUMN updates the target's objects, but the source's are created from their text.
        const renamed = columns.flatMap(({ name, base }) =>
          base === null || isSameName(base.name, name) ? [] : [base],
        );
        return {
          table,
          lostColumns: [...dropped, ...(side === 'source' ? renamed : [])].map(({ name }) => name),
        };
      });
    return schemaChanges(schemas.base, schemas[side])
      .filter(
        ({ kind, object }) =>
          kind !== 'dropped' && !other.objects.some(({ sql }) => isSameSql(sql, object.sql)),
      )
      .flatMap(({ object }) =>
        [...gone, ...migrated]
          .filter(({ table }) => mentions(object.sql, table))
          .map((change) => ({ object, ...change })),
      );
  });
}

/** Checks the text of the objects, before the merge begins. */
export function refuseOrphanedDependents(plan: MigrationPlan): void {
  for (const { object, table, lostColumns } of dependencies(plan)) {
    const isAttached = object.type !== 'table' && isSameName(object.table, table);
    const references = object.type === 'table' ? referencedColumns(object.sql, table) : null;
    if (lostColumns === null && (isAttached || references !== null))
      throw brokenDependent(object, `it depends on '${table}', which the other side dropped`);
    const column = lostColumns?.find((name) =>
      object.type === 'table'
        ? references?.some((referenced) => isSameName(referenced, name))
        : // SQLite reads an unknown double-quoted name as a string, so compiling would not find it.
          mentions(object.sql, name, isAttached ? undefined : '"'),
    );
    if (column === undefined) continue;
    throw brokenDependent(
      object,
      `it uses column '${column}' of '${table}', which the other side dropped or renamed`,
    );
  }
}

/** Compiles the views and triggers against the merged schema. */
export async function refuseBrokenDependents(merged: DiffSide, plan: MigrationPlan): Promise<void> {
  for (const object of new Set(dependencies(plan).map((dependency) => dependency.object))) {
    if (object.type !== 'view' && object.type !== 'trigger') continue;
    try {
      await queryOne(merged, `EXPLAIN ${await statementUsing(merged, object)}`);
    } catch (error) {
      throw error instanceof SqlFailure && error.error.code === 'SQLITE_ERROR'
        ? brokenDependent(object, error.message)
        : error;
    }
  }
}

/** Returns a parent of the table that has no unique index for the foreign key. SQLite cannot compile its check. */
async function unindexedParent(side: DiffSide, child: string): Promise<string | undefined> {
  try {
    await queryOne(side, `EXPLAIN PRAGMA foreign_key_check(${quoted(child)})`);
    return undefined;
  } catch (error) {
    const found = /no such table|foreign key mismatch.*? referencing "(.*?)"(?!")/s.exec(String(error));
    if (found === null) throw error;
    return found[1];
  }
}

/** Rejects a foreign key that has its unique index on each side, but not in the merged schema. */
export async function refuseUnindexedForeignKeys(
  merged: DiffSide,
  { foreignKeys }: Schema,
  { source, target }: MergeInputs,
): Promise<void> {
  for (const child of new Set(foreignKeys.map((key) => key.child))) {
    const parent = await unindexedParent(merged, child);
    if (parent === undefined) continue;
    if ((await unindexedParent(source, child)) ?? (await unindexedParent(target, child))) continue;
    throw new TidemarkError(
      'MERGE_CONFLICT',
      `table '${child}' does not fit the merged schema: its foreign key needs a unique index on '${parent}', which the other side dropped`,
      { nextStep: 'Create the index again or remove the foreign key, then merge again.' },
    );
  }
}

async function statementUsing(side: DiffSide, { type, table, sql }: SchemaObject): Promise<string> {
  if (type === 'view') return `SELECT * FROM ${quoted(table)}`;
  const { event } = triggerOf(sql);
  if (event === 'INSERT') return `INSERT INTO ${quoted(table)} DEFAULT VALUES`;
  if (event === 'DELETE') return `DELETE FROM ${quoted(table)}`;
  const columns = await queryOne(side, 'SELECT name FROM pragma_table_info(?1)', [table]);
  return `UPDATE ${quoted(table)} SET ${columns.map(([name]) => `${quoted(String(name))} = NULL`).join(', ')}`;
}

/** Returns the columns of `parent` that a table's foreign keys name, or null if none refers to it. */
function referencedColumns(createTable: string, parent: string): readonly string[] | null {
  const keys = definitionOf(createTable).references.filter(({ table }) => isSameName(table, parent));
  return keys.length === 0 ? null : keys.flatMap(({ columns }) => columns);
}

function brokenDependent({ type, name }: SchemaObject, reason: string): TidemarkError {
  return new TidemarkError('MERGE_CONFLICT', `${type} '${name}' does not fit the merged schema: ${reason}`, {
    nextStep: `Change or drop the ${type}, then merge again.`,
  });
}
