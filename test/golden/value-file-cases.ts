/** The formats of value files, from level 7 on. */

import { toLsn } from '../../src/log/lsn.ts';
import {
  decodeList,
  decodePointer,
  decodeSummary,
  fileOfSummary,
  summaryKey,
} from '../../storage-node/old-formats/value-files/format.ts';
import { decompress } from '../../storage-node/old-formats/value-files/value-file.ts';
import { encodeList, encodePointer, encodeSummary, packed } from '../support/storage/value-files.ts';
import { keys, LSN, PAGE } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

const FILE = 0xfedc_ba98;
const [lowestKey, highestKey] = [keys.bundle(PAGE, toLsn(LSN)), keys.image(PAGE, toLsn(LSN + 1))];
const summary = {
  sizeBytes: 1_048_576,
  valueBytes: 1_000_000,
  liveBytes: 654_321,
  isPacked: true,
  lowestKey,
  highestKey,
};
const text = new TextEncoder().encode('high water, low water, '.repeat(20));
const entries = [lowestKey, highestKey].map((key, i) => ({ key, value: text.subarray(i) }));

export const LEVEL_7_CASES: readonly GoldenCase[] = [
  ...Object.entries({ permanent: 0xa5, thinnable: 0x5a }).map(([name, label]) => {
    const value = { label, file: FILE, offset: 70_000, storedBytes: 1_900, sizeBytes: 4_110 };
    return {
      name: `value-pointer-${name}`,
      encode: () => encodePointer(value),
      decode: decodePointer,
      value,
    };
  }),
  { name: 'value-summary', encode: () => encodeSummary(summary), decode: decodeSummary, value: summary },
  { name: 'key-value-summary', encode: () => summaryKey(FILE), decode: fileOfSummary, value: FILE },
  {
    name: 'value-list',
    encode: () => encodeList(entries),
    decode: (bytes) => decodeList(Buffer.from(bytes)),
    value: entries.map(({ key, value }) => ({ key, storedBytes: value.length })),
  },
  {
    name: 'value-compressed',
    encode: () => packed(text),
    decode: (bytes) => decompress(bytes, text.length),
    value: text,
  },
];
