import { describe, expect, it } from 'vitest';
import type { ClusterFacts, Goal, NodeFacts } from '../../../../compute-node/operations/move-facts.ts';
import { planMoves } from '../../../../compute-node/operations/move-plan.ts';
import type { NodeId, PgIndex, VolumeId } from '../../../../src/log/lsn.ts';
import { SeededRandom } from '../../../support/seeded-random.ts';

type Volume = ClusterFacts['volumes'][number];
type States = Record<string, Partial<NodeFacts>>;

/** A node's first letter is its zone. */
const SIX = 'a1 a2 b1 b2 c1 c2';
const HEAL: Goal = { kind: 'heal', mayBalance: true };
const LOST = { isUp: false, isLost: true };
const DOWN = { isUp: false };

const ids = (text: string): NodeId[] => text.split(' ') as NodeId[];
const used = (bytes: number, totalBytes = 1_000) => ({
  disk: { totalBytes, freeBytes: totalBytes - bytes, neededBytes: totalBytes / 10 },
});
const empty = (node: string, taker?: string): Goal => ({
  kind: 'empty',
  node: node as NodeId,
  taker: taker as NodeId | undefined,
});

/** The registers are on nodes that no test touches, unless it says otherwise. */
function volume(
  label: string,
  { members = SIX, proposed = '', bytes = 100, parent = '', registers = 'x1 x2 y1 y2 z1 z2' } = {},
): Volume {
  const group = { pg: 0 as PgIndex, members: ids(members), proposed: proposed ? ids(proposed) : null, bytes };
  return {
    label,
    volume: label as VolumeId,
    parent: (parent || null) as VolumeId | null,
    groups: [group],
    registers: ids(registers),
  };
}

function factsOf(states: States, volumes: readonly Volume[], metadata?: string): ClusterFacts {
  const names = new Set([...ids(`${SIX} x1 x2 y1 y2 z1 z2`), ...Object.keys(states)]);
  const usual = { isUp: true, isLost: false, isDraining: false, hasReturned: false, segments: 0, disk: null };
  const nodes = [...names].map((id) => ({ nodeId: id as NodeId, az: id.charAt(0), ...usual, ...states[id] }));
  return { nodes, volumes, metadata: metadata === undefined ? [] : ids(metadata) };
}

/** Returns one text for the seat, for each wave and for each obstacle. */
function summary(facts: ClusterFacts, goal: Goal = HEAL): string[] {
  const { metadata, waves, obstacles } = planMoves(facts, goal);
  const texts = waves.map((wave) =>
    wave.flatMap(({ label, segments, registers }) => [
      ...segments.map(({ action, from, to }) => `${action} ${label} ${from}>${to}`),
      ...(registers === null ? [] : [`registers ${label} ${registers.from}>${registers.to}`]),
    ]),
  );
  return [
    ...(metadata === null ? [] : [`seat ${metadata.from}>${metadata.to}`]),
    ...texts.map((wave) => wave.join(', ')),
    ...obstacles.map(({ node, cause }) => `${cause} ${node}`),
  ];
}

describe('a repair', () => {
  const changing = volume('v', { proposed: 'a3 a2 b1 b2 c1 c2' });

  it.each<[string, States, Volume[], string[]]>([
    ['leaves a node alone that is only down', { a1: DOWN, a3: {} }, [volume('v')], []],
    [
      'moves segments and registers',
      { a1: LOST, a3: {} },
      [volume('v', { registers: SIX })],
      ['begin v a1>a3, registers v a1>a3'],
    ],
    ['stays within the zone', { a1: LOST, b3: {} }, [volume('v')], ['no-spare a1']],
    [
      'uses no spare that is out of service',
      { a1: LOST, a3: DOWN, a4: { isDraining: true }, a5: { isLost: true } },
      [volume('v')],
      ['no-spare a1'],
    ],
    [
      'prefers a spare that has not flapped',
      { a1: LOST, a3: { hasReturned: true }, a4: { segments: 9 } },
      [volume('v')],
      ['begin v a1>a4'],
    ],
    [
      'spreads over the spares',
      { a1: LOST, a3: {}, a4: {} },
      [volume('v'), volume('w')],
      ['begin v a1>a3, begin w a1>a4'],
    ],
    ['fills no disk', { a1: LOST, a3: used(800) }, [volume('v')], ['no-space a1']],
    [
      'counts the room that its other moves take',
      { a1: LOST, a3: used(700) },
      [volume('v'), volume('w')],
      ['begin v a1>a3', 'no-space a1'],
    ],
    [
      'counts the room that a change in progress takes',
      { a1: LOST, a3: used(700) },
      [changing, volume('w')],
      ['finish v a1>a3', 'no-space a1'],
    ],
    [
      "counts the room of a clone's bases",
      { a1: LOST, a3: used(700) },
      [volume('v', { members: 'x1 x2 b1 b2 c1 c2' }), volume('w', { parent: 'v' })],
      ['no-space a1'],
    ],
    [
      'takes the groups with the fewest copies first',
      { a1: LOST, a3: {}, b3: DOWN },
      [volume('v'), volume('w', { members: 'a1 a2 b1 b3 c1 c2' })],
      ['begin w a1>a3', 'begin v a1>a3'],
    ],
    [
      'begins with the largest volume',
      { a1: LOST, a3: {} },
      [volume('v'), volume('w', { bytes: 200 })],
      ['begin w a1>a3, begin v a1>a3'],
    ],
    [
      'takes clones before their parents',
      { a1: LOST, a3: {} },
      [volume('v'), volume('w', { parent: 'v' }), volume('u', { parent: 'w' })],
      ['begin u a1>a3', 'begin w a1>a3', 'begin v a1>a3'],
    ],
    [
      'takes a clone before its parent although that has fewer copies',
      { a1: LOST, a3: {}, b3: DOWN },
      [volume('v', { members: 'a1 a2 b1 b3 c1 c2' }), volume('w', { parent: 'v' })],
      ['begin w a1>a3', 'begin v a1>a3'],
    ],
    [
      'reports a group without a quorum',
      { a1: LOST, a3: {}, b1: DOWN, c1: DOWN },
      [volume('v')],
      ['no-quorum a1'],
    ],
    ['waits for a newcomer that is down', { a1: LOST, a3: DOWN, a4: {} }, [changing], []],
    [
      'is reverted if its newcomer has a full disk',
      { a1: LOST, a3: used(950) },
      [changing],
      ['revert v a1>a3'],
    ],
    ['is reverted if its newcomer is lost', { a1: LOST, a3: LOST, a4: {} }, [changing], ['revert v a1>a3']],
    [
      'is reverted if the node returns',
      { a1: { hasReturned: true }, a3: {} },
      [changing],
      ['revert v a1>a3'],
    ],
    [
      'goes on if the returned node is being drained',
      { a1: { hasReturned: true, isDraining: true }, a3: {} },
      [changing],
      ['finish v a1>a3'],
    ],
  ])('%s', (_, states, volumes, expected) => {
    expect(summary(factsOf(states, volumes))).toEqual(expected);
  });
});

describe('a seat of the metadata', () => {
  it.each<[string, States, Goal, string[]]>([
    ['leaves a lost node', { a1: LOST, a3: {}, b1: DOWN }, HEAL, ['seat a1>a3']],
    ['moves one at a time', { a1: LOST, b1: LOST, a3: {}, b3: {} }, HEAL, ['seat a1>a3']],
    [
      'does not wait for a zone without a spare',
      { a1: LOST, b1: LOST, b3: {} },
      HEAL,
      ['seat b1>b3', 'no-spare a1'],
    ],
    ['stays unless four others are up', { a3: {}, b1: DOWN, c1: DOWN }, empty('a1'), ['no-quorum a1']],
    ['does not go to a named node that is down', { a3: DOWN }, empty('a1', 'a3'), ['no-spare a1']],
  ])('%s', (_, states, goal, expected) => {
    expect(summary(factsOf(states, [], SIX), goal)).toEqual(expected);
  });
});

describe("an operator's command", () => {
  const changing = volume('v', { proposed: 'a3 a2 b1 b2 c1 c2' });
  const revert = (node: string): Goal => ({ kind: 'revert', node: node as NodeId });

  it.each<[string, States, Volume, Goal, string[]]>([
    [
      'drains to the least loaded node',
      { a3: { segments: 2 }, a4: {} },
      volume('v'),
      empty('a1'),
      ['begin v a1>a4'],
    ],
    [
      'uses the named node',
      { a3: { segments: 2 }, a4: {} },
      volume('v'),
      empty('a1', 'a3'),
      ['begin v a1>a3'],
    ],
    [
      'uses a third node if the named one has a copy',
      { a3: {} },
      volume('v'),
      empty('a1', 'a2'),
      ['begin v a1>a3'],
    ],
    [
      'uses a third node if the named one is lost',
      { a3: LOST, a4: {} },
      volume('v'),
      empty('a1', 'a3'),
      ['begin v a1>a4'],
    ],
    [
      'first finishes a change of the same group',
      { a3: {}, b3: {} },
      changing,
      empty('b1'),
      ['finish v a1>a3'],
    ],
    [
      'gives up the copy on a newcomer that it drains',
      { a3: { isDraining: true } },
      changing,
      empty('a3'),
      ['revert v a1>a3'],
    ],
    [
      'gives up a newcomer that is down for another node',
      { a3: DOWN, a4: {} },
      changing,
      empty('a1'),
      ['revert v a1>a3'],
    ],
    [
      'gives up a newcomer that is down and in its way',
      { a3: DOWN, b3: {} },
      changing,
      empty('b1'),
      ['revert v a1>a3'],
    ],
    [
      'waits for a newcomer that is down if no other can take the copy',
      { a3: DOWN },
      changing,
      empty('a1'),
      ['finish v a1>a3'],
    ],
    [
      'waits for a newcomer that is down if it has named it',
      { a3: DOWN, a4: {} },
      changing,
      empty('a1', 'a3'),
      ['finish v a1>a3'],
    ],
    [
      'uses a third node if the named one is draining',
      { a3: { isDraining: true }, a4: {} },
      volume('v'),
      empty('a1', 'a3'),
      ['begin v a1>a4'],
    ],
    ["reverts the node's change", { a3: {} }, changing, revert('a1'), ['revert v a1>a3']],
    ["reverts no other node's change", { a3: {} }, changing, revert('b1'), []],
  ])('%s', (_, states, one, goal, expected) => {
    expect(summary(factsOf(states, [one]), goal)).toEqual(expected);
  });
});

describe('balancing', () => {
  const four = ['s', 't', 'u', 'v'].map((label) => volume(label));
  const uneven = { a1: used(400), a3: used(0) };

  it.each<[string, States, Volume[], string[]]>([
    ['evens out two disks', uneven, four, ['begin s a1>a3, begin t a1>a3']],
    ['ignores a small gap', { a1: used(400), a3: used(210) }, four, []],
    ['gives only to a disk that is much emptier', { a1: used(400), a2: used(0), a3: used(250) }, four, []],
    ['ignores other zones', { a1: used(400), b3: used(0) }, four, []],
    ['does not turn the gap around', uneven, [volume('v', { bytes: 400 })], []],
    ['ignores a disk that something else fills', uneven, [volume('v', { bytes: 5 })], []],
    ['gives nothing to a returned node', { ...uneven, a3: { ...used(0), hasReturned: true } }, four, []],
    ['takes nothing from a returned node', { ...uneven, a1: { ...used(400), hasReturned: true } }, four, []],
    ['moves no group that lacks a copy', { ...uneven, b1: DOWN }, four, []],
    [
      'moves a volume together with its clones',
      uneven,
      [volume('v'), volume('w', { parent: 'v', bytes: 1 })],
      ['begin w a1>a3', 'begin v a1>a3'],
    ],
    [
      'waits for repairs',
      { ...uneven, c3: LOST },
      [...four, volume('w', { members: 'a1 a2 b1 b2 c1 c3' })],
      ['begin w c3>c2'],
    ],
  ])('%s', (_, states, volumes, expected) => {
    expect(summary(factsOf(states, volumes))).toEqual(expected);
  });

  it('comes to rest, and never moves a segment back', () => {
    let moves = 0;
    for (let seed = 1; seed <= 300; seed += 1) {
      const random = new SeededRandom(seed);
      const zone = ids('a1 a2 a3 a4 a5').slice(0, 3 + random.below(3));
      const sizes = zone.map(() => random.pick([1_000, 1_000, 1_500, 3_000]));
      const foreign = zone.map(() => random.pick([0, 0, 200]));
      const segments = Array.from({ length: 2 + random.below(14) }, () => {
        const first = random.pick(zone.slice(0, 2));
        const hosts = [first, random.pick(zone.slice(0, -1).filter((node) => node !== first))];
        return {
          hosts,
          left: hosts.map(() => new Set<NodeId>()),
          bytes: 1 + random.below(random.pick([20, 60, 120])),
        };
      });
      for (let round = 0; ; round += 1) {
        const bytesOn = (node: NodeId): number =>
          segments.reduce((sum, { hosts, bytes }) => sum + (hosts.includes(node) ? bytes : 0), 0);
        const states = zone.map((node, at) => [node, used(bytesOn(node) + foreign[at]!, sizes[at])]);
        const volumes = segments.map(({ hosts, bytes }, at) =>
          volume(String(at), { members: `${hosts.join(' ')} b1 b2 c1 c2`, bytes }),
        );
        const planned = planMoves(factsOf(Object.fromEntries(states), volumes), HEAL).waves.flat();
        if (planned.length === 0) break;
        expect(round, `seed ${seed}`).toBeLessThan(8);
        for (const {
          label,
          segments: [move],
        } of planned) {
          const { hosts, left } = segments[Number(label)]!;
          const at = hosts.indexOf(move!.from);
          expect([...left[at]!, ...hosts], `seed ${seed}`).not.toContain(move!.to);
          hosts[at] = move!.to;
          left[at]!.add(move!.from);
          moves += 1;
        }
      }
    }
    expect(moves).toBeGreaterThan(300);
  });
});
