import { crc32 } from 'node:zlib';
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { softCrc32 } from '../../../../src/base/crc32.ts';

it('the plain JavaScript CRC-32 equals zlib for any bytes and seed', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.nat(0xffff_ffff), (bytes, seed) => {
      expect(softCrc32(bytes, seed)).toBe(bytes.length === 0 ? seed : crc32(bytes, seed));
      expect(nodeCrc32(bytes, seed)).toBe(softCrc32(bytes, seed));
    }),
  );
});
