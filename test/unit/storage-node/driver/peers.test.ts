/** Which processes talk to each other. The operator's simulator runs the same rules with whole nodes. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { AddressNet, type NetProcess, nodeAt } from '../../../support/storage/address-net.ts';

const IDS = ['a', 'b', 'c', 'd'];
const LIVE = IDS.map((id) => `live/${id}`);
const COPY = IDS.map((id) => `copy/${id}`);
const wait = () => vi.advanceTimersByTimeAsync(3_000);
let net: AddressNet;
let [a, b, c, d] = [] as unknown as [NetProcess, NetProcess, NetProcess, NetProcess];
const startCopy = (id: string, list = COPY) => net.start(`${id}-copy`, `copy/${id}`, list, LIVE);

beforeEach(async () => {
  vi.useFakeTimers();
  net = new AddressNet();
  [a, b, c, d] = IDS.map((id) => net.start(id, `live/${id}`, LIVE, LIVE)) as [
    NetProcess,
    NetProcess,
    NetProcess,
    NetProcess,
  ];
  await wait();
});
afterEach(() => {
  net.close();
  vi.useRealTimers();
});

describe('a copy of a storage node', () => {
  it('does not fall back on the original of a peer that starts later, and each side says so once', async () => {
    const copy = startCopy('a');
    await wait();
    expect(await copy.report('b')).toBeNull();
    expect(b.log).toEqual([expect.stringContaining('gives its address as copy/a is ignored')]);
    expect(copy.log.filter((line) => line.includes('live/b'))).toEqual([
      expect.stringContaining('is a copy'),
    ]);
    startCopy('b');
    await wait();
    expect([await copy.report('b'), await a.report('b')]).toEqual(['b-copy', 'b']);
  });

  it('is not followed while its original is down, if only a record led it to the peers', async () => {
    net.stop(a);
    const copy = startCopy('a', ['copy/a']);
    await wait();
    expect([await copy.report('b'), await b.report('a')]).toEqual([null, null]);
  });

  it('is not heard if it has the whole configuration of its original, even while that is down', async () => {
    const clone = net.start('clone', 'live/a', LIVE, LIVE);
    await wait();
    expect(await clone.report('b')).toBeNull();
    net.stop(a);
    const later = net.start('later', 'live/a', LIVE, LIVE);
    net.routes.delete('live/a');
    await wait();
    expect(await later.report('b')).toBeNull();
  });

  it('that has run beside its original does not take its place during a restart', async () => {
    const copy = startCopy('a', ['copy/a', ...LIVE.slice(1)]);
    copy.core.incarnation = '0.a-copy';
    await wait();
    expect([copy.peers.isReplaced, b.peers.runsTwice(a.self.nodeId)]).toEqual([true, true]);
    net.stop(a);
    await wait();
    expect(await copy.report('b')).toBeNull();
    b.peers.learn('ours', [nodeAt('copy/a')]);
    await wait();
    expect(await copy.report('b'), 'the operator has recorded its address').toBe('b');
  });

  it('finds its siblings although its list is short', async () => {
    const copies = [
      startCopy('a', ['copy/a', 'copy/b']),
      startCopy('b', ['copy/b']),
      startCopy('c', ['copy/c', 'copy/b']),
    ];
    await wait();
    await wait();
    expect([await copies[1]!.report('c'), await copies[0]!.report('d')]).toEqual(['c-copy', null]);
  });
});

describe('a storage node that has moved', () => {
  it('is followed by the peers that it lists, and through them by the others', async () => {
    net.stop(a);
    const moved = net.start('moved', 'new/a', ['new/a', 'live/b'], LIVE);
    await wait();
    expect(await Promise.all([moved.report('b'), moved.report('d'), d.report('a')])).toEqual([
      'b',
      'd',
      'moved',
    ]);
  });

  it('says so in its own log if its peers cannot call it back', async () => {
    net.stop(a);
    const hidden = net.start('hidden', 'new/a', ['new/a', 'live/b'], []);
    net.routes.delete('new/a');
    await wait();
    expect(hidden.log).toEqual([]);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(hidden.log).toEqual([expect.stringContaining('cannot reach this process at live/a')]);
  });

  it('is not followed into another cluster', async () => {
    net.stop(a);
    net.start('foreign', 'new/a', ['new/a', 'live/b'], [], 'theirs');
    await wait();
    expect(await b.report('a')).toBeNull();
  });

  it('replaces a machine that still runs if its disk is empty', async () => {
    const empty = net.start('empty', 'new/a', ['new/a', ...LIVE.slice(1)], [], '');
    await wait();
    expect([await empty.report('b'), await b.report('a')]).toEqual(['b', 'empty']);
  });

  it('takes over a name whose old machine is still connected, which is then heard only under its last incarnation', async () => {
    await a.report('b');
    net.routes.delete('live/a');
    const next = net.start('next', 'live/a', LIVE, LIVE);
    await wait();
    expect([await next.report('b'), await b.report('a'), await a.report('b')]).toEqual(['b', 'next', 'b']);
    a.core.incarnation = '2001.a';
    expect(await a.report('b')).toBeNull();
  });
});

describe('a compute node', () => {
  it('finds the other nodes through one, also after all have restarted', async () => {
    const compute = net.compute(['live/a'], LIVE.slice(0, 3));
    await wait();
    expect(await compute.uses('c')).toBe('c');
    for (const process of [a, b, c, d]) net.stop(process);
    for (const id of IDS) net.start(`${id}2`, `live/${id}`, LIVE, LIVE);
    compute.learn(LIVE);
    await wait();
    expect(await compute.uses('d')).toBe('d2');
  });

  it("of a copy does not use the original when the copy's storage nodes stop", async () => {
    const copies = IDS.map((id) => startCopy(id));
    const compute = net.compute(COPY, LIVE);
    await wait();
    expect(await compute.uses('a')).toBe('a-copy');
    for (const copy of copies) net.stop(copy);
    await wait();
    expect(await Promise.all(IDS.map(compute.uses))).toEqual([null, null, null, null]);
    expect(a.log.filter((line) => line.includes('compute node c1'))).toHaveLength(1);
  });

  it('of a copy does not use a recorded node that reaches no voucher', async () => {
    startCopy('a');
    for (const process of [a, c, d]) net.stop(process);
    const compute = net.compute(['copy/a'], LIVE);
    await wait();
    expect([await compute.uses('a'), await compute.uses('b')]).toEqual(['a-copy', null]);
  });

  it('uses an empty node that reaches none of its nodes only if the operator has named it', async () => {
    net.start('empty', 'live/e', ['gone/a', 'live/e'], [], '');
    const compute = net.compute(LIVE.slice(0, 1), ['live/e']);
    await wait();
    expect(await compute.uses('e')).toBeNull();
    compute.nodes.declare(nodeAt('live/e'));
    await wait();
    expect(await compute.uses('e')).toBe('empty');
  });

  it('names the remedy for a node that runs on while all its peers move', async () => {
    const moved = ['new/a', 'new/b', 'new/c'];
    for (const process of [a, b, c]) net.stop(process);
    for (const address of moved) net.start(address, address, moved, LIVE);
    const compute = net.compute(moved, LIVE);
    await vi.advanceTimersByTimeAsync(30_000);
    expect(await compute.uses('d')).toBeNull();
    expect(compute.log).toEqual([expect.stringContaining('restart it')]);
    net.stop(d);
    const restarted = net.start('restarted', 'live/d', [], [...moved, 'live/d']);
    await wait();
    expect([await compute.uses('d'), await restarted.report('a')]).toEqual(['restarted', 'new/a']);
  });

  it('leaves out a node of the original that is still in its list', async () => {
    for (const id of ['a', 'b', 'c']) startCopy(id);
    const compute = net.compute([...COPY.slice(0, 3), 'live/d'], LIVE);
    await wait();
    expect(await Promise.all(IDS.map(compute.uses))).toEqual(['a-copy', 'b-copy', 'c-copy', null]);
  });
});
