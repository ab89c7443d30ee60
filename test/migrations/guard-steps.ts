/** Generates guards: statements that leave nothing behind, and fail the migration if the rows are not as it expects. */
import { pickOrNull } from './applications.ts';
import { newerCondition, type RowContext, sqlOf } from './row-steps.ts';
import { namesOf, quote, type Table } from './schema.ts';
import { addColumn, drop, droppable } from './steps.ts';
import { readRows } from './writes.ts';

/** The error of every guard has this name in it. */
export const GUARD = 'migration_guard';

/** Changes a table behind a guard. The migrating side passes it, and in half of the seeds the other side does not. */
export function guard(context: RowContext, table: Table): string[] {
  const { random, schema, database } = context;
  const [rows, key] = [quote(schema, table.name), namesOf(schema, table, table.identity)];
  const newer = random.chance(0.5) ? newerCondition(context, table) : null;
  const isBad = newer === null ? `${key[0]} = -1` : sqlOf(schema, newer);
  const check = (temp: string, result: string): string[] => [
    `CREATE ${temp}TABLE ${GUARD} (n CONSTRAINT ${GUARD} CHECK (n = 0))`,
    `INSERT INTO ${GUARD} SELECT ${result} FROM ${rows} WHERE ${isBad}`,
    `DROP TABLE ${GUARD}`,
  ];
  const [first] = table.key === 'none' ? [] : readRows(database, schema, table, table.identity);
  const isFirst = first === undefined ? '0' : `(${key}) = (${table.identity.map((id) => first[id])})`;
  const statements = random.pick([
    // A temporary table does not outlive its script.
    [check('TEMP ', 'count(*)').join(';\n')],
    check('', 'count(*)'),
    check('', '1'),
    [`SELECT json_extract('{}', '${GUARD}' || ${key[0]}) FROM ${rows} WHERE ${isBad}`],
    // A bad row alone does not violate this index. It takes an unchanged row too.
    [
      `CREATE UNIQUE INDEX ${GUARD} ON ${rows} (${key[0]} IS NULL) WHERE ${isBad} OR ${isFirst}`,
      `DROP INDEX ${GUARD}`,
    ],
  ]);
  const column = pickOrNull(random, droppable(schema, table));
  return [...statements, ...(column === null ? addColumn(context, table) : drop(schema, table, column))];
}
