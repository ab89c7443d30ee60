/** The formats of packed images and extents, from level 10 on. */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { nodeImages } from '../../src/adapters/snappy.ts';
import { softSnappy } from '../../src/base/snappy.ts';
import { type PageNumber, toLsn } from '../../src/log/lsn.ts';
import { ImageCodec } from '../../src/log/packed-images.ts';
import { blockOf, PageRows, rowSeed, verifyBlock } from '../../src/log/page-rows.ts';
import { ExtentFormat, formatFileName, parseFileName } from '../../storage-node/adapters/extents/format.ts';
import { SegmentFiles } from '../../storage-node/adapters/extents/segment-files.ts';
import { parseKey } from '../../storage-node/core/api/keys.ts';
import { decodeRecordEntry, encodeRecordEntry } from '../../storage-node/core/api/rows.ts';
import { markedPages, wideMarks } from '../../storage-node/core/pages/wide-marks.ts';
import { keys, LSN, PAGE, PAGE_BYTES, PG, pageOf, VOLUME } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

const format = new ExtentFormat(nodeCrc32);
const segment = new SegmentFiles(VOLUME, PG);
const name = { volume: VOLUME, pg: PG, file: 0xfedc_ba98 };
const place = { file: name.file, offset: 70_000, sizeBytes: 900_000 };
const summary = { sizeBytes: 970_000, firstPage: PAGE, lastPage: PAGE + 500 };
const [lsn, prevLsn] = [toLsn(LSN), toLsn(LSN - 9)];
const [chunkKey, imageKey] = [keys.chunk(lsn), keys.image(PAGE, lsn)];
const [mapKey, summaryKey] = [segment.keyOf('map', 1_093), segment.keyOf('file', name.file)];

const image = nodeImages.pack(pageOf(1));
const table = PageRows.allocate(2);
for (const i of [0, 1]) table.put(i, (PAGE + i) as PageNumber, toLsn(LSN + i), true, prevLsn, image.length);
const { bytes: block, rows } = blockOf(table, () => image);
for (const i of [0, 1]) rows.addChecksum(i, block, rowSeed(VOLUME, PG), nodeCrc32);
const mark = wideMarks(keys, rows).at(-1) as { key: Uint8Array; value: Uint8Array };

export const EXTENT_CASES: readonly GoldenCase[] = [
  {
    name: 'packed-zeros',
    encode: () => nodeImages.pack(new Uint8Array(PAGE_BYTES)),
    decode: (bytes) => nodeImages.unpack(bytes),
    value: new Uint8Array(PAGE_BYTES),
  },
  {
    name: 'packed-image',
    encode: () => image,
    decode: (bytes) => new ImageCodec(softSnappy).unpack(bytes),
    value: pageOf(1),
  },
  {
    name: 'row-block',
    encode: () => block,
    decode: (bytes) => verifyBlock(bytes, rowSeed(VOLUME, PG), nodeCrc32),
    value: rows,
  },
  {
    name: 'page-map',
    encode: () => format.encodeMap(mapKey, rows),
    decode: (bytes) => format.decodeMap(mapKey, bytes),
    value: rows,
  },
  {
    name: 'record-entry',
    encode: () => encodeRecordEntry(imageKey, prevLsn, image, nodeCrc32),
    decode: (bytes) => decodeRecordEntry(imageKey, bytes, nodeCrc32),
    value: { prevLsn, body: image, checksum: rows.checksumAt(0) },
  },
  {
    name: 'chunk-pointer',
    encode: () => format.encodePointer(chunkKey, place),
    decode: (bytes) => format.decodePointer(chunkKey, bytes),
    value: place,
  },
  {
    name: 'file-summary',
    encode: () => format.encodeSummary(summaryKey, summary),
    decode: (bytes) => format.decodeSummary(summaryKey, bytes),
    value: summary,
  },
  {
    name: 'file-name',
    encode: () => Buffer.from(formatFileName(name)),
    decode: (bytes) => parseFileName(Buffer.from(bytes).toString()),
    value: name,
  },
  { name: 'key-page-map', encode: () => mapKey, decode: (bytes) => parseKey(bytes)?.kind, value: 'map' },
  {
    name: 'key-file-summary',
    encode: () => summaryKey,
    decode: (bytes) => parseKey(bytes)?.kind,
    value: 'file',
  },
  {
    name: 'wide-mark',
    encode: () => mark.value,
    decode: (value) => markedPages({ key: mark.key, value }),
    value: Array.from({ length: 64 }, (_, i) => 69_952 + i),
  },
];
