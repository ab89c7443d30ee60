/** Golden cases for redo records and their bodies. */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { packStrict, unpackStrict } from '../../src/base/strict-msgpack.ts';
import { decodeBoxcar, encodeBoxcar, recordContext, checksumRecord } from '../../src/log/codec.ts';
import { toLsn } from '../../src/log/lsn.ts';
import { applyChange, diffPage } from '../../src/log/page-diff.ts';
import { VOLUME, PG, PAGE, EPOCH, LSN, STAMP, pageOf } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

export function deltaBody(): Uint8Array {
  const next = pageOf(1);
  next.fill(0xaa, 24, 28);
  next.fill(0xbb, 300, 340);
  next.fill(0xcc, 4090, 4096);
  const change = diffPage(PAGE, pageOf(1), next);
  if (change === null || change.kind !== 'delta') throw new Error('a delta');
  return change.body;
}

/** Returns a delta in which a cell pointer is inserted and the later ones move. */
function moveBody(): Uint8Array {
  const next = pageOf(1);
  next.copyWithin(102, 100, 400);
  next.set([0x0a, 0xbc], 100);
  const change = diffPage(PAGE, pageOf(1), next);
  if (change === null || change.kind !== 'delta') throw new Error('a delta');
  return change.body;
}

function records() {
  const context = recordContext(VOLUME, PG, EPOCH, nodeCrc32);
  const seal = (lsn: number, prevLsn: number, isCpl: boolean, isImage: boolean) =>
    checksumRecord(
      {
        lsn: toLsn(lsn),
        prevLsn: toLsn(prevLsn),
        page: PAGE,
        kind: isImage ? 'image' : 'delta',
        body: isImage ? pageOf(9) : deltaBody(),
        isCpl,
        commitTimeMicros: isCpl ? STAMP : 0,
      },
      context,
      nodeCrc32,
    );
  return [
    seal(LSN, LSN - 2, false, false),
    seal(LSN + 1, LSN, true, true),
    seal(LSN + 4, LSN + 1, true, false),
  ];
}

const BOXCAR = { volume: VOLUME, pg: PG, birthEpoch: EPOCH, records: records() };

const MSGPACK = [0, 127, 128, 65_535, 4_294_967_295, LSN, null, true, 'text', Uint8Array.of(1, 2), [1.5]];

export const LOG_CASES: readonly GoldenCase[] = [
  { name: 'msgpack', encode: () => packStrict(MSGPACK), decode: unpackStrict, value: MSGPACK },
  {
    name: 'delta-body',
    encode: deltaBody,
    decode: (body) => applyChange(pageOf(1), { kind: 'delta', body }),
    value: applyChange(pageOf(1), { kind: 'delta', body: deltaBody() }),
  },
  {
    name: 'delta-body-with-move',
    encode: moveBody,
    decode: (body) => applyChange(pageOf(1), { kind: 'delta', body }),
    value: applyChange(pageOf(1), { kind: 'delta', body: moveBody() }),
  },
  {
    name: 'boxcar',
    encode: () => encodeBoxcar(BOXCAR, nodeCrc32),
    decode: (bytes) => decodeBoxcar(bytes, nodeCrc32),
    value: BOXCAR,
  },
];
