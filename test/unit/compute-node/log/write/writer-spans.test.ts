import { describe, expect, it } from 'vitest';
import type { NodeId, PgIndex } from '../../../../../src/log/lsn.ts';
import { HEAD_FIRST, mtrOf, NODES, recordsOf, WriterNet } from '../../../../support/log/writer-net.ts';

const BEFORE = HEAD_FIRST - 1;

function declared(count: number, highestPage = 3, lal = 10, limits = {}) {
  const net = new WriterNet({ lal, limits });
  net.upAll();
  net.writer.beginSpan(count, highestPage);
  net.step({ kind: 'flush' });
  const send = (...pages: number[]) => {
    const submitted = net.writer.submitPart(mtrOf(pages).changes, {
      monotonicMs: net.nowMs,
      wallMicros: net.wallMicros,
    });
    net.step({ kind: 'hurry' });
    return submitted;
  };
  const requests = () =>
    net.sent.filter(({ node }) => node === (NODES[0] as NodeId)).map(({ request }) => request);
  return { net, send, requests };
}

describe('a span', () => {
  it('takes no record before it is committed with its PGs, and no other MTR until its end', () => {
    const { net, send } = declared(2, 20);
    expect(net.proposals[0]?.manifest).toMatchObject({
      span: { afterLsn: BEFORE, lastLsn: BEFORE + 2, afterMicros: 5_000 },
      pgs: { length: 3 },
    });
    expect([net.writer.roomInSpan, net.writer.isWritable]).toEqual([0, false]);
    expect(() => net.submit(1)).toThrow(/large commit/);
    net.commitManifest();
    expect(send(1)).toBeNull();
    expect(() => net.submit(1)).toThrow(/large commit/);
    expect(net.writer.headLsn).toBe(BEFORE);
    expect(send(20)).toMatchObject({ firstLsn: HEAD_FIRST, cpl: BEFORE + 2 });
    expect(net.submit(1)).toBe(BEFORE + 3);
  });

  it('may exceed the LAL and the stall timeout, because storage nodes settle it before VDL moves', () => {
    const { net, send, requests } = declared(40);
    net.commitManifest();
    for (let sent = 0; sent < 40; sent += 2) {
      expect([net.writer.vdl, net.writer.roomInSpan]).toEqual([BEFORE, 5]);
      net.wallMicros = 9_000 + sent;
      send(1, 2);
      expect(requests().at(-1)?.vdl).toBe(BEFORE + sent);
      net.deliverAll();
      net.tick(1_000);
    }
    expect(net.effects.filter(({ kind }) => kind === 'durable')).toMatchObject([{ vdl: BEFORE + 40 }]);
    const commits = requests()
      .flatMap(recordsOf)
      .filter(({ isCpl }) => isCpl);
    expect(commits).toMatchObject([{ lsn: BEFORE + 40, commitTimeMicros: 9_038 }]);
  });

  it.each([
    { backlogBytes: 2_000, isUp: true, isPaced: false },
    { backlogBytes: 2_001, isUp: true, isPaced: true },
    { backlogBytes: 2_001, isUp: false, isPaced: false },
    { backlogBytes: 4_001, isUp: true, isPaced: false },
  ])(
    'slows down for one node that lags, unless it is stuck or gone: %j',
    ({ backlogBytes, isUp, isPaced }) => {
      const { net, send } = declared(40, 3, 10, { maxBacklogBytes: 1_000, pacedBytesPerSecond: 1 });
      const [slow, other] = NODES as unknown as [NodeId, NodeId];
      net.commitManifest();
      send(1);
      net.deliverAll();
      net.heartbeat(slow, { backlogBytes });
      if (!isUp) net.down(slow);
      net.heartbeat(other);
      send(2);
      expect(net.writer.roomInSpan === 0).toBe(isPaced);
    },
  );

  describe('with a node that acknowledges late', () => {
    const [slow, ...others] = NODES as unknown as [NodeId, ...NodeId[]];
    const drops = (net: WriterNet) =>
      net.effects.filter((effect) => effect.kind === 'log' && effect.message.includes('too far behind'));
    const outrun = () => {
      const limits = { maxUnackedBytesPerNode: 1_000, pacedBytesPerSecond: 100 };
      const { net, send } = declared(10_000, 3, 1_000, limits);
      net.commitManifest();
      const sendWhileRoom = (most = 100): number => {
        let sent = 0;
        for (; sent < most && net.writer.roomInSpan > 0; sent += 1) {
          send(1);
          net.deliverAll(others);
        }
        return sent;
      };
      return { net, sendWhileRoom };
    };

    it('goes at the pace of that node, which stays in the live set', () => {
      const { net, sendWhileRoom } = outrun();
      for (let round = 0; round < 20; round += 1) {
        expect(sendWhileRoom()).toBeGreaterThan(1);
        expect(net.writer.roomInSpan).toBe(0);
        net.deliverAll([slow]);
      }
      expect(drops(net)).toEqual([]);
    });

    it('leaves it behind if it is stuck, and waits again only once it has caught up', () => {
      const { net, sendWhileRoom } = outrun();
      for (let second = 0; second < 50 && drops(net).length === 0; second += 1) {
        sendWhileRoom();
        net.tick(1_000);
      }
      expect(drops(net)).toHaveLength(1);
      net.heartbeat(slow);
      expect(sendWhileRoom()).toBe(100);

      const caughtUp = net.sent.filter(({ node }) => node === others[0]).map(({ request }) => request);
      net
        .node(slow)
        .segment(0 as PgIndex)
        .take(caughtUp.flatMap(recordsOf));
      net.heartbeat(slow);
      sendWhileRoom(1);
      net.deliverAll();
      expect(sendWhileRoom()).toBeLessThan(100);
    });

    it('does not wait for it once it is gone', () => {
      const { net, sendWhileRoom } = outrun();
      sendWhileRoom();
      net.down(slow);
      expect(sendWhileRoom()).toBe(100);
    });
  });

  it.each([
    { code: 'QUARANTINED', refusing: 2, isWilling: true },
    { code: 'QUARANTINED', refusing: 3, isWilling: false },
    { code: 'OVERLOADED', refusing: 6, isWilling: true },
  ] as const)('has a willing quorum while four nodes are at worst overloaded: %j', (given) => {
    const { net, send } = declared(40);
    net.commitManifest();
    for (const node of NODES.slice(0, given.refusing))
      net.node(node).refusal = { code: given.code, message: 'no', promised: null };
    send(1);
    net.deliverAll();
    expect(net.writer.obstacle?.why).toContain(given.code);
    expect(net.writer.hasWillingQuorum).toBe(given.isWilling);
  });

  it('stays within the LAL of what is settled', () => {
    const { net, send } = declared(40);
    net.commitManifest();
    let sent = 0;
    for (; net.writer.roomInSpan > 0; sent += 5) send(1, 1, 1, 1, 1);
    expect(sent).toBe(10);
  });
});
