/**
 * Runs TPC-C's transactions on plain SQLite. The standard's consistency conditions hold before and after
 * them, and the check detects violations.
 */
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { SqlClient } from '../../../../bench/ways/way.ts';
import { findBreaches } from '../../../../bench/workloads/tpcc/consistency.ts';
import { enterOrder, UnusedItem } from '../../../../bench/workloads/tpcc/new-order.ts';
import { KINDS, perform, terminalOf, tpcc } from '../../../../bench/workloads/tpcc/workload.ts';
import { openPlainClient } from '../../../support/sqlite/plain-client.ts';

const SCALE = { warehouses: 2, items: 100, customersPerDistrict: 30 };
const DISTRICTS = 20;

let client: SqlClient;

beforeEach(async () => {
  client = await openPlainClient();
  await tpcc(SCALE).prepare(client);
});

afterEach(() => client.close());

async function numbers(sql: string): Promise<readonly number[]> {
  return (await client.query(sql, []))[0]!.map(Number);
}

const TOTALS = `SELECT (SELECT sum(d_next_o_id) FROM tpcc_district), (SELECT count(*) FROM tpcc_orders),
  (SELECT count(*) FROM tpcc_new_order), (SELECT count(*) FROM tpcc_order_line), (SELECT sum(s_ytd) FROM tpcc_stock)`;

describe('the tables at the start', () => {
  it('have the row counts of the standard, scaled, and are consistent', async () => {
    const tables = ['warehouse', 'district', 'customer', 'history', 'orders', 'new_order', 'item', 'stock'];
    const counts = await numbers(
      `SELECT ${tables.map((name) => `(SELECT count(*) FROM tpcc_${name}) AS ${name}`).join(', ')}`,
    );
    const customers = DISTRICTS * SCALE.customersPerDistrict;
    expect(counts).toEqual([2, DISTRICTS, customers, customers, customers, 0.3 * customers, 100, 200]);
    expect(await findBreaches(client)).toEqual([]);
  });
});

describe('the transactions', () => {
  it('leave the data consistent, in the mix and each kind alone', async () => {
    const operations = [0, 1, 2, 3].map((index) => tpcc(SCALE).operation(client, index));
    for (let i = 0; i < 400; i++) await operations[i % 4]!();
    expect(await findBreaches(client)).toEqual([]);
    for (const kind of KINDS) {
      for (let index = 0; index < 20; index++) await perform(client, kind, terminalOf(SCALE, index));
      expect(await findBreaches(client)).toEqual([]);
    }
    // Checks the standard's other conditions that involve every transaction: customer balances and
    // deliveries.
    const [owed, delivered] = await numbers(
      `SELECT (SELECT sum(c_balance + c_ytd_payment) FROM tpcc_customer),
        (SELECT sum(ol_amount) FROM tpcc_order_line WHERE ol_delivery_d IS NOT NULL)`,
    );
    expect(owed).toBe(delivered);
    expect(
      await client.run(
        `SELECT o_id FROM tpcc_orders LEFT JOIN tpcc_new_order ON no_w_id = o_w_id AND no_d_id = o_d_id AND no_o_id = o_id
         WHERE (o_carrier_id IS NULL) <> (no_o_id IS NOT NULL)`,
        [],
      ),
    ).toBe(0);
  });

  it('deliver the oldest order of each district, and go on when there is none', async () => {
    const open = 0.3 * SCALE.customersPerDistrict;
    for (let i = 0; i <= open; i++) await perform(client, 'Delivery', terminalOf(SCALE, 0));
    expect(await numbers('SELECT count(*), min(no_w_id) FROM tpcc_new_order')).toEqual([10 * open, 2]);
    expect(await findBreaches(client)).toEqual([]);
    await perform(client, 'New-Order', terminalOf(SCALE, 0));
    expect(await findBreaches(client)).toEqual([]);
  });

  it('leave nothing of an order with an unused item', async () => {
    const before = await numbers(TOTALS);
    const line = { item: 7, supplier: 1, quantity: 3 };
    const order = { warehouse: 1, district: 2, customer: 3, lines: [line, { ...line, item: 8 }] };
    const unused = { ...order, lines: [...order.lines, { ...line, item: SCALE.items + 1 }] };
    const entered = client.transaction((inside) => enterOrder(inside, unused), 'write');
    await expect(entered).rejects.toBeInstanceOf(UnusedItem);
    expect(await numbers(TOTALS)).toEqual(before);
    await client.transaction((inside) => enterOrder(inside, order), 'write');
    const [nextIds, orders, open, lines, taken] = before;
    expect(await numbers(TOTALS)).toEqual([nextIds! + 1, orders! + 1, open! + 1, lines! + 2, taken! + 6]);
  });
});

describe('the check', () => {
  it.each([
    [1, 'UPDATE tpcc_district SET d_ytd = d_ytd + 1 WHERE d_w_id = 2 AND d_id = 3'],
    [2, 'UPDATE tpcc_district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = 2 AND d_id = 3'],
    [2, 'DELETE FROM tpcc_new_order WHERE no_w_id = 2 AND no_d_id = 3 AND no_o_id = 30'],
    [3, 'DELETE FROM tpcc_new_order WHERE no_w_id = 2 AND no_d_id = 3 AND no_o_id = 25'],
    [4, 'DELETE FROM tpcc_order_line WHERE ol_w_id = 2 AND ol_d_id = 3 AND ol_o_id = 7 AND ol_number = 2'],
  ])('detects that condition %i is broken by: %s', async (condition, sql) => {
    await client.run(sql, []);
    const found = await findBreaches(client);
    expect(found).toHaveLength(1);
    expect(found[0]).toMatch(new RegExp(`^consistency condition ${condition} does not hold: 2(, 3)?,`));
  });
});
