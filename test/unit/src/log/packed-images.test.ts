import { describe, expect, it } from 'vitest';
import { loadSnappy, nodeImages } from '../../../../src/adapters/snappy.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { ImageCodec, isPacked } from '../../../../src/log/packed-images.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

const random = new SeededRandom(1);
/** The pages have ever more random bytes, so the last ones do not shrink. */
const pages = Array.from({ length: 33 }, (_, n) =>
  Uint8Array.from({ length: PAGE_SIZE_BYTES }, (_, at) => (at < n * 128 ? random.below(256) : at % 7)),
);
const images = pages.map((page) => nodeImages.pack(page));
const withoutAddon = new ImageCodec(loadSnappy(() => expect.fail()));

it('packs a page only if that saves an eighth', () => {
  expect(images.filter(isPacked).length).toBeGreaterThan(20);
  expect(images.at(-1)).toBe(pages.at(-1));
  for (const { length } of images) expect(length <= 3_584 || length === PAGE_SIZE_BYTES).toBe(true);
});

it('leaves a page alone that begins as a packed one does, or that the addon is missing for', () => {
  const lookalike = Uint8Array.from(pages.at(-1)!, (byte, at) => [0x80, 0x20][at] ?? byte);
  expect(nodeImages.unpack(nodeImages.pack(lookalike))).toBe(lookalike);
  expect(withoutAddon.pack(pages[0]!)).toBe(pages[0]);
});

it('packs a page of zeros into three bytes', () => {
  const zeros = new Uint8Array(PAGE_SIZE_BYTES);
  const packed = nodeImages.pack(zeros);
  expect(packed).toHaveLength(3);
  expect(nodeImages.unpackAll([images[0]!, packed, images[1]!])).toEqual([pages[0], zeros, pages[1]]);
});

describe.each([
  ['with the addon', nodeImages],
  ['without the addon', withoutAddon],
])('%s', (_, codec) => {
  it('unpacks images one by one and together', () => {
    expect(images.map((image) => codec.unpack(image))).toEqual(pages);
    expect(codec.unpackAll(images.toReversed())).toEqual(pages.toReversed());
  });

  it('reports an image that is cut short', () => {
    const cut = images[3]!.subarray(0, -3);
    expect(() => codec.unpack(cut)).toThrow('cannot be unpacked');
    expect(() => codec.unpackAll([images[1]!, cut])).toThrow('cannot be unpacked');
  });
});
