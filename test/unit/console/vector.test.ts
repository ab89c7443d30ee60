import Database from 'libsql';
import { expect, it } from 'vitest';
import { shownVector } from '../../../console/grid/vector.ts';

const libsql = new Database(':memory:');

function blobOf(expression: string) {
  const [hex] = libsql.prepare(`SELECT hex(${expression})`).raw().get() as [string];
  return { type: 'blob', base64: Buffer.from(hex, 'hex').toString('base64').replace(/=+$/, '') } as const;
}

it.each([
  ["vector32('[0.1, -2, 0]')", 'F32_BLOB(3)', '[0.1, -2, 0]'],
  ["vector64('[0.123456789012]')", 'float64 (1)', '[0.123456789012]'],
  ["vector1bit('[3, -1]')", 'F1BIT_BLOB(2)', '[1, -1]'],
  ["vector32('[1]')", 'BLOB', undefined],
  ["x'0102'", 'F32_BLOB(1)', undefined],
])('shows %s in a column of type %s as %s', (expression, type, text) => {
  expect(shownVector(blobOf(expression), type)?.text).toBe(text);
});
