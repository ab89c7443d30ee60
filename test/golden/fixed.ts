/** Values that several formats share. Nothing here may depend on randomness or time. */
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import type { NodeId, PageNumber, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import { SegmentKeys } from '../../storage-node/core/api/keys.ts';
import { ValueCodec } from '../../storage-node/core/api/values.ts';

export const PAGE_BYTES = 4096;
export const VOLUME = 'k3v0h8m2q9r4s7t1' as VolumeId;
export const OTHER_VOLUME = 'p5n1c6d2e8f3g9h4' as VolumeId;
export const PG = 3 as PgIndex;
export const PAGE = 70_001 as PageNumber;
export const EPOCH: Epoch = { number: 7, writerId: '0123456789abcdef' };
/** This LSN needs more than 32 bits, as real LSNs eventually do. */
export const LSN = 12_345_678_901;
export const STAMP = 1_795_255_200_000_000;
export const MEMBERS = [
  'az1-a',
  'az1-b',
  'az2-a',
  'az2-b',
  'az3-a',
  'az3-b',
] as readonly string[] as readonly NodeId[];
export const NEXT_MEMBERS = [...MEMBERS.slice(0, 5), 'az3-c' as NodeId];

export const values = new ValueCodec(nodeCrc32);
export const keys = new SegmentKeys(VOLUME, PG);

export function pageOf(seed: number): Uint8Array {
  return Uint8Array.from({ length: PAGE_BYTES }, (_, at) => (at * 7 + seed + (at >>> 6)) & 0xff);
}
