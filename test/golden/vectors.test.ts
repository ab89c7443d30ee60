/**
 * The keys of vector indexes, as level 5 stores them. SQLite finds a row's entry by computing its key again,
 * so these values must never change.
 */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { CoreHarness } from '../support/engine/core-harness.ts';

const harness = await CoreHarness.create();
const connection = harness.connect();

it.each([
  ["vector32('[1, -2, 0.5]')", 'F136E13B0DCC7B3B76A412403F8120'],
  ["'[3, 4]', 'metric=l2', 'dims=2'", 'A069CE3BB369CE3A0000A0405F7F'],
  ["vector64('[0.1, -0.7, 1e-9]')", '2D6CFF3BA0F4913AF304353F128100'],
  ["vector16('[0.1, -0.7, 1e-7]')", 'DC6CFF3B2643883A6511353F128100'],
  ["vectorb16('[0.1, -0.7, 300]')", 'ED01013CD4491A3B1B00964300007F'],
  ["vector8('[0.1, -0.7, 3, 2, 1]')", 'EC57CB3BB27D733B589F734004E27F552A'],
  ["vector1bit('[1, -1, 1]')", '28F7943BB1A65733D7B3DD3F7F817F'],
  ["'[0, 0]'", '000000000000807F000000000000'],
  ["'[1e30, 1]'", '000000000000807F000000000000'],
  ["x'0000c07f'", '000000000000807F0000000000'],
  ['NULL', ''],
])('libsql_vector_idx(%s)', (list, hex) => {
  expect(harness.rows(connection, `SELECT hex(libsql_vector_idx(${list}))`)).toEqual([[hex]]);
});

it('long vectors of every type keep their keys', () => {
  const digest = createHash('sha256');
  for (const type of ['vector32', 'vector64', 'vector16', 'vectorb16', 'vector8', 'vector1bit']) {
    for (let row = 1; row <= 20; row += 1) {
      const values = Array.from(
        { length: 384 + row },
        (_, i) => (((i + row) * (i + 7_919) * row) % 2_003) / 977 - 1,
      );
      const [[key] = []] = harness.rows(connection, `SELECT libsql_vector_idx(${type}(?))`, `[${values}]`);
      digest.update(key as Uint8Array);
    }
  }
  expect(digest.digest('hex')).toBe('c1f855cf10c653fb1a58a578af74b6302c26f0c57d9c22652fcd96886647a49c');
});
