import { expect, it } from 'vitest';

it('tells bytes apart by their values, length, offset and class', () => {
  const bytes = Uint8Array.of(1, 2, 3);
  expect({ bytes }).toEqual({ bytes: Uint8Array.of(0, 1, 2, 3).subarray(1) });
  for (const other of [Uint8Array.of(1, 2, 4), bytes.subarray(0, 2), Buffer.from(bytes), [...bytes]])
    expect({ bytes }).not.toEqual({ bytes: other });
  expect(bytes.subarray(0, 2)).not.toEqual(bytes.subarray(1));
});
