/** Finds the foreign keys that a migration leaves without a parent table. SQLite accepts them, and fails later writes. */
import { isSameName, verbOf } from '../../../compute-node/engine/sql/api.ts';
import { queryOne, type Rows, type SqlConnection } from '../../remote/connection.ts';
import type { Migration } from './formats/format.ts';
import type { MigrationStatement } from './script.ts';

const DANGLING_KEYS = `SELECT DISTINCT s.name, k."table" FROM sqlite_schema s, pragma_foreign_key_list(s.name, 'main') k
  WHERE s.type = 'table' AND s.rootpage > 0 AND lower(k."table") NOT IN (SELECT lower(name) FROM sqlite_schema WHERE type = 'table')`;

export interface DanglingKey {
  readonly child: string;
  readonly parent: string;
}

/** Call it before the statements. The returned function finds the keys that have begun to dangle since. */
export async function watchDanglingKeys(
  connection: SqlConnection,
  statements: readonly MigrationStatement[],
): Promise<() => Promise<readonly DanglingKey[]>> {
  if (!statements.some(({ sql }) => /^(?:CREATE|ALTER|DROP)$/.test(verbOf(sql)))) return async () => [];
  const find = async (): Promise<readonly DanglingKey[]> => keysOf(await queryOne(connection, DANGLING_KEYS));
  const before = await find();
  return async () => {
    const now = await find();
    // A table that has only been renamed keeps its old fault.
    const isGone = (child: string): boolean => !now.some((key) => isSameName(key.child, child));
    const isOld = ({ child, parent }: DanglingKey): boolean =>
      before.some(
        (old) => isSameName(old.parent, parent) && (isSameName(old.child, child) || isGone(old.child)),
      );
    return now.filter((key) => !isOld(key));
  };
}

/** Returns the keys that the `later` migrations do not repair, as by creating the parent or dropping the child. */
export async function lastingKeys(
  connection: SqlConnection,
  keys: readonly DanglingKey[],
  later: readonly Migration[],
): Promise<readonly DanglingKey[]> {
  if (keys.length === 0 || later.length === 0) return keys;
  // Few migrations need SQLite in the command, so it is loaded on demand.
  const { queryAfter } = await import('./schema-trial.ts');
  const left = keysOf(await queryAfter(connection, later, DANGLING_KEYS));
  return keys.filter(({ parent }) => left.some((key) => isSameName(key.parent, parent)));
}

export function danglingText({ child, parent }: DanglingKey): string {
  return `a foreign key of table ${child} refers to table ${parent}, which does not exist, so inserts fail while foreign keys are on`;
}

function keysOf(rows: Rows): readonly DanglingKey[] {
  return rows.map(([child, parent]) => ({ child: String(child), parent: String(parent) }));
}
