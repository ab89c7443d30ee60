/** The golden value of a forgetting round, which a register and the hard state store alike. */
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import { decodeRound, encodeRound, type ForgettingRound } from '../../src/register/forgetting.ts';
import type { GoldenCase } from './golden-case.ts';

const ROUND: ForgettingRound = {
  number: 5,
  floor: 9,
  members: ['a1', 'a2', 'b1', 'b2', 'c1', 'c2'] as NodeId[],
  volumes: [{ volume: '0123456789abcdef' as VolumeId, generation: 2 }],
  values: [{ key: 'name/shop', acceptedBallot: { number: 7, writerId: 'writer' }, acceptedVersion: 2 }],
};

export const FORGETTING_CASES: readonly GoldenCase[] = [
  { name: 'register-forgetting', encode: () => encodeRound(ROUND), decode: decodeRound, value: ROUND },
];
