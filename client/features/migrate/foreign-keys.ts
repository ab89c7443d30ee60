/**
 * Finds the violations of foreign keys that a migration adds while they are turned off. The check holds the writer
 * lock, so it reads only the tables that the migration can have affected.
 */
import {
  firstWords,
  foldName,
  type ForeignKey,
  foreignKeyOf,
  foreignKeysQuery,
  keywordOf,
  quoted,
  schemaStatementOf,
  tokenAt,
  verbOf,
} from '../../../compute-node/engine/sql/api.ts';
import { FailedStatement, queryAll, queryOne, type SqlConnection } from '../../remote/connection.ts';
import { mayCascade, withoutInheritance } from './inherited-rows.ts';
import type { MigrationStatement } from './script.ts';

/** The number of rows of `child` that refer to a missing row of `parent`. */
export interface Violations {
  readonly child: string;
  readonly parent: string;
  readonly rows: number;
}

interface Orphans extends Violations {
  /** The keys to which they refer, as text. It is null if there are too many, or if the table has no rowid. */
  readonly keys: readonly string[] | null;
}

const MAX_COMPARED_KEYS = 10_000;

/** Names are in lower case. */
interface Survey {
  readonly tables: ReadonlySet<string>;
  readonly violations: readonly Orphans[];
  /** The tables that cannot be checked, because one of their foreign keys refers to no unique index. */
  readonly mismatched: readonly string[];
}

export class ForeignKeyCheck {
  readonly #connection: SqlConnection;
  readonly #names: Set<string>;
  #before: Survey | null = null;

  constructor(connection: SqlConnection, statements: readonly MigrationStatement[]) {
    this.#connection = connection;
    this.#names = new Set();
    const risky = statements.filter(({ sql }) => mayViolate(sql));
    // A trigger may fire and be dropped again before the second survey.
    const triggers = statements.filter(({ sql }) => firstWords(sql, 3).includes('TRIGGER'));
    if (risky.length > 0) for (const { sql } of [...risky, ...triggers]) addNames(this.#names, sql);
  }

  /** Notes the old violations. Call it in the transaction, before the statements. */
  async begin(): Promise<void> {
    if (this.#names.size > 0) this.#before = await this.#survey();
  }

  /** Has `run` run the statements in order. Those that expect a cascade fail if a row would inherit another's children. */
  async watch(
    statements: readonly MigrationStatement[],
    run: (statements: readonly MigrationStatement[]) => Promise<void>,
  ): Promise<void> {
    if (this.#before === null) return run(statements);
    for (let [start, end] = [0, 0]; start < statements.length; start = end) {
      const isWatched = mayCascade(statements[start]);
      while (end < statements.length && mayCascade(statements[end]) === isWatched) end += 1;
      const work = (): Promise<void> => run(statements.slice(start, end));
      await (isWatched ? withoutInheritance(this.#connection, this.#names, work) : work());
    }
  }

  /** Returns the violations that were added since `begin`, and the tables that can no longer be checked. */
  async compare(): Promise<{
    readonly added: readonly Violations[];
    readonly mismatched: readonly string[];
  }> {
    const before = this.#before;
    if (before === null) return { added: [], mismatched: [] };
    const after = await this.#survey();
    const mayBe = (old: string, name: string): boolean =>
      old === name || (!after.tables.has(old) && !before.tables.has(name));
    const added = after.violations.flatMap(({ child, parent, keys }) => {
      if (before.mismatched.includes(child)) return [];
      const old = before.violations.filter((one) => mayBe(one.child, child) && mayBe(one.parent, parent));
      const now = after.violations.filter((one) => one.child === child && one.parent === parent);
      // Counts alone would let the removal of an old violation hide a new one.
      const oldKeys = old.some((one) => one.keys === null) ? null : new Set(old.flatMap((one) => one.keys));
      const newKeys = keys?.filter((key) => oldKeys?.has(key) === false) ?? [];
      const rows = Math.max(totalOf(now) - totalOf(old), newKeys.length);
      return rows > 0 ? [{ child, parent, rows }] : [];
    });
    return { added, mismatched: after.mismatched.filter((table) => !before.mismatched.includes(table)) };
  }

  async #survey(): Promise<Survey> {
    const [objects = [], rows = []] = await queryAll(this.#connection, [
      "SELECT type, lower(tbl_name), iif(type = 'trigger', sql, '') FROM sqlite_schema WHERE type IN ('table', 'trigger')",
      foreignKeysQuery(),
    ]);
    const names = this.#names;
    for (let known = 0; known < names.size;) {
      known = names.size;
      for (const [, table, sql] of objects) if (names.has(String(table))) addNames(names, String(sql));
    }
    const keys = rows.map(foreignKeyOf);
    const suspects = keys.filter((key) => names.has(foldName(key.child)) || names.has(foldName(key.parent)));
    const violations: Orphans[] = [];
    const mismatched: string[] = [];
    for (const child of new Set(suspects.map((key) => foldName(key.child)))) {
      try {
        violations.push(...(await orphansOf(this.#connection, child, keys)));
      } catch (error) {
        if (!(error instanceof FailedStatement && error.message.includes('foreign key mismatch')))
          throw error;
        mismatched.push(child);
      }
    }
    const tables = new Set(objects.filter(([type]) => type === 'table').map(([, name]) => String(name)));
    return { tables, violations, mismatched };
  }
}

/** Returns the violations of each foreign key of the table. */
async function orphansOf(
  connection: SqlConnection,
  child: string,
  all: readonly ForeignKey[],
): Promise<readonly Orphans[]> {
  const found = await queryOne(connection, {
    sql: 'SELECT fkid, lower(parent), count(*), count(rowid) FROM pragma_foreign_key_check(?) GROUP BY fkid',
    args: [child],
  });
  const orphans: Orphans[] = [];
  for (const [id = null, parent, rows, withRowid] of found) {
    let keys: string[] | null = null;
    if (withRowid === rows && Number(rows) <= MAX_COMPARED_KEYS) {
      const args = [child, id];
      const columns = all.find((one) => foldName(one.child) === child && one.id === Number(id))?.from ?? [];
      const key = columns.map((name) => `hex(${quoted(name)})`).join(` || ',' || `);
      const sql = `SELECT DISTINCT ${key} FROM ${quoted(child)} WHERE _rowid_ IN (SELECT c.rowid FROM pragma_foreign_key_check(?) c WHERE fkid = ?)`;
      keys = (await queryOne(connection, { sql, args })).map(String);
    }
    orphans.push({ child, parent: String(parent), rows: Number(rows), keys });
  }
  return orphans;
}

function totalOf(violations: readonly Violations[]): number {
  return violations.reduce((sum, { rows }) => sum + rows, 0);
}

function mayViolate(sql: string): boolean {
  const verb = verbOf(sql);
  if (verb === 'DROP') return firstWords(sql, 2)[1] === 'TABLE';
  if (verb !== 'ALTER') return /^(?:INSERT|REPLACE|UPDATE|DELETE)$/.test(verb);
  const alteration = schemaStatementOf(sql)?.alteration;
  if (alteration?.kind !== 'add-column')
    return ['rename-table', 'redeclare-column', 'constrain-column'].includes(alteration?.kind ?? '');
  // The rows of a new column without a default are NULL, which refers to nothing.
  const { references, hasDefault, isGenerated } = alteration.declaration;
  return references.length > 0 && (hasDefault || isGenerated);
}

/** Adds every token that could be the name of a table. */
function addNames(names: Set<string>, sql: string): void {
  let previous = '';
  for (let token = tokenAt(sql, 0); token.kind !== 'end'; token = tokenAt(sql, token.end)) {
    const isNameInQuotes = token.kind === 'string' && previous !== ',' && previous !== '(';
    if (token.kind === 'word' || token.kind === 'quoted' || isNameInQuotes) names.add(foldName(token.text));
    previous = keywordOf(token);
  }
}
