import { expect, it } from 'vitest';
import { switchFrom } from '../../../../compute-node/changes/switches.ts';
import { toLsn, type VolumeId } from '../../../../src/log/lsn.ts';
import type { LivePeriod, Naming } from '../../../../src/register/deployment.ts';
import { DEFAULT_MODE } from '../../../../src/register/mode.ts';

const [BLUE, GREEN] = ['blue', 'green'] as [VolumeId, VolumeId];
const state = (lsn: number) => ({ lsn: toLsn(lsn), micros: lsn });
const SWITCH = { from: BLUE, end: state(10), to: GREEN, start: state(20) };

function switchKnownTo(period: LivePeriod) {
  const naming: Naming = { name: 'main', periods: [period], switches: [SWITCH] };
  return switchFrom({ readMode: async () => ({ ...DEFAULT_MODE, features: { naming } }) }, GREEN, BLUE);
}

it("leads a cursor into blue's history only while green is live, so a token for the standby cannot read it", async () => {
  expect(await switchKnownTo({ from: state(20), to: null })).toEqual(SWITCH);
  expect(await switchKnownTo({ from: state(20), to: state(30) })).toBeNull();
});
