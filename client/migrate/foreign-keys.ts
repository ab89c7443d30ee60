/**
 * Finds the violations of foreign keys that a migration adds while they are turned off. The check holds the writer
 * lock, so it reads only the tables that the migration can have affected.
 */
import { foldName } from '../../compute-node/engine/sql/names.ts';
import { keywordOf } from '../../compute-node/engine/sql/syntax.ts';
import { tokenAt, tokensOf } from '../../compute-node/engine/sql/tokens.ts';
import { firstWords, verbOf } from '../../compute-node/engine/sql/words.ts';
import { FailedStatement, queryAll, queryOne, type SqlConnection } from './connection.ts';
import type { MigrationStatement } from './script.ts';

/** The number of rows of `child` that refer to a missing row of `parent`. */
export interface Violations {
  readonly child: string;
  readonly parent: string;
  readonly rows: number;
}

/** Names are in lower case. */
interface Survey {
  readonly tables: ReadonlySet<string>;
  readonly violations: readonly Violations[];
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

  /** Returns the violations that were added since `begin`, and the tables that can no longer be checked. */
  async end(): Promise<{ readonly added: readonly Violations[]; readonly mismatched: readonly string[] }> {
    const before = this.#before;
    if (before === null) return { added: [], mismatched: [] };
    const after = await this.#survey();
    const mayBe = (old: string, name: string): boolean =>
      old === name || (!after.tables.has(old) && !before.tables.has(name));
    const added = after.violations.flatMap(({ child, parent, rows }) => {
      if (before.mismatched.includes(child)) return [];
      const old = before.violations.filter((one) => mayBe(one.child, child) && mayBe(one.parent, parent));
      const count = rows - old.reduce((sum, one) => sum + one.rows, 0);
      return count > 0 ? [{ child, parent, rows: count }] : [];
    });
    return { added, mismatched: after.mismatched.filter((table) => !before.mismatched.includes(table)) };
  }

  async #survey(): Promise<Survey> {
    const [objects = [], keys = []] = await queryAll(this.#connection, [
      "SELECT type, lower(tbl_name), iif(type = 'trigger', sql, '') FROM sqlite_schema WHERE type IN ('table', 'trigger')",
      `SELECT DISTINCT lower(s.name), lower(k."table") FROM sqlite_schema s, pragma_foreign_key_list(s.name) k WHERE s.type = 'table'`,
    ]);
    const names = this.#names;
    for (let known = 0; known < names.size; ) {
      known = names.size;
      for (const [, table, sql] of objects) if (names.has(String(table))) addNames(names, String(sql));
    }
    const suspects = keys.filter((pair) => pair.some((table) => names.has(String(table))));
    const violations: Violations[] = [];
    const mismatched: string[] = [];
    for (const child of new Set(suspects.map(([table]) => String(table)))) {
      const sql = 'SELECT lower(parent), count(*) FROM pragma_foreign_key_check(?) GROUP BY 1';
      try {
        for (const [parent, rows] of await queryOne(this.#connection, { sql, args: [child] }))
          violations.push({ child, parent: String(parent), rows: Number(rows) });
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

function mayViolate(sql: string): boolean {
  const verb = verbOf(sql);
  if (verb === 'DROP') return firstWords(sql, 2)[1] === 'TABLE';
  if (verb !== 'ALTER') return /^(?:INSERT|REPLACE|UPDATE|DELETE)$/.test(verb);
  const words = tokensOf(sql).map(keywordOf);
  const action = words[words[3] === '.' ? 5 : 3];
  // The rows of a new column without a default are NULL, which refers to nothing.
  if (action === 'ADD')
    return words.includes('REFERENCES') && (words.includes('DEFAULT') || words.includes('AS'));
  return action === 'ALTER' || (action === 'RENAME' && words.at(-3) === 'RENAME');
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
