/** `vector_top_k` returns exactly what a scan of the table returns. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { CoreHarness, resultsOf } from '../../../../support/engine/core-harness.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';

const TYPES = [
  ['F32_BLOB', 'vector32'],
  ['FLOAT64', 'vector64'],
  ['F16_BLOB', 'vector16'],
  ['FLOATB16', 'vectorb16'],
  ['F8_BLOB', 'vector8'],
  ['F1BIT_BLOB', 'vector1bit'],
] as const;

const element = fc.oneof(fc.integer({ min: -2, max: 2 }), fc.double({ min: -1, max: 1, noNaN: true }));

/** Vectors near a common centre, closer to each other than the index can resolve, and some extreme ones. */
function vectors(centre: readonly number[]): fc.Arbitrary<string> {
  const offsets = fc.array(element, { minLength: centre.length, maxLength: centre.length });
  const spread = fc.constantFrom(0, 1e-6, 1e-3, 0.01, 0.1, 1, 100);
  const scale = fc.oneof(
    { weight: 8, arbitrary: fc.constant(1) },
    fc.constantFrom(0, -1, 3, 1e-17, 1e17, 1e-30, 1e30, 1e39, 1e200),
  );
  return fc
    .tuple(offsets, spread, scale)
    .map(([by, width, factor]) => `[${centre.map((x, i) => (x + width * (by[i] as number)) * factor)}]`);
}

/** Fills a table with pseudo-random vectors of 64 dimensions, two rows to a page. */
async function largeTable(rows: number): Promise<CoreHarness> {
  const h = await CoreHarness.create();
  const c = h.connect();
  h.ok(c, 'CREATE TABLE t (v F32_BLOB(64), padding)', 'BEGIN');
  for (let row = 1; row <= rows; row += 1) h.ok(c, ['INSERT INTO t VALUES (?, zeroblob(1500))', wave(row)]);
  h.ok(c, 'CREATE INDEX near ON t (libsql_vector_idx(v))', 'COMMIT');
  return h;
}

function wave(seed: number): Uint8Array {
  return new Uint8Array(
    Float32Array.from({ length: 64 }, (_, i) => Math.sin(seed * 7.13 * (i + 1) ** 2)).buffer,
  );
}

const large = await largeTable(2_000);

describe('vector_top_k', () => {
  it('equals the scan for every type, metric and kind of table', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    const scenario = fc.array(element, { minLength: 1, maxLength: 40, size: 'max' }).chain((centre) =>
      fc.record({
        dimensions: fc.constant(centre.length),
        rows: fc.array(fc.option(vectors(centre), { freq: 12 }), { maxLength: 60, size: 'max' }),
        queries: fc.array(fc.tuple(vectors(centre), fc.oneof(fc.nat(5), fc.nat(70))), {
          minLength: 4,
          maxLength: 4,
        }),
        type: fc.oneof(fc.constant(TYPES[0]), fc.constantFrom(...TYPES)),
        isL2: fc.boolean(),
        where: fc.constantFrom('', 'WHERE id % 3 <> 1'),
        layout: fc.constantFrom('', 'WITHOUT ROWID'),
      }),
    );
    await fc.assert(
      fc.property(scenario, ({ dimensions, rows, queries, type: [column, convert], isL2, where, layout }) => {
        const metric = isL2 && convert !== 'vector1bit' ? 'l2' : 'cos';
        h.ok(
          c,
          'DROP TABLE IF EXISTS t',
          `CREATE TABLE t (id INTEGER PRIMARY KEY, v ${column}(${dimensions})) ${layout}`,
          `CREATE INDEX near ON t (libsql_vector_idx(v, 'metric=${metric}')) ${where}`,
          [
            `INSERT INTO t SELECT key, iif(value IS NULL, NULL, ${convert}(value)) FROM json_each(?)`,
            JSON.stringify(rows),
          ],
          'DELETE FROM t WHERE id % 7 = 3',
          'UPDATE t SET v = (SELECT v FROM t AS other WHERE other.id = t.id + 1) WHERE id % 11 = 5',
        );
        for (const [query, k] of queries) {
          const scan = `SELECT id FROM (SELECT * FROM t NOT INDEXED ${where}) WHERE v NOT NULL
                         ORDER BY vector_distance_${metric}(v, ${convert}(?1)) NULLS LAST, id LIMIT ?2`;
          expect(h.rows(c, `SELECT id FROM vector_top_k('near', ${convert}(?1), ?2)`, query, k)).toEqual(
            h.rows(c, scan, query, k),
          );
        }
        expect(h.rows(c, 'PRAGMA integrity_check')).toEqual([['ok']]);
      }),
      { numRuns: scaledRuns(200) },
    );
  });

  it('reads the index and only a few rows of the table', async () => {
    const cold = await CoreHarness.create({ volume: large.volume });
    const c = cold.connect();
    const before = large.volume.pagesRead;
    const found = cold.rows(c, "SELECT id FROM vector_top_k('near', ?, 10)", wave(0.5));
    // The table has 1,000 pages and the index about 45.
    expect(large.volume.pagesRead - before).toBeLessThan(200);
    expect(found).toEqual(
      cold.rows(c, 'SELECT rowid FROM t ORDER BY vector_distance_cos(v, ?) LIMIT 10', wave(0.5)),
    );
  });

  it('does not overflow at the greatest number of dimensions', async () => {
    const h = await CoreHarness.create();
    const c = h.connect();
    const filled = (first: number, rest: number): Uint8Array =>
      new Uint8Array(new Float32Array(65_536).fill(rest).fill(first, 0, 30_000).buffer);
    h.ok(c, 'CREATE TABLE t (v F32_BLOB(65536))', 'CREATE INDEX near ON t (libsql_vector_idx(v))');
    h.ok(c, ['INSERT INTO t VALUES (?), (?), (?)', filled(-1, -1), filled(-1, 1), filled(1, 1)]);
    expect(h.rows(c, "SELECT id FROM vector_top_k('near', ?, 1)", filled(1, 1))).toEqual([[3n]]);
  });

  it.each([
    ['a search', "SELECT id FROM vector_top_k('near', ?, 10)"],
    ['a scan', 'SELECT rowid FROM t ORDER BY vector_distance_cos(v, ?) LIMIT 10'],
  ])('stops %s at the statement timeout, and works afterwards', async (_, sql) => {
    const h = await CoreHarness.create({ volume: large.volume, limits: { statementTimeoutMs: 5 } });
    const c = h.connect();
    const expected = h.rows(c, sql, wave(3));
    h.tickMs = 1;
    expect(h.errorOf(c, sql, wave(3))).toMatchObject({ code: 'SQLITE_INTERRUPT' });
    h.tickMs = 0;
    expect(h.rows(c, sql, wave(3))).toEqual(expected);
  });

  it('stops when it is interrupted in the middle of the index', async () => {
    const h = await CoreHarness.create({ volume: large.volume });
    const c = h.connect();
    h.rows(c, 'SELECT 1 FROM sqlite_schema');
    const run = h.startSteps(c, ["SELECT id FROM vector_top_k('near', ?, 10)", wave(3)]);
    h.onFetch = () => h.interrupted.set(c, run);
    h.finish(run);
    expect(resultsOf(h.output(run), 1)[0]).toMatchObject({ rows: [], error: { code: 'SQLITE_INTERRUPT' } });
  });

  it('fails instead of returning fewer rows when a page cannot be read', async () => {
    const h = await CoreHarness.create({ volume: large.volume });
    const c = h.connect();
    h.rows(c, 'SELECT 1 FROM sqlite_schema');
    h.pageError = { code: 'NO_QUORUM', message: 'no storage node responds' };
    expect(h.errorOf(c, "SELECT id FROM vector_top_k('near', ?, 10)", wave(3))).toMatchObject({
      code: 'NO_QUORUM',
    });
  });

  it('runs once for each row of a join, and beside another search', () => {
    const c = large.connect(true, 'read');
    const each = "SELECT t.rowid, n.id FROM vector_top_k('near', t.v, 1) AS n, t WHERE t.rowid <= 3";
    expect(large.rows(c, each)).toEqual([1n, 2n, 3n].map((id) => [id, id]));
    const both =
      "SELECT count(*) FROM vector_top_k('near', ?1, 5) AS a JOIN vector_top_k('near', ?1, 3) AS b USING (id)";
    expect(large.rows(c, both, wave(9))).toEqual([[3n]]);
    expect(large.rows(c, "SELECT count(*) FROM vector_top_k('near', ?, 1e18)", wave(9))).toEqual([[2_000n]]);
  });
});
