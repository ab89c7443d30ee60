/**
 * Finds signs that a file's application ran SQLite otherwise than a volume does: without foreign keys, or with
 * functions of its own under SQLean's names. Only the user knows, so the import is refused until an option decides.
 */
import { SqlFailure, type SqlValue } from '../../engine/api.ts';
import { sqleanCallsIn } from '../sqlean/catalog.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import type { StandIns } from './missing-extensions.ts';
import { FileRefused } from './refused.ts';

/** SQLite's own extensions define these in the same way. */
const STANDARD_NAMES: readonly string[] = ['generate_series'];
const MAX_NAMED = 5;

export function refuseSqleanNames(db: PlainDatabase): void {
  const calls = db
    .query('SELECT type, name, sql FROM sqlite_schema WHERE sql NOT NULL')
    .flatMap(([type, name, sql]) =>
      sqleanCallsIn([String(sql)])
        .filter((called) => !STANDARD_NAMES.includes(called))
        .map((called) => `${called}() in ${type} ${name}`),
    );
  if (calls.length === 0) return;
  throw new FileRefused(
    'BAD_REQUEST',
    `calls functions that may be its application's own, and SQLean's would take their place: ${listOf(calls, ', ')}`,
    "Import it with --sqlean (over HTTP, sqlean=true) if SQLean's are meant, as in a file from Tidemark. Otherwise remove the calls from a copy.",
  );
}

/** Returns the refusal for a file whose rows have made one of SQLean's functions fail with this message. */
export function foreignFunction(message: string): FileRefused {
  return new FileRefused(
    'UNSUPPORTED',
    `calls a function that only shares its name with one of SQLean's (${message})`,
    'Drop the indexes and columns that call it from a copy, and import the copy.',
  );
}

/** Returns notes on rows that violate foreign keys. Enforcement after the import leaves them unchanged. */
export function brokenKeys(db: PlainDatabase, standIns: StandIns): readonly string[] {
  const request = (): SqlValue[][] =>
    db.query(
      'SELECT "table", parent, count(*), min(rowid) FROM pragma_foreign_key_check GROUP BY 1, 2 ORDER BY 1, 2',
    );
  try {
    return standIns.during(request).map(([table, parent, count, rowid]) => {
      const first = rowid === null ? '' : `, the first at rowid ${rowid}`;
      return `foreign keys of table ${table} refer to missing rows of ${parent}: ${count} in total${first}`;
    });
  } catch (error) {
    // A parent key may lack a UNIQUE constraint. SQLite reports that to any client that writes to the table.
    if (error instanceof SqlFailure && error.error.code === 'SQLITE_ERROR')
      return [`foreign keys could not be checked: ${error.message}`];
    throw error;
  }
}

export function refuseBrokenKeys(notes: readonly string[]): void {
  if (notes.length === 0) return;
  throw new FileRefused(
    'BAD_REQUEST',
    `was written without enforcing foreign keys, which a volume does by default (${listOf(notes, '; ')})`,
    'Import it with --foreign-keys off to keep that behaviour, or with --foreign-keys on to enforce them from now on, ON DELETE CASCADE included (over HTTP, foreign-keys=false or true).',
  );
}

function listOf(items: readonly string[], separator: string): string {
  const more = items.length > MAX_NAMED ? [`and ${items.length - MAX_NAMED} more`] : [];
  return [...items.slice(0, MAX_NAMED), ...more].join(separator);
}
