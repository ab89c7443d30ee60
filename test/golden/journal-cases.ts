/** Golden cases for a storage node's journal and the hard state in it. */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { toLsn } from '../../src/log/lsn.ts';
import { SECTOR_BYTES } from '../../storage-node/adapters/journal-disk.ts';
import {
  decodeOps,
  ENTRY_HEADER_BYTES,
  encodeOps,
  entryIsIntact,
  entrySectors,
  readHeader,
  putHeader,
  putPayload,
} from '../../storage-node/adapters/journal-entry.ts';
import { decodeHardState, encodeHardState } from '../../storage-node/adapters/hard-state.ts';
import { decodeSeparateItem } from '../../storage-node/core/old-formats/separate-peer-keys.ts';
import { encodeSeparateItem } from '../support/storage/old-formats.ts';
import type { DurableOp } from '../../storage-node/core/api/effects.ts';
import { HARD_STATE, segmentHardStateKey } from '../../storage-node/core/api/keys.ts';
import { decodeEpoch, decodeLsns, encodeEpoch, encodeLsns } from '../../storage-node/core/api/values.ts';
import { VOLUME, PG, EPOCH, LSN, keys } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

const OPS: readonly DurableOp[] = [
  { kind: 'home', key: keys.chunk(toLsn(LSN)), value: Uint8Array.of(1, 2, 3) },
  { kind: 'home', key: keys.chunk(toLsn(LSN + 9)), value: null },
  {
    kind: 'guard',
    key: segmentHardStateKey(VOLUME, PG, 'marks'),
    value: encodeLsns(toLsn(LSN), toLsn(LSN - 1), toLsn(5)),
  },
  { kind: 'guard', key: 'register/name/gone', value: null },
];

const ENTRY_OFFSET = 5 * SECTOR_BYTES;
const ENTRY = {
  sequence: 4_294_967_311,
  offset: ENTRY_OFFSET,
  knownSynced: 4_294_967_310,
  storeFlushed: 4_294_960_000,
  previousChecksum: 0xdeadbeef,
};

function journalEntry(): Uint8Array {
  const payload = encodeOps(OPS);
  const entry = new Uint8Array(entrySectors(payload.length) * SECTOR_BYTES);
  putPayload(payload, entry);
  putHeader({ ...ENTRY, payloadBytes: payload.length }, entry, nodeCrc32);
  // The rest of the sector is zeros.
  return entry.slice(0, ENTRY_HEADER_BYTES + payload.length);
}

function readEntry(bytes: Uint8Array): unknown {
  const sector = new Uint8Array(SECTOR_BYTES);
  sector.set(bytes);
  const header = readHeader(sector, ENTRY_OFFSET, 10 * SECTOR_BYTES);
  if (header === null || !entryIsIntact(bytes, header, nodeCrc32)) throw new Error('not intact');
  const { sequence, offset, knownSynced, storeFlushed, previousChecksum } = header;
  const ops = decodeOps(bytes.subarray(ENTRY_HEADER_BYTES)).map(plain);
  return { sequence, offset, knownSynced, storeFlushed, previousChecksum, ops };
}

const HARD_STATE_VALUES = new Map<string, Uint8Array>([
  [HARD_STATE.incarnation, new TextEncoder().encode('12')],
  [segmentHardStateKey(VOLUME, PG, 'promise'), encodeEpoch(EPOCH)],
]);

export function hardStateCases(): GoldenCase[] {
  const lsns = [LSN + 4, LSN, LSN - 3];
  const segmentItem = {
    kind: 'segment',
    volume: VOLUME,
    pg: PG,
    watermark: toLsn(LSN),
    promised: EPOCH,
    installed: null,
  } as const;
  const registerItem = {
    kind: 'register',
    key: 'name/main',
    promised: { number: 9, writerId: 'later' },
    acceptedBallot: EPOCH,
    acceptedVersion: 3,
  } as const;
  const hardState = {
    generation: 41,
    through: 4_294_967_311,
    storeFlushed: 4_294_960_000,
    values: HARD_STATE_VALUES,
  };
  return [
    { name: 'guard-epoch', encode: () => encodeEpoch(EPOCH), decode: decodeEpoch, value: EPOCH },
    { name: 'guard-marks', encode: () => encodeLsns(...lsns.map(toLsn)), decode: decodeLsns, value: lsns },
    {
      name: 'guard-peer-segment',
      encode: () => encodeSeparateItem(segmentItem),
      decode: (bytes) => decodeSeparateItem({ kind: 'segment', volume: VOLUME, pg: PG }, bytes),
      value: segmentItem,
    },
    {
      name: 'guard-peer-register',
      encode: () => encodeSeparateItem(registerItem),
      decode: (bytes) => decodeSeparateItem({ kind: 'register', key: 'name/main' }, bytes),
      value: registerItem,
    },
    {
      name: 'journal-entry',
      encode: journalEntry,
      decode: readEntry,
      value: { ...ENTRY, ops: OPS.map(plain) },
    },
    {
      name: 'journal-guard',
      encode: () => encodeHardState(hardState, nodeCrc32),
      decode: (bytes) => decodeHardState(bytes, nodeCrc32),
      value: { ...hardState, damagedKeys: [], lostRecords: 0 },
    },
  ];
}

/** Converts byte strings of any class to plain byte arrays. */
function plain(op: DurableOp): DurableOp {
  const value = op.value === null ? null : new Uint8Array(op.value);
  return op.kind === 'home' ? { ...op, key: new Uint8Array(op.key), value } : { ...op, value };
}
