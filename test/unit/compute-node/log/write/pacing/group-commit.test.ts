import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../../../src/log/lsn.ts';
import { HEAD_FIRST, NODES, recordsOf, WriterNet } from '../../../../../support/writer-net.ts';

const [a, b, c, d] = NODES as [NodeId, NodeId, NodeId, NodeId];
const QUORUM = [a, b, c, d];

/** One commit, on a quorum `ms` later. */
function commitIn(net: WriterNet, ms: number): void {
  net.commit(1);
  net.nowMs += ms;
  net.deliverAll(QUORUM);
}

/** Boxcars have been in each other's way: most took 8 ms longer than the quickest. */
function crowdedNet(pgCount = 1): WriterNet {
  const net = new WriterNet({ pgCount, limits: { maxBoxcarsInFlight: 1 } });
  net.upAll();
  commitIn(net, 1);
  for (let i = 0; i < 50; i += 1) commitIn(net, 9);
  net.sent.length = 0;
  return net;
}

const lsnsSentTo = (net: WriterNet, node: NodeId) =>
  net.sent
    .filter((sent) => sent.node === node)
    .map(({ request }) => recordsOf(request).map(({ lsn }) => lsn - HEAD_FIRST - 51));

/** Two commits that met: one on the way, one pending; then the first is answered. */
function twoClients(net: WriterNet): void {
  net.commit(1);
  net.commit(2);
  net.nowMs += 9;
  net.deliverAll(QUORUM);
}

describe('gathering', () => {
  it('brings two clients that took turns into one boxcar', () => {
    const net = crowdedNet();
    twoClients(net);
    expect(lsnsSentTo(net, a)).toEqual([[0]]);
    net.nowMs += 2;
    net.commit(3);
    expect(lsnsSentTo(net, a)).toEqual([[0], [1, 2]]);
  });

  it('asks to be woken, and goes without those who do not come', () => {
    const net = crowdedNet();
    net.effects.length = 0;
    twoClients(net);
    const later = net.effects.find((effect) => effect.kind === 'flush-later');
    expect(later?.afterMs).toBeGreaterThan(7);
    expect(later?.afterMs).toBeLessThanOrEqual(8);
    net.nowMs += later?.afterMs ?? 0;
    net.step({ kind: 'flush' });
    expect(lsnsSentTo(net, a)).toEqual([[0], [1]]);
  });

  it('never holds a client that is alone', () => {
    const net = crowdedNet();
    for (let i = 0; i < 3; i += 1) {
      net.commit(1);
      expect(lsnsSentTo(net, a).length).toBe(i + 1);
      net.nowMs += 9;
      net.deliverAll(QUORUM);
    }
  });

  it('never holds a client that is alone, whatever protection groups it writes to', () => {
    const net = crowdedNet(2);
    for (const pages of [[1], [9], [1, 9], [9, 1], [1], [1, 9]]) {
      net.sent.length = 0;
      net.commit(...pages);
      expect(net.sent.filter(({ node }) => node === a).length).toBe(pages.length);
      net.nowMs += 9;
      net.deliverAll(QUORUM);
    }
  });

  it('has learned nothing from an outage', () => {
    const net = crowdedNet();
    net.commit(1);
    for (let i = 0; i < 5; i += 1) net.commit(2);
    net.nowMs += 60_000;
    net.deliverAll(QUORUM);
    net.nowMs += 10;
    net.step({ kind: 'flush' });
    expect(lsnsSentTo(net, a)).toEqual([[0], [1, 2, 3, 4, 5]]);
  });

  it('does not wait where boxcars are not in each other’s way', () => {
    const net = new WriterNet({ limits: { maxBoxcarsInFlight: 1 } });
    net.upAll();
    for (let i = 0; i < 51; i += 1) commitIn(net, 10);
    net.sent.length = 0;
    twoClients(net);
    expect(lsnsSentTo(net, a)).toEqual([[0], [1]]);
  });
});

describe('writers that take turns', () => {
  const TURN_MS = 5;

  /** Known to take turns of TURN_MS; boxcars lose 8 ms by each other. */
  function turnTakers(inLine: number, net = crowdedNet()): WriterNet {
    net.inLine = 20;
    for (let i = 0; i < 30; i += 1) {
      net.commit(1);
      pass(net, TURN_MS);
    }
    net.step({ kind: 'hurry' });
    net.deliverAll(QUORUM);
    net.inLine = inLine;
    net.sent.length = 0;
    return net;
  }

  function pass(net: WriterNet, ms: number): void {
    net.nowMs += ms;
    net.step({ kind: 'flush' });
  }

  const sizesSentTo = (net: WriterNet, node: NodeId) => lsnsSentTo(net, node).map(({ length }) => length);

  it('share a boxcar, until waiting costs more than it spares', () => {
    const net = turnTakers(3);
    for (let i = 1; i <= 5; i += 1) {
      net.commit(i);
      expect(sizesSentTo(net, a)).toEqual(i < 5 ? [] : [5]);
      if (i < 5) pass(net, TURN_MS);
    }
  });

  it('do not wait for one who takes his time', () => {
    const net = turnTakers(20);
    net.effects.length = 0;
    net.commit(1);
    const later = net.effects.find((effect) => effect.kind === 'flush-later');
    expect(later?.afterMs).toBeGreaterThan(TURN_MS);
    expect(later?.afterMs).toBeLessThan(3 * TURN_MS);
    pass(net, later?.afterMs ?? 0);
    expect(sizesSentTo(net, a)).toEqual([1]);
  });

  it('are not held by commits that one of them needs, nor by those that come before these may leave', () => {
    const net = turnTakers(20);
    net.commit(1);
    expect(sizesSentTo(net, a)).toEqual([]);
    net.step({ kind: 'hurry' });
    expect(sizesSentTo(net, a)).toEqual([1]);
    // One boxcar at a time is on its way.
    net.commit(2);
    net.step({ kind: 'hurry' });
    net.deliverAll(QUORUM);
    expect(sizesSentTo(net, a)).toEqual([1, 1]);
    net.deliverAll(QUORUM);
    net.commit(3);
    expect(sizesSentTo(net, a)).toEqual([1, 1]);
  });

  it('leave at once where nobody stands in line, turns are long, or boxcars cost nothing', () => {
    const alone = turnTakers(0);
    // Nobody is waited for who was answered and has not come back.
    pass(alone, 10);
    alone.commit(1);
    expect(sizesSentTo(alone, a)).toEqual([1]);

    const slow = crowdedNet();
    slow.inLine = 20;
    for (let i = 0; i < 3; i += 1) {
      slow.commit(1);
      expect(sizesSentTo(slow, a).length).toBe(i + 1);
      slow.nowMs += 9;
      slow.deliverAll(QUORUM);
      slow.nowMs += 1_000;
    }

    const idle = new WriterNet({ limits: { maxBoxcarsInFlight: 1 } });
    idle.upAll();
    idle.inLine = 20;
    for (let i = 0; i < 50; i += 1) {
      idle.commit(1);
      expect(sizesSentTo(idle, a).length).toBe(i + 1);
      idle.nowMs += TURN_MS;
      idle.deliverAll(QUORUM);
    }
  });
});
