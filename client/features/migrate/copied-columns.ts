/** Asks SQLite's authorizer, on an empty copy of the schema, which columns a migration copies to other tables. */
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import { firstWords, verbOf } from '../../../compute-node/engine/sql/api.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { queryOne, type SqlConnection } from '../../remote/connection.ts';
import { type Access, EmptyCopy, SCHEMA_QUERY } from '../../../compute-node/features/deploy/online/api.ts';
import type { MigrationStatement } from './script.ts';

export interface ObservedStatement {
  readonly sql: string;
  /** The columns that the statement reads while it fills another table. */
  readonly reads: readonly { readonly table: string; readonly column: string }[];
}

export async function observe(
  before: SqlConnection,
  statements: readonly MigrationStatement[],
): Promise<readonly ObservedStatement[]> {
  if (!statements.some(({ sql }) => verbOf(sql) === 'DROP'))
    return statements.map(({ sql }) => ({ sql, reads: [] }));
  using copy = closing(await EmptyCopy.open([]));
  // The shadow tables of a virtual table fail here, because they already exist.
  for (const [, sql] of await queryOne(before, SCHEMA_QUERY)) follow(copy, String(sql));
  // This turns off the shortcut for INSERT … SELECT *, which reports no columns.
  copy.execute('PRAGMA count_changes = ON');
  return statements.map(({ sql }) => {
    const accesses = follow(copy, sql);
    const target = accesses.find(({ kind }) => kind !== 'read')?.table;
    const reads = accesses.filter(({ kind, table }) => kind === 'read' && table !== target);
    return {
      sql,
      reads: reads.map(({ table, column }) => ({ table: table.replace(/^\w+\./, ''), column })),
    };
  });
}

/**
 * Changes the copy's schema as the statement does, and returns its accesses if it fills a table. A statement that
 * fails on the copy counts as copying nothing, so a loss is reported rather than missed.
 */
function follow(copy: EmptyCopy, sql: string): readonly Access[] {
  try {
    const verb = verbOf(sql);
    if (/^(?:INSERT|REPLACE|UPDATE)$/.test(verb)) return copy.accessesOf(sql);
    const accesses = verb === 'CREATE' && firstWords(sql, 3).includes('TABLE') ? copy.accessesOf(sql) : [];
    if (/^(?:CREATE|ALTER|DROP|PRAGMA|SAVEPOINT|RELEASE|ROLLBACK)$/.test(verb)) copy.change(sql);
    return accesses;
  } catch (error) {
    if (error instanceof SqlFailure) return [];
    throw error;
  }
}
