/**
 * Watches the statements that expect foreign keys, in a file that must run without them. If a row takes the key of
 * another, as in a REPLACE, it inherits the rows that a cascade should have changed, and no violation shows that.
 * Temporary triggers note each key that a row gives up, and abort when a row with children takes one.
 */
import {
  type ForeignKey,
  foldName,
  foreignKeyOf,
  foreignKeysQuery,
  hasAction,
  quoted,
  verbOf,
} from '../../../compute-node/engine/sql/api.ts';
import { queryOne, runAll, type SqlConnection } from '../../remote/connection.ts';
import type { MigrationStatement } from './script.ts';

const REASON =
  'a row takes the key of another, which needs a cascade, but this file runs without foreign keys. ' +
  'Move such statements to a file of their own, which begins with PRAGMA foreign_keys = ON';

export function mayCascade(statement: MigrationStatement | undefined): boolean {
  return (
    statement?.expectsForeignKeys === true && /^(?:INSERT|REPLACE|UPDATE|DELETE)$/.test(verbOf(statement.sql))
  );
}

/** Runs `work`, which must not change the schema. `tables` has those that it can write, in lower case. */
export async function withoutInheritance(
  connection: SqlConnection,
  tables: ReadonlySet<string>,
  work: () => Promise<void>,
): Promise<void> {
  const objects = (await queryOne(connection, foreignKeysQuery()))
    .map(foreignKeyOf)
    .filter((key) => key.hasParent && hasAction(key) && tables.has(foldName(key.parent)))
    .map(watchersOf);
  for (const ofKey of objects)
    await runAll(
      connection,
      ofKey.map(([name, rest]) => `CREATE TEMP ${name} ${rest}`),
    );
  await work();
  for (const ofKey of objects)
    await runAll(
      connection,
      ofKey.map(([name]) => `DROP ${name}`),
    );
}

/** Returns the type and name of each temporary object, and the rest of its definition. */
function watchersOf(key: ForeignKey, id: number): readonly (readonly [string, string])[] {
  const [parent, vacated] = [`main.${quoted(key.parent)}`, `_tidemark_vacated_${id}`];
  const columns = key.to.map(quoted).join();
  const of = (row: string, names = key.to): string => names.map((name) => `${row}.${quoted(name)}`).join();
  const withNewKey = (table: string, names = key.to): string =>
    `SELECT ${of('t', names)} FROM ${table} AS t WHERE (${of('new')}) = (${of('t', names)})`;
  const noteOld = `INSERT INTO ${vacated} (${columns}) VALUES (${of('old')})`;
  // REPLACE fires no trigger for the row that it deletes.
  const noteOccupied = `INSERT INTO ${vacated} (${columns}) ${withNewKey(parent)}`;
  const abort = `SELECT RAISE(ABORT, '${REASON}') WHERE CASE WHEN EXISTS (${withNewKey(vacated)})
    THEN EXISTS (${withNewKey(`main.${quoted(key.child)}`, key.from)}) END`;
  const rekey = `UPDATE ON ${parent} WHEN (${of('old')}) IS NOT (${of('new')})`;
  const triggers = [
    [`AFTER INSERT ON ${parent}`, abort],
    [`AFTER ${rekey}`, abort],
  ];
  if (key.onUpdate !== 'NO ACTION') triggers.push([`AFTER ${rekey}`, noteOld]);
  if (key.onDelete !== 'NO ACTION')
    triggers.push(
      [`AFTER DELETE ON ${parent}`, noteOld],
      [`BEFORE INSERT ON ${parent}`, noteOccupied],
      [`BEFORE ${rekey}`, noteOccupied],
    );
  // The extra column is always NULL, so the constraint only serves as an index.
  return [
    [`TABLE ${vacated}`, `(${columns}, _tidemark_null, UNIQUE (${columns}, _tidemark_null))`],
    ...triggers.map(
      ([when, body], at) => [`TRIGGER ${vacated}_${at}`, `${when} BEGIN ${body}; END`] as const,
    ),
  ];
}
