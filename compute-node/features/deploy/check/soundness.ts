/**
 * Checks the standby's foreign keys and indexes. The check runs in `verify`, and before a switch or rollback
 * freezes the live volume. The applier then keeps them valid (apply/foreign-keys.ts, plan/indexes.ts), except for
 * the indexes that `needsFinalCheck` selects.
 */
import { type Row, runQueries } from '../../../engine/volume/queries.ts';
import { type EngineConnection, SqlFailure } from '../../../engine/api.ts';
import { isSameName, quoted } from '../../../engine/sql/names.ts';
import type { PlannedIndex } from '../plan/indexes.ts';
import type { ApplyPlan } from '../plan/plan.ts';
import { type Connectable, cannotFollow, runAll, withConnection } from '../plan/sql.ts';

export interface Problem {
  readonly table: string;
  readonly message: string;
}

export interface ForeignKeyCheck {
  readonly plan: ApplyPlan;
  readonly source: EngineConnection;
  readonly target: EngineConnection;
  /** The target's last state as the live volume, or null if that is not available or not needed. */
  readonly earlier: EngineConnection | null;
}

const VIOLATIONS = 'SELECT parent, count(*), min(rowid) FROM pragma_foreign_key_check(?) GROUP BY parent';

/** Ignores violations that the source has too, or that the target already had when it was live. */
export async function foreignKeyProblems(
  { plan, source, target, earlier }: ForeignKeyCheck,
  tables: readonly string[],
): Promise<readonly Problem[]> {
  const violations = async (
    connection: EngineConnection | null,
    table: string | undefined,
  ): Promise<readonly Row[]> =>
    connection === null || table === undefined
      ? []
      : ((await runQueries(connection, [{ sql: VIOLATIONS, args: [table] }]))[0] ?? []);
  const sourceOf = (name: string): string | undefined =>
    plan.tables.find((table) => isSameName(table.target.name, name))?.source.name;
  const problems: Problem[] = [];
  for (const table of tables) {
    try {
      const found = await violations(target, table);
      if (found.length === 0) continue;
      const [ofSource, ofEarlier] = [
        await violations(source, sourceOf(table)),
        await violations(earlier, table),
      ];
      for (const [parent, count, rowid] of found) {
        const isIn = (known: readonly Row[], name = String(parent)): boolean =>
          known.some(
            ([other, itsCount]) => isSameName(String(other), name) && Number(itsCount) >= Number(count),
          );
        if (isIn(ofSource, sourceOf(String(parent))) || isIn(ofEarlier)) continue;
        const first = rowid === null ? '' : `, first the row with rowid = ${rowid}`;
        problems.push({ table, message: `${count} rows violate its foreign key to '${parent}'${first}` });
      }
    } catch (error) {
      if (!(error instanceof SqlFailure) || error.error.code !== 'SQLITE_ERROR') throw error;
      problems.push({ table, message: `its foreign keys cannot be checked: ${error.message}` });
    }
  }
  return problems;
}

/** Returns the tables whose foreign keys can be violated although the source's are not. */
export function guardedTables({ foreignKeys }: ApplyPlan): readonly string[] {
  return [...new Set(foreignKeys.map(({ child }) => child))];
}

/** Returns true if only the user's triggers, which may miss a change, make the index agree with its content. */
export function needsFinalCheck({ follows, mustMatchContent }: PlannedIndex): boolean {
  return mustMatchContent && follows !== 'content';
}

/** FTS5 checks an index in an INSERT statement, so this takes the writer lock. It changes nothing. */
export async function indexProblems(
  standby: Connectable,
  indexes: readonly PlannedIndex[],
): Promise<readonly Problem[]> {
  const problems: Problem[] = [];
  for (const index of indexes) {
    const message = await withConnection(standby, { readonly: false }, (connection) =>
      faultOf(connection, index),
    );
    if (message !== null) problems.push({ table: index.name, message });
  }
  return problems;
}

/** Rejects if an index of green differs from its content. `follow` checks this while a user can still rebuild it. */
export async function requireMatchingIndexes(green: Connectable, { indexes }: ApplyPlan): Promise<void> {
  const [problem] = await indexProblems(
    green,
    indexes.filter(({ mustMatchContent }) => mustMatchContent),
  );
  if (problem === undefined) return;
  const name = quoted(problem.table);
  throw cannotFollow(
    `green's table '${problem.table}' cannot follow: ${problem.message}`,
    `Run INSERT INTO ${name} (${name}) VALUES ('rebuild') in green.`,
  );
}

async function faultOf(connection: EngineConnection, index: PlannedIndex): Promise<string | null> {
  const { name, module, mustMatchContent, definition } = index;
  try {
    if (module.startsWith('rtree')) {
      const [[[report] = []] = []] = await runQueries(connection, [
        { sql: 'SELECT rtreecheck(?)', args: [name] },
      ]);
      return report === 'ok' ? null : `the index is damaged: ${String(report).split('\n')[0]}`;
    }
    if (module !== 'fts5') return null;
    const check = `INSERT INTO ${quoted(name)} (${quoted(name)}, rank) VALUES ('integrity-check', ${Number(mustMatchContent)})`;
    await runAll(connection, 'BEGIN', check, 'ROLLBACK');
    return null;
  } catch (error) {
    if (!(error instanceof SqlFailure) || !/^SQLITE_(?:CORRUPT|ERROR)/.test(error.error.code)) throw error;
    if (error.error.code === 'SQLITE_ERROR') return `the index cannot be checked: ${error.message}`;
    return mustMatchContent
      ? `the index does not match the rows of '${definition.content}'`
      : 'the index is damaged';
  }
}
