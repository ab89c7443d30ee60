import { crc32 as zlibCrc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import { loadFastestCrc32, nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

it("gives zlib's checksum for every size, alignment and seed, also in shared memory", () => {
  const addon = loadFastestCrc32();
  expect(addon).not.toBe(zlibCrc32);
  const random = new SeededRandom(1);
  const memory = new Uint8Array(new SharedArrayBuffer(70_000));
  for (let i = 0; i < memory.length; i += 1) memory[i] = random.below(256);
  for (const length of [...Array(1_100).keys(), 4_095, 4_096, 4_097, 65_537]) {
    const from = random.below(64);
    const shared = memory.subarray(from, from + length);
    const bytes = random.pick([shared, shared.slice(), Buffer.from(shared)]);
    const seed = random.pick([0, 0xffff_ffff, random.below(2 ** 32)]);
    const expected = length === 0 ? seed : zlibCrc32(bytes, seed);
    expect([addon(bytes, seed), nodeCrc32(bytes, seed)], `${length} bytes`).toEqual([expected, expected]);
  }
});

it('falls back to zlib where the addon does not load', () => {
  const load = () => {
    throw new Error('Cannot find native binding');
  };
  expect(loadFastestCrc32(load)).toBe(zlibCrc32);
});
