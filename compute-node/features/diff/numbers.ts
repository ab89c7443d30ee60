/**
 * Compares the metadata numbers that applications rely on: the migration version (`user_version`), the file's
 * owner (`application_id`), and the highest key that each AUTOINCREMENT table has allocated, including keys
 * of deleted rows.
 */
import type { Schema } from './schema.ts';
import { type DiffSide, queryOne } from './side.ts';

type NumberName = 'user_version' | 'application_id' | 'autoincrement';

export interface NumberChange {
  readonly name: NumberName;
  /** The table of an `autoincrement` counter, or null for the other numbers. */
  readonly table: string | null;
  readonly before: bigint | null;
  /** The new value, or null if the table is gone. */
  readonly after: bigint | null;
}

type Numbers = ReadonlyMap<string, Omit<NumberChange, 'before' | 'after'> & { readonly value: bigint }>;

const PRAGMAS = ['user_version', 'application_id'] as const;
const SEQUENCES = 'sqlite_sequence';

async function readNumbers(side: DiffSide, { tables }: Schema): Promise<Numbers> {
  const numbers = new Map<string, { name: NumberName; table: string | null; value: bigint }>();
  for (const name of PRAGMAS) {
    const [row] = await queryOne(side, `PRAGMA ${name}`);
    numbers.set(name, { name, table: null, value: BigInt(Number(row?.[0] ?? 0)) });
  }
  if (!tables.has(SEQUENCES)) return numbers;
  for (const [table, value] of await queryOne(side, `SELECT name, seq FROM ${SEQUENCES} ORDER BY name`)) {
    if (typeof value !== 'bigint') continue;
    numbers.set(`autoincrement ${table}`, { name: 'autoincrement', table: String(table), value });
  }
  return numbers;
}

export async function numberChanges(
  sides: readonly [DiffSide, DiffSide],
  schemas: readonly [Schema, Schema],
): Promise<readonly NumberChange[]> {
  const before = await readNumbers(sides[0], schemas[0]);
  const after = await readNumbers(sides[1], schemas[1]);
  return [...new Set([...before.keys(), ...after.keys()])].flatMap((key): NumberChange[] => {
    const [old, now] = [before.get(key), after.get(key)];
    const known = now ?? old;
    if (known === undefined || old?.value === now?.value) return [];
    return [{ name: known.name, table: known.table, before: old?.value ?? null, after: now?.value ?? null }];
  });
}

/** Raises the AUTOINCREMENT counter, so that no key allocated on either side is reused. */
export async function raiseCounter(
  side: DiffSide,
  table: string,
  to: bigint,
): Promise<readonly NumberChange[]> {
  const [row] = await queryOne(side, 'SELECT seq FROM sqlite_sequence WHERE name = ?1', [table]);
  const present = typeof row?.[0] === 'bigint' ? row[0] : null;
  if (present !== null && present >= to) return [];
  const sql =
    row === undefined
      ? 'INSERT INTO sqlite_sequence(name, seq) VALUES (?1, ?2)'
      : 'UPDATE sqlite_sequence SET seq = ?2 WHERE name = ?1';
  await side.query([{ sql, args: [table, to] }]);
  return [{ name: 'autoincrement', table, before: present, after: to }];
}
