/** Tests the range and skew of the workloads' random draws, and how their tables are filled. */
import { describe, expect, it } from 'vitest';
import { pickByShare } from '../../../../bench/workloads/mix.ts';
import { fillTable, insertRows, rowsFrom } from '../../../../bench/workloads/rows.ts';
import { scramble, zipf } from '../../../../bench/workloads/skew.ts';
import { lastName } from '../../../../bench/workloads/tpcc/draws.ts';
import { drawOrder } from '../../../../bench/workloads/tpcc/new-order.ts';
import { countRows } from '../../../../bench/ways/ws.ts';
import { openPlainClient } from '../../../support/sqlite/plain-client.ts';

describe('the Zipf distribution', () => {
  it.each([1, 2, 3, 100, 10_000])('stays within %d', (count) => {
    const next = zipf(count);
    for (let i = 0; i < 2_000; i++) {
      const value = next();
      expect(Number.isInteger(value) && value >= 0 && value < count).toBe(true);
    }
  });

  it('draws the first of a thousand more than a tenth of the time, and most values at least once', () => {
    const next = zipf(1_000);
    const counts = new Map<number, number>();
    const draws = 50_000;
    for (let i = 0; i < draws; i++) {
      const value = next();
      counts.set(value, (counts.get(value) ?? 0) + 1);
    }
    const share = (counts.get(0) ?? 0) / draws;
    // 1 / zeta(1000, 0.99) is 0.1287.
    expect(share).toBeGreaterThan(0.115);
    expect(share).toBeLessThan(0.143);
    expect(counts.size).toBeGreaterThan(900);
  });

  it('is spread over the range, always the same way', () => {
    const places = Array.from({ length: 1_000 }, (_, i) => scramble(i, 1_000));
    expect(places).toEqual(Array.from({ length: 1_000 }, (_, i) => scramble(i, 1_000)));
    expect(places.every((place) => place >= 0 && place < 1_000)).toBe(true);
    expect(new Set(places).size).toBeGreaterThan(550);
  });
});

describe('a mix', () => {
  it('draws each operation according to its share', () => {
    const counts = { often: 0, seldom: 0 };
    const draws = 20_000;
    for (let i = 0; i < draws; i++) {
      counts[
        pickByShare([
          ['often', 0.9],
          ['seldom', 0.1],
        ] as const)
      ] += 1;
    }
    expect(counts.seldom / draws).toBeGreaterThan(0.085);
    expect(counts.seldom / draws).toBeLessThan(0.115);
  });
});

describe("TPC-C's draws", () => {
  it('name customers as the standard does', () => {
    expect([0, 40, 371, 999].map(lastName)).toEqual([
      'BARBARBAR',
      'BARPRESBAR',
      'PRICALLYOUGHT',
      'EINGEINGEING',
    ]);
  });

  it('stay within the scale, and name an unused item in one order of a hundred, at its end', () => {
    const scale = { warehouses: 3, items: 50, customersPerDistrict: 20 };
    const draws = 50_000;
    let unused = 0;
    for (let i = 0; i < draws; i++) {
      const { customer, lines } = drawOrder(scale, 2);
      const items = lines.map(({ item }) => item);
      const isSound =
        customer >= 1 &&
        customer <= 20 &&
        items.length >= 5 &&
        items.length <= 15 &&
        items.slice(0, -1).every((item) => item >= 1 && item <= 50) &&
        lines.every(({ supplier }) => supplier >= 1 && supplier <= 3);
      expect(isSound).toBe(true);
      if (items.at(-1) === 51) unused += 1;
    }
    expect(unused / draws).toBeGreaterThan(0.007);
    expect(unused / draws).toBeLessThan(0.013);
  });
});

describe('a table', () => {
  // The sizes are less than one statement, exactly one statement, and more than one transaction.
  it.each([1, 100, 5_101])('is filled with %i rows, and grows', async (rows) => {
    const client = await openPlainClient();
    const found = 'SELECT count(*) AS n, min(id), max(id), min(length(v)), max(length(v)) FROM t';
    await fillTable(client, 't', rows, 40);
    expect(await client.query(found, [])).toEqual([[rows, 1, rows, 40, 40].map(String)]);
    await insertRows(client, 't', rowsFrom(rows + 1, rows + 250, 40));
    expect(await client.query(found, [])).toEqual([[rows + 250, 1, rows + 250, 40, 40].map(String)]);
    await client.close();
  });
});

describe('rows of a response', () => {
  it.each([
    ['{"type":"close"}', 0],
    ['{"rows":[]}', 0],
    ['{"rows":[[{"type":"null"}]],"affected_row_count":0}', 1],
    ['{"rows":[[{"type":"null"},{"type":"null"}],[{"type":"null"},{"type":"null"}]]}', 2],
  ])('of %s', (text, rows) => {
    expect(countRows(text)).toBe(rows);
  });
});
