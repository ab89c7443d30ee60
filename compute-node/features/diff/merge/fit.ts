/**
 * Checks that changed tables are compatible with the merge target's tables. A changeset identifies columns by
 * position, not by name, and SQLite silently skips all changes to a table that does not match. Every mismatch
 * is therefore rejected in advance.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import type { ComparedTable } from '../rows.ts';
import type { TableShape } from '../schema.ts';

/**
 * `there` holds the target's tables, including those that the merge has just created, and `made` names the
 * created ones. Throws MERGE_CONFLICT or UNSUPPORTED.
 */
export function refuseIncompatibleTables(
  tables: Iterable<ComparedTable>,
  there: ReadonlyMap<string, TableShape>,
  made: ReadonlySet<string>,
  into: string,
): void {
  for (const table of tables) {
    const shape = there.get(table.name);
    if (shape === undefined) {
      throw incompatibleSchema(`table '${table.name}' changed, but no longer exists in '${into}'`);
    }
    if (!table.columns.every((name, index) => name === shape.columns[index]?.name)) {
      throw incompatibleSchema(`table '${table.name}' has different columns in '${into}'`);
    }
    if (JSON.stringify(table.keyColumns) !== JSON.stringify(shape.keyColumns)) {
      throw incompatibleSchema(`table '${table.name}' has a different primary key in '${into}'`);
    }
    if (shape.keyColumns.length === 0 && shape.columns.some(({ name }) => name.toLowerCase() === '_rowid_')) {
      throw incompatibleSchema(
        `table '${table.name}' has no primary key, and a column named _rowid_ in '${into}'`,
      );
    }
    const clause = made.has(table.name) ? null : conflictClause(shape.sql);
    if (clause !== null) {
      throw new TidemarkError(
        'UNSUPPORTED',
        `table '${table.name}' is declared with ON CONFLICT ${clause}: SQLite would resolve conflicts automatically`,
        { nextStep: "Copy its rows manually, or declare the table's constraints without that clause." },
      );
    }
  }
}

/**
 * Returns the table's first ON CONFLICT action other than the default, ABORT, or null if it has none. REPLACE
 * and IGNORE silently lose a row when a changeset conflicts with it.
 */
function conflictClause(sql: string): string | null {
  return definitionOf(sql).conflictActions.find((action) => action !== 'ABORT') ?? null;
}

function incompatibleSchema(message: string): TidemarkError {
  return new TidemarkError('MERGE_CONFLICT', message, {
    nextStep: 'Give both volumes the same schema, then merge again.',
  });
}
