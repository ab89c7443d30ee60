import { expect, it } from 'vitest';
import { globalStateOf, modeWith } from '../../../../../compute-node/features/global/link/mode.ts';
import type { VolumeMode } from '../../../../../src/register/mode.ts';

const PROMOTION = { fork: { lsn: 7, micros: 10 }, start: { lsn: 1_001, micros: 20 } };
const TAIL = { number: 2, snapshot: 'tail-1', base: 'fork-1', lsn: 9 };
const STORED = {
  ...{ pair: 'p', phase: 'secondary', number: 2, promotion: PROMOTION, lastOffer: 0, keyGap: 0, stale: null },
  ...{ region: 'us', otherRegion: 'eu', maxLagMs: 5_000, isArmed: true, tail: TAIL },
  anchors: [{ own: 7, other: 1_001, micros: 20, length: null }],
};

it("reads the pair format, and stores the next state in today's", () => {
  const mode: VolumeMode = { id: 'm', kind: 'secondary', manager: null, features: { global: STORED } };
  const state = globalStateOf(mode);
  expect(state).toMatchObject({
    copy: 'us',
    primary: 'eu',
    promotion: PROMOTION,
    earlier: [{ number: 0, primary: 'us', promotion: null }],
    roster: [
      { region: 'eu', maxLagMs: 5_000 },
      { region: 'us', maxLagMs: 5_000 },
    ],
    armed: ['us'],
    tails: [TAIL],
    anchors: [{ own: 7, copy: 'eu', other: 1_001, micros: 20, length: null }],
  });
  expect(modeWith('main', mode, state).features.global).toEqual(state);
});
