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

/** A transaction's statements, between BEGIN and COMMIT. */
export type Profile = (inside: SqlRunner, terminal: Terminal) => Promise<void>;

/** Runs a statement that must return exactly one row. Throws CORRUPT otherwise. */
export async function one(inside: SqlRunner, sql: string, args: readonly Arg[]): Promise<Row> {
  const rows = await inside.query(sql, args);
  if (rows.length !== 1)
    throw new TidemarkError('CORRUPT', `expected 1 row, but found ${rows.length}: ${sql}`);
  return rows[0]!;
}

/** In 60 % of cases, finds a customer by last name and takes the middle match in order of first name. */
export async function findCustomer(
  inside: SqlRunner,
  scale: Scale,
  warehouse: number,
  district: number,
): Promise<number> {
  if (!percent(60)) return anyCustomer(scale);
  const name = anyLastName(scale, 'running');
  const found = await inside.query(
    'SELECT c_id FROM tpcc_customer WHERE c_w_id = ? AND c_d_id = ? AND c_last = ? ORDER BY c_first',
    [warehouse, district, name],
  );
  const middle = found[Math.ceil(found.length / 2) - 1];
  if (middle === undefined) throw new TidemarkError('CORRUPT', `there is no customer ${name}`);
  return Number(middle[0]);
}
