import { describe, expect, it } from 'vitest';
import type { ResolvedPoint } from '../../../../compute-node/timelines/point-in-time-resolver.ts';
import { RecentPointsInTime } from '../../../../compute-node/timelines/recent-points-in-time.ts';
import { parsePointInTime } from '../../../../src/timeline/point-in-time.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const named = (name: string, volume = name) => ({ name, volume }) as ResolvedPoint['named'];
const resolved = (name: string): ResolvedPoint => ({ named: named(name) }) as ResolvedPoint;

describe('recently resolved points in time', () => {
  it('are cached for two seconds, under every spelling', () => {
    const clock = new ManualClock();
    const recent = new RecentPointsInTime(clock);
    const main = resolved('main');
    recent.note(parsePointInTime('2026-11-21T10:00:00Z'), main);
    expect(recent.get(named('main'), parsePointInTime('2026-11-21 12:00:00+02:00'))).toBe(main);
    expect(recent.get(named('main'), parsePointInTime('2026-11-21T10:00:01Z'))).toBeNull();
    expect(recent.get(named('dev'), parsePointInTime('2026-11-21T10:00:00Z'))).toBeNull();
    clock.advance(2_000);
    expect(recent.get(named('main'), parsePointInTime('2026-11-21T10:00:00Z'))).toBeNull();
  });

  it('are only those that always resolve to the same point', () => {
    const recent = new RecentPointsInTime(new ManualClock());
    for (const text of ['-15m', 'before-release']) {
      recent.note(parsePointInTime(text), resolved('main'));
      expect(recent.get(named('main'), parsePointInTime(text))).toBeNull();
    }
  });

  it('are limited in number, and belong to their volume', () => {
    const recent = new RecentPointsInTime(new ManualClock());
    for (let lsn = 0; lsn <= 256; lsn += 1) recent.note(parsePointInTime(`lsn:${lsn}`), resolved('main'));
    expect(recent.get(named('main'), parsePointInTime('lsn:0'))).toBeNull();
    expect(recent.get(named('main'), parsePointInTime('lsn:256'))).not.toBeNull();
    recent.note(parsePointInTime('lsn:1'), resolved('main-2'));
    expect(recent.get(named('main', 'next'), parsePointInTime('lsn:256'))).toBeNull();
    expect(recent.get(named('main-2'), parsePointInTime('lsn:1'))).not.toBeNull();
  });
});
