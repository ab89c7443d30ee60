/**
 * New-Order (clause 2.4) enters an order of five to fifteen items. One order in a hundred names an item that
 * does not exist, and is rolled back.
 */
import type { SqlRunner } from '../../ways/way.ts';
import { anyId } from '../rows.ts';
import { anyCustomer, anyItem, between, otherWarehouse, percent } from './draws.ts';
import { DISTRICT_TEXTS, DISTRICTS, type Scale } from './tables.ts';
import { one, type Profile } from './terminal.ts';

/** The rollback that the standard requires, which is not a failure. */
export class UnusedItem extends Error {}

export interface Order {
  readonly warehouse: number;
  readonly district: number;
  readonly customer: number;
  readonly lines: readonly Line[];
}

interface Line {
  readonly item: number;
  /** The warehouse that supplies the item. */
  readonly supplier: number;
  readonly quantity: number;
}

export const newOrder: Profile = ({ scale, warehouse }) => {
  const order = drawOrder(scale, warehouse);
  return (inside) => enterOrder(inside, order);
};

/**
 * Lines are sorted by item, so that orders cannot deadlock in a system with row locks. An unused item comes
 * last, as the standard requires.
 */
export function drawOrder(scale: Scale, warehouse: number): Order {
  const lines = Array.from({ length: between(5, 15) }, () => ({
    item: anyItem(scale),
    supplier: percent(1) ? otherWarehouse(scale, warehouse) : warehouse,
    quantity: between(1, 10),
  }));
  if (percent(1)) lines[0] = { ...lines[0]!, item: scale.items + 1 };
  lines.sort((a, b) => a.item - b.item || a.supplier - b.supplier);
  return { warehouse, district: anyId(DISTRICTS), customer: anyCustomer(scale), lines };
}

export async function enterOrder(inside: SqlRunner, order: Order): Promise<void> {
  const { warehouse, district, customer, lines } = order;
  await one(inside, 'SELECT w_tax FROM tpcc_warehouse WHERE w_id = ?', [warehouse]);
  const [next] = await one(
    inside,
    'UPDATE tpcc_district SET d_next_o_id = d_next_o_id + 1 WHERE d_w_id = ? AND d_id = ? RETURNING d_next_o_id, d_tax',
    [warehouse, district],
  );
  const id = Number(next) - 1;
  await one(
    inside,
    'SELECT c_discount, c_last, c_credit FROM tpcc_customer WHERE c_w_id = ? AND c_d_id = ? AND c_id = ?',
    [warehouse, district, customer],
  );
  const isLocal = lines.every(({ supplier }) => supplier === warehouse);
  await inside.run('INSERT INTO tpcc_orders VALUES (?, ?, ?, ?, ?, NULL, ?, ?)', [
    warehouse,
    district,
    id,
    customer,
    Date.now(),
    lines.length,
    isLocal ? 1 : 0,
  ]);
  await inside.run('INSERT INTO tpcc_new_order VALUES (?, ?, ?)', [warehouse, district, id]);
  for (const [i, { item, supplier, quantity }] of lines.entries()) {
    const [known] = await inside.query('SELECT i_price, i_name, i_data FROM tpcc_item WHERE i_id = ?', [
      item,
    ]);
    if (known === undefined) throw new UnusedItem(`there is no item ${item}`);
    const remote = supplier === warehouse ? 0 : 1;
    const [text] = await one(inside, takeStockSql(district), [
      quantity,
      quantity,
      quantity,
      quantity,
      remote,
      supplier,
      item,
    ]);
    await inside.run('INSERT INTO tpcc_order_line VALUES (?, ?, ?, ?, ?, ?, NULL, ?, ?, ?)', [
      warehouse,
      district,
      id,
      i + 1,
      item,
      supplier,
      quantity,
      quantity * Number(known[0]),
      text!,
    ]);
  }
}

/** The stock is replenished whenever it would fall below ten. */
function takeStockSql(district: number): string {
  return (
    'UPDATE tpcc_stock SET s_quantity = CASE WHEN s_quantity >= ? + 10 THEN s_quantity - ? ELSE s_quantity - ? + 91 END, ' +
    's_ytd = s_ytd + ?, s_order_cnt = s_order_cnt + 1, s_remote_cnt = s_remote_cnt + ? ' +
    `WHERE s_w_id = ? AND s_i_id = ? RETURNING ${DISTRICT_TEXTS[district - 1]}, s_data, s_quantity`
  );
}
