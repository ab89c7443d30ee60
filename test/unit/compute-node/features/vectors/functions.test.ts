/** The scalar vector functions, compared with those of the libsql package. */
import * as fc from 'fast-check';
import Database from 'libsql';
import { describe, expect, it } from 'vitest';
import { CoreHarness } from '../../../../support/engine/core-harness.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';

const harness = await CoreHarness.create();
const connection = harness.connect();
const libsql = new Database(':memory:');
const CONVERSIONS = ['vector32', 'vector64', 'vector16', 'vectorb16', 'vector8', 'vector1bit'];

function ours(expression: string): unknown {
  const [result] = harness.run(connection, `SELECT ${expression}`);
  return result?.error ? new Error(result.error.message) : result?.rows[0]?.[0];
}

function theirs(expression: string): unknown {
  try {
    return (libsql.prepare(`SELECT ${expression}`).raw().all() as unknown[][])[0]?.[0];
  } catch (error) {
    return new Error((error as Error).message);
  }
}

const element = fc.oneof(
  fc.integer({ min: -8, max: 8 }),
  fc.integer({ min: -99_999, max: 99_999 }).map((n) => n / 1_024),
  fc.integer({ min: -99_999, max: 99_999 }).map((n) => n / 1e5),
);
const literal = (values: readonly number[]): string => `'[${values}]'`;

describe('vector functions', () => {
  it.each([
    "hex(vector(' [ 1 2, +3. ,.5e1 ] '))",
    "hex(vector('[1e999,-1e39,1e-60]'))",
    ...CONVERSIONS.map((name) => `hex(${name}('[]'))`),
    "hex(vector16('[65504,65519,65520,1e9,6e-8,2.98e-8,3e-8,6.1e-5,2049,2051,-0.1,1e99]'))",
    "hex(vector8('[4,4,4,4]'))",
    "hex(vector(x'0000803f01'))",
    "vector_extract('[1e39,-1e39,-0,100000,999999.5,0.0001,0.00001,123456.5,0.5e-44,1e10]')",
    "vector_extract(x'0000c07f')",
    "vector_extract(x'007c00fc017c010005')",
    "vector_extract(vector64('[0.1234567891,1e300]'))",
    "vector_distance_cos('[]', '[]')",
    "vector_distance_l2('[]', '[]')",
    "vector_distance_cos('[1,2,3]', '[1,2,3]')",
    "vector_distance_cos('[0,0]', vector('[1,3]'))",
    "vector_distance_cos(x'0000803f0000004001', '[1,3]')",
    "vector_distance_cos(vector64('[1,2]'), vector64('[1,3]'))",
  ])('%s has the value that libSQL gives', (expression) => {
    expect(theirs(expression)).not.toBeInstanceOf(Error);
    expect(ours(expression)).toEqual(theirs(expression));
  });

  it.each([
    ...["''", "'['", "'[1,2'", "'[1] x'", "'[1,]'", "'[,]'", "'[nan]'", "'[0x10]'", "'[1e]'"].map(
      (text) => `vector(${text})`,
    ),
    ...['1', '1.5', 'NULL', "x'00'", "x'07'", "x'000002'", 'zeroblob(262148)'].map(
      (value) => `vector(${value})`,
    ),
    "vector('[' || replace(hex(zeroblob(65536)), '00', '0,') || '0]')",
    'vector_extract(NULL)',
    "vector_distance_l2('[1]', 2)",
    "vector_distance_cos(vector('[1,2]'), vector('[1]'))",
    "vector_distance_cos(vector64('[1,2]'), '[1]')",
    'vector_distance_cos(zeroblob(262148), zeroblob(262148))',
    "vector_distance_l2(vector1bit('[1]'), vector1bit('[1]'))",
  ])('%s fails with the words of libSQL', (expression) => {
    const expected = theirs(expression);
    expect(expected).toBeInstanceOf(Error);
    expect((ours(expression) as Error).message).toContain((expected as Error).message);
  });

  it('convert between all types as libSQL does', async () => {
    const conversion = fc.constantFrom(...CONVERSIONS);
    await fc.assert(
      fc.property(
        fc.array(element, { maxLength: 40, size: 'max' }),
        conversion,
        conversion,
        (values, from, to) => {
          const vector = `${to}(${from}(${literal(values)}))`;
          // libSQL leaves the padding of a float8 vector uninitialized.
          const bytes = to === 'vector8' ? `length(${vector}) || hex(vector64(${vector}))` : `hex(${vector})`;
          const expression = `${bytes} || vector_extract(${vector})`;
          expect(ours(expression)).toEqual(theirs(expression));
        },
      ),
      { numRuns: scaledRuns(1_500) },
    );
  });

  it('measure distances as libSQL does, up to float32 rounding', async () => {
    const pairs = fc.array(fc.tuple(element, element), { minLength: 1, maxLength: 70, size: 'max' });
    await fc.assert(
      fc.property(pairs, fc.constantFrom(...CONVERSIONS), fc.boolean(), (values, type, isL2) => {
        const [a, b] = [0, 1].map(
          (side) => `${type}(${literal(values.map((pair) => pair[side] as number))})`,
        );
        const expression = `vector_distance_${isL2 && type !== 'vector1bit' ? 'l2' : 'cos'}(${a}, ${b})`;
        const expected = theirs(expression) as number | null;
        if (expected === null) expect(ours(expression)).toBeNull();
        else expect(Math.abs((ours(expression) as number) - expected)).toBeLessThan(1e-4 * (1 + expected));
      }),
      { numRuns: scaledRuns(1_000) },
    );
  });

  it('use a text argument of each row, not the one cached for the previous row', () => {
    const sql =
      "SELECT vector_distance_l2(column1, '[0,0]') FROM (VALUES ('[3,4]'), ('[0,1]'), (vector('[6,8]')), ('[2,0]'))";
    expect(harness.rows(connection, sql).flat()).toEqual([5, 1, 10, 2]);
  });

  it('read no byte beyond a blob, whatever its length', () => {
    // Each blob is the start of a longer one whose other elements are NaN.
    for (let dimensions = 1; dimensions < 20; dimensions += 1) {
      const padded = new Float32Array(32).fill(Number.NaN).fill(2, 0, dimensions);
      const sql = `SELECT vector_distance_cos(v, v), vector_distance_l2(v, zeroblob(length(v))) FROM (SELECT substr(?1, 1, ${4 * dimensions}) AS v)`;
      expect(harness.rows(connection, sql, new Uint8Array(padded.buffer))).toEqual([
        [0, Math.fround(Math.sqrt(4 * dimensions))],
      ]);
    }
  });

  it('refuse a malformed blob, or find no more elements than it has room for', async () => {
    const blob = fc.tuple(fc.uint8Array({ maxLength: 24, size: 'max' }), fc.nat(40), fc.nat(7));
    await fc.assert(
      fc.property(blob, ([bytes, unused, type]) => {
        const value = `x'${Buffer.from([...bytes, unused, type]).toString('hex')}'`;
        const length = ours(`length(vector32(${value})) / 4`);
        const distance = ours(`vector_distance_cos(${value}, ${value})`);
        if (length instanceof Error) {
          expect(length.message).toMatch(/^vector: (?:unexpected binary type|\w+ vector blob length)/);
          expect(distance).toEqual(length);
        } else expect(Number(length)).toBeLessThanOrEqual(8 * bytes.length);
      }),
      { numRuns: scaledRuns(2_000) },
    );
  });

  it('of a search do nothing when a client calls them', () => {
    const sql =
      'SELECT tidemark_vector_is_candidate(zeroblob(16)), tidemark_vector_lower_bound(), tidemark_vector_cutoff()';
    expect(harness.rows(connection, sql)).toEqual([[null, null, null]]);
  });
});
