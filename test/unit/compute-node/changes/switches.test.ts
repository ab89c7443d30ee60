/** A stream crosses a switch that a second primary had to complete. */
import { expect, it } from 'vitest';
import { repeatedSwitch } from '../../../../compute-node/changes/switches.ts';
import type { Run } from '../../../../src/log/run.ts';
import type { NameSwitch } from '../../../../src/register/deployment.ts';

const state = (lsn: number) => ({ lsn, micros: lsn }) as NameSwitch['end'];
/** Each run is given by its opening and its last LSN. */
const runs = (...spans: [number, number | null][]): Run[] =>
  spans.map(([opening, lastLsn]) => ({ firstLsn: opening + 1, lastLsn, openedAtMicros: opening }) as Run);
const MOVE = { from: 'old', end: state(100), to: 'new', start: state(110) } as NameSwitch;
const OLD = runs([0, 50], [100, 100], [200, 200], [300, 305], [400, null]);
const NEW = runs([10, 60], [110, 110], [210, 220], [410, null]);

it('leads from the frozen volume’s new opening to a higher one of the successor', () => {
  expect(repeatedSwitch(MOVE, state(200), OLD, NEW)).toEqual({ ...MOVE, end: state(200), start: state(210) });
});

it.each([300, 305, 400])('skips no commit of either volume to reach LSN %i', (lsn) => {
  expect(repeatedSwitch(MOVE, state(lsn), OLD, NEW)).toBeNull();
});
