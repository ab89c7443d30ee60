import { describe, expect, it } from 'vitest';
import type { NodeId } from '../../../../../../src/log/lsn.ts';
import { HEAD_FIRST, NODES, recordsOf, WriterNet } from '../../../../../support/log/writer-net.ts';

const [a, b, c, d] = NODES as [NodeId, NodeId, NodeId, NodeId];
const QUORUM = [a, b, c, d];

/** Makes one commit, which reaches a quorum `ms` later. */
function commitIn(net: WriterNet, ms: number): void {
  net.commit(1);
  net.nowMs += ms;
  net.deliverAll(QUORUM);
}

/** Returns a network in which boxcars have been contending: most took 8 ms longer than the fastest. */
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

/** Makes two overlapping commits, one in flight and one pending, and then acknowledges the first. */
function twoClients(net: WriterNet): void {
  net.commit(1);
  net.commit(2);
  net.nowMs += 9;
  net.deliverAll(QUORUM);
}

describe('group commit', () => {
  it('puts two alternating clients into one boxcar', () => {
    const net = crowdedNet();
    twoClients(net);
    expect(lsnsSentTo(net, a)).toEqual([[0]]);
    net.nowMs += 2;
    net.commit(3);
    expect(lsnsSentTo(net, a)).toEqual([[0], [1, 2]]);
  });

  it('sets a timer, and sends without clients that do not arrive', () => {
    const net = crowdedNet();
    net.effects.length = 0;
    twoClients(net);
    const later = net.effects.find((effect) => effect.kind === 'flush-later');
    expect(later?.afterMs).toBeGreaterThan(2 * 8);
    expect(later?.afterMs).toBeLessThanOrEqual(3 * 8);
    net.nowMs += later?.afterMs ?? 0;
    net.step({ kind: 'flush' });
    expect(lsnsSentTo(net, a)).toEqual([[0], [1]]);
  });

  it('never delays a single client', () => {
    const net = crowdedNet();
    for (let i = 0; i < 3; i += 1) {
      net.commit(1);
      expect(lsnsSentTo(net, a).length).toBe(i + 1);
      net.nowMs += 9;
      net.deliverAll(QUORUM);
    }
  });

  it('never delays a single client, whatever protection groups it writes to', () => {
    const net = crowdedNet(2);
    for (const pages of [[1], [9], [1, 9], [9, 1], [1], [1, 9]]) {
      net.sent.length = 0;
      net.commit(...pages);
      expect(net.sent.filter(({ node }) => node === a).length).toBe(pages.length);
      net.nowMs += 9;
      net.deliverAll(QUORUM);
    }
  });

  it('ignores latencies from an outage', () => {
    const net = crowdedNet();
    net.commit(1);
    for (let i = 0; i < 5; i += 1) net.commit(2);
    net.nowMs += 60_000;
    net.deliverAll(QUORUM);
    net.nowMs += 10;
    net.step({ kind: 'flush' });
    expect(lsnsSentTo(net, a)).toEqual([[0], [1, 2, 3, 4, 5]]);
  });

  it('does not wait when boxcars do not contend', () => {
    const net = new WriterNet({ limits: { maxBoxcarsInFlight: 1 } });
    net.upAll();
    for (let i = 0; i < 51; i += 1) commitIn(net, 10);
    net.sent.length = 0;
    twoClients(net);
    expect(lsnsSentTo(net, a)).toEqual([[0], [1]]);
  });
});

describe('writers that queue for the lock', () => {
  const TURN_MS = 5;

  /** Sets up writers that are known to hold the lock for TURN_MS each. Contention costs a boxcar 8 ms. */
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

  it('share a boxcar, until waiting costs more than it saves', () => {
    const net = turnTakers(3);
    for (let i = 1; i <= 6; i += 1) {
      net.commit(i);
      expect(sizesSentTo(net, a)).toEqual(i < 6 ? [] : [6]);
      if (i < 6) pass(net, TURN_MS);
    }
  });

  it('do not wait for a slow writer', () => {
    const net = turnTakers(20);
    net.effects.length = 0;
    net.commit(1);
    const later = net.effects.find((effect) => effect.kind === 'flush-later');
    expect(later?.afterMs).toBeGreaterThan(TURN_MS);
    expect(later?.afterMs).toBeLessThan(3 * TURN_MS);
    pass(net, later?.afterMs ?? 0);
    expect(sizesSentTo(net, a)).toEqual([1]);
  });

  it('are not delayed by commits that one of them needs, nor by those that must be sent first', () => {
    const net = turnTakers(20);
    net.commit(1);
    expect(sizesSentTo(net, a)).toEqual([]);
    net.step({ kind: 'hurry' });
    expect(sizesSentTo(net, a)).toEqual([1]);
    // Only one boxcar is in flight at a time.
    net.commit(2);
    net.step({ kind: 'hurry' });
    net.deliverAll(QUORUM);
    expect(sizesSentTo(net, a)).toEqual([1, 1]);
    net.deliverAll(QUORUM);
    net.commit(3);
    expect(sizesSentTo(net, a)).toEqual([1, 1]);
  });

  it('are sent immediately if the queue is empty, lock times are long, or boxcars do not contend', () => {
    const alone = turnTakers(0);
    // The writer does not wait for a client that got its response and has not returned.
    pass(alone, 30);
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
