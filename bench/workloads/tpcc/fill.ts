/** Loads TPC-C's initial data (clause 4.3.3), in which seven of ten orders are delivered. */
import type { Arg, SqlClient } from '../../ways/way.ts';
import { anyId, insertRows } from '../rows.ts';
import { anyLastName, between, digits, lastName, lastNames, percent, text } from './draws.ts';
import { DISTRICT_TEXTS, DISTRICTS, INDEXES, type Scale, TABLES } from './tables.ts';

const DELIVERED_SHARE = 0.7;
const DISTRICT_YTD = 3_000_000;
const FIRST_PAYMENT = 1_000;
const CREDIT_LIMIT = 5_000_000;
const FIRST_QUANTITY = 5;

type Rows = Generator<readonly Arg[]>;

interface FirstOrder {
  readonly id: number;
  readonly customer: number;
  readonly lines: number;
  readonly isDelivered: boolean;
}

export async function fillTpcc(client: SqlClient, scale: Scale): Promise<void> {
  for (const [table, columns] of Object.entries(TABLES)) {
    await client.run(`DROP TABLE IF EXISTS ${table}`, []);
    await client.run(`CREATE TABLE ${table} (${columns})`, []);
  }
  const now = Date.now();
  await insertRows(client, 'tpcc_item', items(scale));
  for (let warehouse = 1; warehouse <= scale.warehouses; warehouse++) {
    await insertRows(client, 'tpcc_warehouse', [
      [warehouse, text(6, 10), ...address(), between(0, 2_000), DISTRICTS * DISTRICT_YTD],
    ]);
    await insertRows(client, 'tpcc_stock', stock(scale, warehouse));
    for (let district = 1; district <= DISTRICTS; district++) {
      const place = [warehouse, district];
      const orders = firstOrders(scale);
      await insertRows(client, 'tpcc_district', [
        [...place, text(6, 10), ...address(), between(0, 2_000), DISTRICT_YTD, orders.length + 1],
      ]);
      await insertRows(client, 'tpcc_customer', customers(scale, place, now));
      await insertRows(
        client,
        'tpcc_history',
        orders.map(({ customer }) => [
          customer,
          district,
          warehouse,
          district,
          warehouse,
          now,
          FIRST_PAYMENT,
          text(12, 24),
        ]),
      );
      await insertRows(
        client,
        'tpcc_orders',
        orders.map(({ id, customer, lines, isDelivered }) => [
          ...place,
          id,
          customer,
          now,
          isDelivered ? between(1, 10) : null,
          lines,
          1,
        ]),
      );
      await insertRows(client, 'tpcc_order_line', orderLines(scale, warehouse, district, orders, now));
      const open = orders.filter(({ isDelivered }) => !isDelivered);
      await insertRows(
        client,
        'tpcc_new_order',
        open.map(({ id }) => [...place, id]),
      );
    }
  }
  for (const index of INDEXES) await client.run(index, []);
}

function* items(scale: Scale): Rows {
  for (let id = 1; id <= scale.items; id++) {
    yield [id, anyId(10_000), text(14, 24), between(100, 10_000), goodsData()];
  }
}

function* stock(scale: Scale, warehouse: number): Rows {
  for (let item = 1; item <= scale.items; item++) {
    const texts = DISTRICT_TEXTS.map(() => text(24, 24));
    yield [warehouse, item, between(10, 100), ...texts, 0, 0, 0, goodsData()];
  }
}

function* customers(scale: Scale, place: readonly number[], now: number): Rows {
  for (let id = 1; id <= scale.customersPerDistrict; id++) {
    yield [
      ...place,
      id,
      text(8, 16),
      'OE',
      id <= lastNames(scale) ? lastName(id - 1) : anyLastName(scale, 'filling'),
      ...address(),
      digits(16),
      now,
      percent(10) ? 'BC' : 'GC',
      CREDIT_LIMIT,
      between(0, 5_000),
      -FIRST_PAYMENT,
      FIRST_PAYMENT,
      1,
      0,
      text(300, 500),
    ];
  }
}

/** Returns one order per customer, in random order. */
function firstOrders({ customersPerDistrict }: Scale): readonly FirstOrder[] {
  const customerIds = Array.from({ length: customersPerDistrict }, (_, i) => i + 1);
  for (let last = customerIds.length - 1; last > 0; last--) {
    const other = between(0, last);
    [customerIds[last], customerIds[other]] = [customerIds[other]!, customerIds[last]!];
  }
  const delivered = Math.floor(customersPerDistrict * DELIVERED_SHARE);
  return customerIds.map((customer, i) => ({
    id: i + 1,
    customer,
    lines: between(5, 15),
    isDelivered: i < delivered,
  }));
}

function* orderLines(
  scale: Scale,
  warehouse: number,
  district: number,
  orders: readonly FirstOrder[],
  now: number,
): Rows {
  for (const { id, lines, isDelivered } of orders) {
    for (let line = 1; line <= lines; line++) {
      const [deliveredAt, amount] = isDelivered ? [now, 0] : [null, between(1, 999_999)];
      const item = anyId(scale.items);
      yield [
        warehouse,
        district,
        id,
        line,
        item,
        warehouse,
        deliveredAt,
        FIRST_QUANTITY,
        amount,
        text(24, 24),
      ];
    }
  }
}

/** Returns two street lines, a city, a state and a zip code. */
function address(): readonly string[] {
  return [text(10, 20), text(10, 20), text(10, 20), text(2, 2), `${digits(4)}11111`];
}

/** One item in ten is marked ORIGINAL. */
function goodsData(): string {
  const data = text(26, 50);
  if (!percent(10)) return data;
  const at = between(0, data.length - 8);
  return `${data.slice(0, at)}ORIGINAL${data.slice(at + 8)}`;
}
