/** Which of several separated compute nodes stay in service. */
import { expect, it } from 'vitest';
import { preferredPeer, type Standing } from '../../../../../compute-node/volumes/partitions/readiness.ts';

function node(computeId: string, unreached: string, isPrimary = true): Standing {
  return { computeId, unreachedPeers: [...unreached], isPrimary, isReady: true, hasWriteQuorum: true };
}

/** All nodes decide at once. */
function round(nodes: readonly Standing[]): Standing[] {
  return nodes.map((self) => ({
    ...self,
    isReady:
      preferredPeer(
        self,
        nodes.filter((other) => other !== self),
      ) === undefined,
  }));
}

const readyOf = (nodes: readonly Standing[]): string =>
  nodes.flatMap(({ computeId, isReady }) => (isReady ? computeId : [])).join('');

it.each([
  ['the primary', [node('a', 'b', false), node('b', 'a')], 'b'],
  ['both, if the unreachable one has no volume', [node('a', 'b'), node('b', '', false)], 'ab'],
  ['the one that reaches the other', [node('a', 'b'), node('b', '')], 'b'],
  ['the majority', [node('a', 'bc'), node('b', 'a', false), node('c', 'a', false)], 'bc'],
  ['the one with a write quorum', [{ ...node('a', 'b'), hasWriteQuorum: false }, node('b', 'a', false)], 'b'],
])('keeps %s', (_what, nodes, ready) => {
  expect(readyOf(round(round(nodes)))).toBe(ready);
});

it('does not withdraw in favour of a node that is stopping', () => {
  expect(preferredPeer(node('b', 'a', false), [{ ...node('a', 'b'), isReady: false }])).toBeUndefined();
});

it('always keeps one of three nodes, and settles on nodes that reach each other’s volumes', () => {
  const ids = ['a', 'b', 'c'];
  for (let bits = 0; bits < 2 ** 12; bits += 1) {
    const first = round(
      ids.map((id, i) => {
        const has = (bit: number): boolean => ((bits >> (4 * i + bit)) & 1) === 1;
        const unreached = ids.filter((other) => other !== id).filter((_, bit) => has(bit));
        return { ...node(id, unreached.join(''), has(2)), hasWriteQuorum: has(3) };
      }),
    );
    const last = round(round(first));
    const ready = last.filter(({ isReady }) => isReady);
    const isMissed = ({ computeId, isPrimary }: Standing): boolean =>
      isPrimary && ready.some(({ unreachedPeers }) => unreachedPeers.includes(computeId));
    const isServed = readyOf(first) !== '' && ready.length > 0 && !ready.some(isMissed);
    if (!isServed || readyOf(round(last)) !== readyOf(last)) expect.fail(JSON.stringify(last));
  }
});
