/**
 * The database that the applications work on. A transaction writes a few numbered rows under its id. No
 * constraint prevents duplicates, so a statement that ran twice is visible.
 */
import type { Found } from './history.ts';

export const VOLUMES = ['main', 'shop', 'copy'] as const;
export const SLICES = 8;

export const ENTRY_COLUMNS = 'txn INTEGER NOT NULL, part INTEGER NOT NULL, padding TEXT';

export const SCHEMA = [
  `CREATE TABLE IF NOT EXISTS entry(${ENTRY_COLUMNS})`,
  'CREATE TABLE IF NOT EXISTS ticket(id INTEGER PRIMARY KEY)',
  'CREATE TABLE IF NOT EXISTS scratch(value)',
  'CREATE TABLE IF NOT EXISTS positive(n CHECK (n > 0))',
  'CREATE TABLE IF NOT EXISTS veto(n)',
  `CREATE TRIGGER IF NOT EXISTS veto BEFORE INSERT ON veto BEGIN SELECT RAISE(ROLLBACK, 'vetoed'); END`,
];

/** Fails, and leaves its transaction open. */
export const FAILING_STATEMENT = 'INSERT INTO positive VALUES (0)';
/** Each fails and rolls its transaction back. */
export const ROLLBACK_STATEMENTS = [
  'INSERT INTO veto VALUES (1)',
  'INSERT OR ROLLBACK INTO positive VALUES (0)',
];

export function insertSql(id: number, ...parts: readonly number[]): string {
  const values = parts.map((part) => `(${id}, ${part}, hex(randomblob(${(id * 31 + part) % 200})))`);
  return `INSERT INTO entry(txn, part, padding) VALUES ${values.join(', ')}`;
}

export function readSql(slice: number | null): string {
  const filter = slice === null ? '' : `WHERE txn % ${SLICES} = ${slice}`;
  return `SELECT txn, count(*), count(DISTINCT part) FROM entry ${filter} GROUP BY txn`;
}

/** Converts the rows that `readSql` selects. */
export function foundIn(rows: readonly ArrayLike<unknown>[]): Found[] {
  return rows.map((row) => [Number(row[0]), Number(row[1]), Number(row[2])]);
}
