/**
 * An imported schema may have text in double quotes, which a load would take for names. Only SQLite can tell the two
 * apart, so an empty database in memory gets the definitions and rewrites them.
 */
import { DatabaseSync } from 'node:sqlite';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { TO_SINGLE_QUOTES } from '../../engine/sql/double-quotes.ts';
import { type DumpSource, query } from '../../sql-client/sql-client.ts';

const DEFINITIONS =
  "SELECT type || ' ' || name AS key, sql FROM sqlite_schema WHERE sql NOTNULL ORDER BY rowid";
const OWN_FUNCTIONS = 'SELECT DISTINCT name FROM pragma_function_list WHERE NOT builtin';

/** Returns the new text of each definition that has such text, by its stored text. */
export async function withSingleQuotes(source: DumpSource): Promise<ReadonlyMap<string, string>> {
  const rewritten = new Map<string, string>();
  const stored = new Map((await query(source, DEFINITIONS)).map(([key, sql]) => [String(key), String(sql)]));
  if (!stored.values().some((sql) => sql.includes('"'))) return rewritten;
  if ((await query(source, 'PRAGMA strict_names'))[0]?.[0] === 1n) return rewritten;
  using copy = new DatabaseSync(':memory:', { enableDoubleQuotedStringLiterals: true, defensive: false });
  for (const [name] of await query(source, OWN_FUNCTIONS))
    copy.function(String(name), { varargs: true, deterministic: true }, () => null);
  for (const sql of stored.values()) {
    await nextTurn();
    try {
      copy.prepare(sql).run();
    } catch (error) {
      // An internal table or a shadow table exists already, and has no such text.
      if ((error as NodeJS.ErrnoException).code !== 'ERR_SQLITE_ERROR') throw error;
    }
  }
  copy.exec(`PRAGMA writable_schema = ON; ${TO_SINGLE_QUOTES}`);
  for (const { key, sql } of copy.prepare(DEFINITIONS).all()) {
    const before = stored.get(String(key));
    if (before?.includes('"') === true) rewritten.set(before, String(sql));
  }
  return rewritten;
}
