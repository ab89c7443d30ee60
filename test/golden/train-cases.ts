/** The golden values of a train's packed appends and replies, which pass between processes of different releases. */
import { packAppends, packReplies, unpack } from '../../src/adapters/grpc/packed-appends.ts';
import { toLsn } from '../../src/log/lsn.ts';
import type { AppendReply, AppendRequest } from '../../src/messages/log.ts';
import { EPOCH, LSN, OTHER_VOLUME, PG, VOLUME } from './fixed.ts';
import type { GoldenCase } from './golden-case.ts';

const SEGMENT = { volume: VOLUME, pg: PG, epoch: EPOCH, configVersion: 2 };
const APPEND: AppendRequest = {
  ...SEGMENT,
  clusterId: 'cluster',
  vdl: toLsn(LSN),
  tail: toLsn(LSN - 5),
  boxcar: Uint8Array.of(1, 2, 3),
  recovery: false,
};
const REPLY: AppendReply = {
  ...SEGMENT,
  scl: toLsn(LSN),
  incarnation: 'first',
  refusal: null,
  hydrated: true,
};
const APPENDS = [APPEND, { ...APPEND, volume: OTHER_VOLUME }];
const REPLIES = [REPLY, { ...REPLY, volume: OTHER_VOLUME, hydrated: false }];

export const TRAIN_CASES: readonly GoldenCase[] = [
  {
    name: 'packed-appends',
    encode: () => packAppends(APPEND, APPENDS)!,
    decode: (bytes) => unpack(APPEND, bytes),
    value: APPENDS,
  },
  {
    name: 'packed-replies',
    encode: () => packReplies(REPLY, REPLIES)!,
    decode: (bytes) => unpack(REPLY, bytes),
    value: REPLIES,
  },
];
