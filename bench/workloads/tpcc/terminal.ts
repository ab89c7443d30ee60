/** The terminal that submits transactions, and helpers that the transactions share. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Arg, Row, SqlRunner } from '../../ways/way.ts';
import { anyCustomer, anyLastName, percent } from './draws.ts';
import type { Scale } from './tables.ts';

/** A client with its home warehouse and district. */
export interface Terminal {
  readonly scale: Scale;
  readonly warehouse: number;
  /** Only Stock-Level uses this district. New-Order, Payment and Order-Status choose one at random. */
  readonly district: number;
}

/**
 * Draws a transaction's input, and returns its statements between BEGIN and COMMIT. A retry runs them with the
 * same input, so it cannot avoid a conflict by choosing other rows.
 */
export type Profile = (terminal: Terminal) => (inside: SqlRunner) => Promise<void>;

/** Runs a statement that must return exactly one row. Throws CORRUPT otherwise. */
export async function one(inside: SqlRunner, sql: string, args: readonly Arg[]): Promise<Row> {
  const rows = await inside.query(sql, args);
  if (rows.length !== 1)
    throw new TidemarkError('CORRUPT', `expected 1 row, but found ${rows.length}: ${sql}`);
  return rows[0]!;
}

/** Returns a last name in 60 % of cases, and otherwise an id. */
export function drawCustomer(scale: Scale): string | number {
  return percent(60) ? anyLastName(scale, 'running') : anyCustomer(scale);
}

/** Returns the customer's id. For a last name, it takes the middle match in order of first name. */
export async function findCustomer(
  inside: SqlRunner,
  nameOrId: string | number,
  warehouse: number,
  district: number,
): Promise<number> {
  if (typeof nameOrId === 'number') return nameOrId;
  const found = await inside.query(
    'SELECT c_id FROM tpcc_customer WHERE c_w_id = ? AND c_d_id = ? AND c_last = ? ORDER BY c_first',
    [warehouse, district, nameOrId],
  );
  const middle = found[Math.ceil(found.length / 2) - 1];
  if (middle === undefined) throw new TidemarkError('CORRUPT', `there is no customer ${nameOrId}`);
  return Number(middle[0]);
}
