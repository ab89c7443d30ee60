import { expect, test } from 'vitest';
import type { Lsn, NodeId } from '../../../../../src/log/lsn.ts';
import { Trust } from '../../../../../storage-node/core/segment/trust.ts';

const MEMBERS = ['a', 'b', 'c', 'd', 'e', 'f'] as readonly string[] as readonly NodeId[];
const holding = (scl: number, watermark = scl) => ({
  scl: scl as Lsn,
  watermark: watermark as Lsn,
  members: MEMBERS,
});
const SOUND = { distrust: null, isDamaged: false, isInForce: true };
const hear = (trust: Trust, peer: string, scl: number) => trust.receive(peer as NodeId, scl as Lsn, null);

test('a segment that acknowledged more than it holds is in quarantine until it holds that, or it was cut', () => {
  const [filled, cut] = [new Trust(), new Trust()];
  for (const trust of [filled, cut]) trust.judge(SOUND, holding(10, 20));
  expect(filled.quarantine).toEqual({ kind: 'missing', throughLsn: 20 });
  filled.endIfComplete(holding(19, 20));
  expect(filled.quarantine).not.toBeNull();
  filled.endIfComplete(holding(20));
  expect(filled.quarantine).toBeNull();
  cut.clamp((lsn) => Math.min(lsn, 10) as Lsn);
  cut.endIfComplete(holding(10, 10));
  expect(cut.quarantine).toBeNull();
});

test('a segment that does not know what it acknowledged catches up with three members as of their first response', () => {
  const trust = new Trust();
  trust.markSuspect();
  hear(trust, 'b', 30);
  hear(trust, 'b', 99);
  hear(trust, 'c', 20);
  hear(trust, 'a stranger', 1);
  trust.endIfComplete(holding(30));
  expect(trust.quarantine?.kind).toBe('damaged');
  hear(trust, 'd', 40);
  trust.endIfComplete(holding(39));
  expect(trust.quarantine?.kind).toBe('damaged');
  trust.endIfComplete(holding(40));
  expect(trust.quarantine).toBeNull();
});

test('a hydration ends when the pages, the log and their metadata have arrived', () => {
  const trust = new Trust();
  trust.hydrate('1');
  trust.markSuspect();
  expect(trust.quarantine).toEqual({ kind: 'hydrating' });
  expect(trust.endIfComplete(holding(50))).toBeNull();
  trust.catchUp();
  for (const peer of ['b', 'c', 'd']) hear(trust, peer, 50);
  expect(trust.endIfComplete(holding(50))).toBeNull();
  expect(trust.quarantine).not.toBeNull();
  const { hydration } = trust;
  hydration?.noteComplete(true);
  expect(trust.endIfComplete(holding(50))).toBe(hydration);
  expect([trust.quarantine, trust.hydration]).toEqual([null, null]);
});

test('a conflict never resolves by itself', () => {
  const trust = new Trust();
  trust.distrust('two records');
  trust.markSuspect();
  for (const peer of ['b', 'c', 'd']) hear(trust, peer, 1);
  trust.endIfComplete(holding(50));
  trust.judge(SOUND, holding(50));
  expect(trust.quarantine).toEqual({ kind: 'conflict', reason: 'two records' });
});
