/** Compares keyset pagination with reading all rows at once, in SQLite's own order. */
import { beforeAll, describe, expect, it } from 'vitest';
import { integer, text, type Value } from '../../../console/api/value.ts';
import { readingsOf } from '../../../console/screens/data/filter-readings.ts';
import type { Filter } from '../../../console/screens/data/filter-sql.ts';
import { valueSql } from '../../../console/screens/data/literal.ts';
import {
  type Anchor,
  countQuery,
  readPage,
  rowOf,
  rowQuery,
  type Run,
  type ShownRow,
  type View,
} from '../../../console/screens/data/paging.ts';
import { type Shape, shapeOf } from '../../../console/screens/data/shape.ts';
import type { Table } from '../../../console/state/schema.ts';
import { openPlainDatabase, type PlainResponses } from '../../support/sqlite/plain-sqlite.ts';

const column = (name: string, type: string, keyPlace = 0) => ({
  name,
  type,
  keyPlace,
  isNotNull: keyPlace > 0,
  isGenerated: false,
  defaultSql: null,
});

const BY_ROWID: Table = {
  name: 'thing',
  kind: 'table',
  isWithoutRowid: false,
  columns: [column('id', 'INTEGER', 1), column('size', 'INTEGER'), column('order', 'TEXT')],
};
const BY_KEY: Table = {
  name: 'pair',
  kind: 'table',
  isWithoutRowid: true,
  columns: [column('a', 'TEXT', 1), column('b', 'INTEGER', 2), column('size', 'INTEGER')],
};

const ROWS = 1_037;

let sqlite: PlainResponses;
const run: Run = async ({ sql, args = [] }) => {
  let next = 0;
  const whole = sql.replace(/\?/g, () => valueSql(args[next++]!));
  return { rows: sqlite.rows(whole).map((row) => row.map(toValue)) };
};

function toValue(value: unknown): Value {
  if (value === null) return { type: 'null' };
  if (typeof value === 'bigint') return integer(String(value));
  if (typeof value === 'number') return { type: 'float', value };
  return typeof value === 'string'
    ? text(value)
    : { type: 'blob', base64: Buffer.from(value as Uint8Array).toString('base64') };
}

async function allRows(shape: Shape, view: View): Promise<readonly ShownRow[]> {
  const rows: ShownRow[] = [];
  let anchor: Anchor | null = null;
  for (let i = 0; i < 100; i++) {
    const page = await readPage(shape, view, anchor, run);
    rows.push(...page.rows);
    if (page.next === null) return rows;
    anchor = page.next;
  }
  throw new Error('the pages never end');
}

beforeAll(async () => {
  sqlite = await openPlainDatabase();
  const numbers = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})`;
  for (const sql of [
    'CREATE TABLE thing(id INTEGER PRIMARY KEY, size INTEGER, "order" TEXT)',
    `${numbers} INSERT INTO thing SELECT i * 3, CASE WHEN i % 4 = 0 THEN NULL ELSE i % 7 END, CASE WHEN i % 5 = 0 THEN NULL WHEN i % 5 = 1 THEN printf('%.*c', 700, 'x') || (i % 11) ELSE 'o' || (i % 13) END FROM n`,
    'CREATE TABLE pair(a TEXT, b INTEGER, size INTEGER, PRIMARY KEY(a, b)) WITHOUT ROWID',
    `${numbers} INSERT INTO pair SELECT 'k' || (i % 10), i, nullif(i % 3, 0) FROM n`,
  ]) {
    expect(sqlite.run(sql)).toBe(null);
  }
});

const keysOf = (rows: readonly ShownRow[]): readonly string[] =>
  rows.map(({ key }) => key.map((value) => ('value' in value ? String(value.value) : '')).join());

describe('pages of a table', () => {
  const cases = [
    [BY_ROWID, 'id', null],
    [BY_ROWID, 'id', 'size'],
    [BY_ROWID, 'id', 'order'],
    [BY_ROWID, 'id', 'id'],
    [BY_KEY, 'a, b', null],
    [BY_KEY, 'a, b', 'size'],
  ] as const;
  for (const [table, keys, sorted] of cases) {
    for (const isDown of sorted === null ? [false] : [false, true]) {
      it(`of ${table.name}, by ${sorted ?? 'key'}${isDown ? ' downwards' : ''}, have every row once, in order`, async () => {
        const view: View = { filters: [], sort: sorted === null ? null : { column: sorted, isDown } };
        const order = [...(sorted === null ? [] : [`"${sorted}"`]), ...keys.split(', ')];
        const sign = isDown ? ' DESC' : '';
        const wanted = sqlite.rows(
          `SELECT ${keys} FROM ${table.name} ORDER BY ${order.map((name) => name + sign).join(', ')}`,
        );
        const rows = await allRows(shapeOf(table, []), view);
        expect(keysOf(rows)).toEqual(wanted.map((row) => row.map(String).join()));
        const backwards = await allRows(shapeOf(table, []), { ...view, isBackwards: true });
        expect(keysOf(backwards).toReversed()).toEqual(keysOf(rows));
      });
    }
  }

  it('have what the filters let through, and are counted up to a bound', async () => {
    const filters: readonly Filter[] = [
      { column: 'size', operator: 'at least', value: '3' },
      { column: 'order', operator: 'begins', value: 'o1' },
    ];
    const shape = shapeOf(BY_ROWID, []);
    const view = { filters, sort: null };
    const where = `size >= 3 AND "order" LIKE 'o1%'`;
    const [[count]] = sqlite.rows(`SELECT count(*) FROM thing WHERE ${where}`) as [[bigint]];
    expect((await allRows(shape, view)).length).toBe(Number(count));
    expect((await run(countQuery(shape, view, 10))).rows).toEqual([[integer(10)]]);
    expect((await run(countQuery(shape, view, null))).rows).toEqual([[integer(String(count))]]);
  });

  it('truncate long texts, and show a single row as the page had it', async () => {
    const shape = shapeOf(BY_ROWID, []);
    const { rows } = await readPage(shape, { filters: [], sort: null }, null, run);
    const [first] = rows;
    expect(first!.cells[2]).toEqual({ type: 'text', text: 'x'.repeat(400), isCut: true });
    const again = await run(rowQuery(shape, first!.key));
    expect(rowOf(shape, again.rows[0]!, null)).toEqual(first);
  });

  it.each([
    ['is', '90210', ['1', '2']],
    ['is not', '90210', ['3', '4', '5']],
    ['less', '90210', ['3', '4']],
    ['is', '007', ['3', '4']],
  ] as const)('find numbers and texts in an untyped column: %s %s', async (operator, value, keys) => {
    sqlite.run(
      "CREATE TABLE zips AS SELECT column1 AS zip FROM (VALUES (90210), ('90210'), ('007'), (7), (NULL))",
    );
    const shape = shapeOf({ ...BY_ROWID, name: 'zips', columns: [column('zip', '')] }, []);
    expect(
      keysOf(await allRows(shape, { filters: [{ column: 'zip', operator, value }], sort: null })),
    ).toEqual(keys);
  });
});

describe('a typed filter', () => {
  const TOTALS = "(5), (49.5), (900), (1200), ('n/a')";
  const TIMES =
    "('2025-12-31 23:59:59'), ('2026-01-01T08:30:00Z'), ('2026-03-01'), (1772409600), (1798761600000), (NULL)";
  let count = 0;

  it.each([
    ['REAL', TOTALS, 'more', '1,000', ['4', '1 2 3 4', '5']],
    ['REAL', TOTALS, 'less', '$50', ['1 2', '']],
    ['REAL', TOTALS, 'more', '900', '4'],
    ['REAL', TOTALS, 'is', 'n/a', '5'],
    ['INTEGER', '(1), (2)', 'less', 'abc', ['']],
    ['', '(5), (1200)', 'at least', '1 200', ['2', '']],
    ['BOOLEAN', '(1), (0)', 'is', 'true', '1'],
    ['BOOLEAN', "(1), ('true')", 'is', 'true', ['1', '2']],
    ['TEXT', "('true'), ('1')", 'is', 'true', '1'],
    ['TEXT', "('900'), ('1200'), ('x')", 'more', '1000', ['2', '1 2 3']],
    ['TEXT', "('1a'), ('3b')", 'more', '2', '2'],
    ['DATETIME', TIMES, 'at least', '2026', ['2 3 4 5', '4 5']],
    ['DATETIME', TIMES, 'is', '2026-01-01', '2'],
    ['DATETIME', TIMES, 'is not', '2026-03', '1 2 5 6'],
    ['DATETIME', TIMES, 'more', '2026-03-01', '4 5'],
    ['DATETIME', TIMES, 'at most', '2026-01-01 08:30', '1 2'],
    ['DATETIME', TIMES, 'less', '2026-01-01T08:30', '1'],
    ['DATE', "('2025-05-05'), ('2026-05-05'), ('2027-05-05')", 'at most', '2026', '1 2'],
    ['TEXT', "('2025-05-05'), ('2026-05-05')", 'is', '2026', '2'],
    ['INTEGER', '(1735689600), (1772409600)', 'at least', '2026-01-01', '2'],
    ['BLOB', "(x'00ff'), (x'01')", 'is', "x'00FF'", '1'],
    ['TEXT', "('Émile'), ('émile'), ('E' || char(769) || 'MILE'), ('Emil')", 'contains', 'émile', '1 2 3'],
    ['TEXT', "('ΟΔΟΣ*'), ('οδος*'), ('οδοσx'), ('x οδος*')", 'begins', 'οδοσ*', '1 2'],
  ] as const)('on %s %s: %s %s finds %j', async (type, values, operator, value, wanted) => {
    const name = `typed${count++}`;
    expect(
      sqlite.run(`CREATE TABLE ${name}(a ${type})`) ?? sqlite.run(`INSERT INTO ${name} VALUES ${values}`),
    ).toBe(null);
    const shape = shapeOf({ ...BY_ROWID, name, columns: [column('a', type)] }, []);
    const cells = (await allRows(shape, { filters: [], sort: null })).map(({ cells }) => cells[0]!);
    const { filters, isDoubtful } = readingsOf({ column: 'a', operator, value }, type, cells);
    const found = await Promise.all(
      filters.map(async (filter) =>
        keysOf(await allRows(shape, { filters: [filter], sort: null })).join(' '),
      ),
    );
    // A list stands for a question, with the rows of each answer.
    expect(isDoubtful ? found : found[0]).toEqual(wanted);
  });
});
