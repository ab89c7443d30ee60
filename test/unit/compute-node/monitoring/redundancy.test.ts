/** The report of the redundancy and its text, from a synthetic cluster. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { redundancySection } from '../../../../cli/reports/redundancy-report.ts';
import { PLAIN } from '../../../../cli/terminal/style.ts';
import type { CountedSurvey } from '../../../../compute-node/monitoring/redundancy/count-copies.ts';
import {
  type RedundancySources,
  RedundancyWatch,
} from '../../../../compute-node/monitoring/redundancy/redundancy-watch.ts';
import { TimeLeft } from '../../../../compute-node/monitoring/redundancy/time-left.ts';
import { queryStorageNodes, type StorageNodeStatus } from '../../../../compute-node/monitoring/status.ts';
import { nodeFactsOf } from '../../../../compute-node/operations/cluster-survey.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { GIB } from '../../../../src/base/limits.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StatusReply } from '../../../../src/messages/status.ts';
import { whyNotVoting } from '../../../../src/messages/voting.ts';
import type { CopyMove, RedundancyReport } from '../../../../src/quorum/redundancy.ts';
import type { ClusterValue } from '../../../../src/register/values.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { ManualTimers } from '../../../support/manual-timers.ts';

const SIX = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b'];
const REPAIRED = SIX.with(0, 'az1-c');
const SOUND = { refusal: null, incarnation: '1.x', segments: [], disk: null };

const volumeOn = (label: string, members = SIX, proposed: string[] | null = null) => ({
  ...{ label, volume: label, parent: null, registers: members },
  groups: [{ pg: 0, members, proposed, bytes: 1_000 }],
});

function clusterOf(spares: readonly string[] = []) {
  const [clock, timers] = [new ManualClock(), new ManualTimers()];
  const nodes = [...SIX, ...spares].map((nodeId) => ({ nodeId, az: nodeId.slice(0, 3), address: '' }));
  const world = {
    clock,
    timers,
    cluster: { nodes, draining: [] as string[], lost: [] as string[], vacated: [] as string[] },
    metadata: { members: SIX },
    down: [] as string[],
    statuses: {} as Record<string, object>,
    volumes: [volumeOn('main')],
    hydrating: new Map<string, object>(),
    untilLostMs: null as number | null,
    hasHealer: true,
    surveys: 0,
    duringSurvey: async (): Promise<void> => {},
    report: () => watch.report(responses()),
  };
  const responses = () =>
    new Map(
      nodes
        .filter(({ nodeId }) => !world.down.includes(nodeId))
        .map(({ nodeId }) => [
          nodeId as NodeId,
          { ...SOUND, ...world.statuses[nodeId] } as unknown as StatusReply,
        ]),
    );
  const watch: RedundancyWatch = new RedundancyWatch({
    ...{ directory: world, clock, timers },
    get healer() {
      return world.hasHealer
        ? { repairAfterMs: 600_000, watch: { msUntilLost: () => world.untilLostMs } }
        : null;
    },
    survey: async () => {
      world.surveys += 1;
      await world.duringSurvey();
      const facts = nodeFactsOf(world.cluster as unknown as ClusterValue, responses());
      return { ...world, nodes: facts, metadata: world.metadata.members } as unknown as CountedSurvey;
    },
  } as unknown as RedundancySources);
  return world;
}

const textOf = (report: RedundancyReport): string => redundancySection(report, 'http://db:8080', PLAIN);

it('surveys no healthy cluster, even with a node that is gone', async () => {
  const world = clusterOf(['az1-c']);
  expect((await world.report()).state).toBe('complete');
  Object.assign(world.cluster, { lost: ['az1-a'], vacated: ['az1-a'] });
  Object.assign(world, { down: ['az1-a'], metadata: { members: REPAIRED } });
  expect(textOf(await world.report())).toBe(
    'Redundancy\n  Everything has six copies.\n  Nothing is left on az1-a. To retire it, run `tidemark node remove az1-a`.\n',
  );
  expect(world.surveys).toBe(0);
  const asked: string[] = [];
  const nodes = await queryStorageNodes(world.cluster as unknown as ClusterValue, async (node) => {
    asked.push(node.nodeId);
    return node as StorageNodeStatus;
  });
  expect(asked).not.toContain('az1-a');
  expect(nodes[0]).toMatchObject({ nodeId: 'az1-a', reachable: false, lost: true, vacated: true });
});

it('finds everything complete while only an empty spare is down', async () => {
  const world = Object.assign(clusterOf(['az1-c']), { down: ['az1-c'] });
  expect(await world.report()).toMatchObject({ state: 'complete', failedNodes: [{ nodeId: 'az1-c' }] });
});

it('lists the worst groups, and names the missing spare before the repair starts', async () => {
  const world = Object.assign(clusterOf(['az2-c']), { down: ['az1-a'], untilLostMs: 90_000 });
  world.volumes = [...'abcdefg'].map((label) => volumeOn(label));
  world.hydrating.set('az3-a/g/0', {});
  expect(textOf(await world.report())).toBe(`Redundancy
  Fewer than six copies: 7 protection groups, the registers of 7 volumes and the metadata. With 4 copies, one more failure would stop writes.
  az1-a does not respond. Its repair starts in 1 min 30 s.
  At risk: 7 segments, the registers of 7 volumes and the metadata on az1-a cannot be replaced, because az1 has no spare node.
  Start a storage node on a new machine of the zone, and add it:
    tidemark storage-node --join http://db:8080 --node-id az1-c --az az1 --listen HOST:7100 --data DIR
    tidemark node add az1-c=az1@HOST:7100 --url http://db:8080
  group   copies  missing
  g PG 0       4  az1-a, az3-a
  a PG 0       5  az1-a
  b PG 0       5  az1-a
  c PG 0       5  az1-a
  d PG 0       5  az1-a
  and 2 more
`);
});

it.each([
  ['waiting', {}],
  ['unconfirmed', { untilLostMs: 0 }],
  ['off', { hasHealer: false }],
  ['zone-outage', { down: ['az1-a', 'az1-b'] }],
  ['no-quorum', { down: ['az1-a', 'az2-a', 'az3-a'] }],
  ['hung-disk', { down: [], statuses: { 'az1-a': { diskHungMs: 6_000 } } }],
])('says of a failed node that its repair is %s', async (repair, changes) => {
  const { state, failedNodes } = await Object.assign(clusterOf(), { down: ['az1-a'] }, changes).report();
  expect(failedNodes[0]).toMatchObject({ nodeId: 'az1-a', repair });
  expect(state).not.toBe('complete');
});

it('asks for no spare in the outage of a zone', async () => {
  const { volumes } = await Object.assign(clusterOf(), { down: ['az1-a', 'az1-b'] }).report();
  expect(volumes).toMatchObject({ fewestCopies: 4, obstacles: [], moves: [] });
});

it.each([{ isRepairing: true }, { incarnation: '0.x' }, { isCopyingMetadata: true }])(
  'counts no vote of a node with %o',
  async (status) => {
    const world = Object.assign(clusterOf(), { statuses: { 'az2-a': status } });
    expect(await world.report()).toMatchObject({ state: 'degraded', metadataCopies: 5 });
    expect(whyNotVoting({ ...SOUND, ...status } as unknown as StatusReply)).not.toBeNull();
  },
);

it('shows the progress of the moves, and the time left once they have advanced', async () => {
  const world = Object.assign(clusterOf(['az1-c']), { down: ['az1-a'], metadata: { members: REPAIRED } });
  world.cluster.lost = ['az1-a'];
  world.volumes = [volumeOn('idle'), volumeOn('shop', SIX, REPAIRED)];
  world.hydrating.set('az1-c/shop/0', { hydratedPages: 0, hydrationPages: 10 });
  expect((await world.report()).volumes).toMatchObject({
    moveCounts: { repair: 4 },
    bytesLeft: 2_000,
    timeLeftMs: null,
  });
  world.clock.advance(5_000);
  world.hydrating.set('az1-c/shop/0', { hydratedPages: 4, hydrationPages: 10 });
  const { volumes } = await world.report();
  expect(volumes).toMatchObject({ bytesLeft: 1_600, timeLeftMs: 20_000, obstacles: [] });
  expect(volumes?.moves[0]).toMatchObject({
    volume: 'shop',
    from: 'az1-a',
    to: 'az1-c',
    reason: 'repair',
    copiedShare: 0.4,
  });
});

it('prints moves as the guide shows them', async () => {
  const report = await clusterOf().report();
  const move = {
    kind: 'segment',
    volume: 'acme',
    pg: 0,
    from: 'az1-a',
    to: 'az1-c',
    reason: 'repair',
    phase: 'waiting',
  };
  const moves = [
    { ...move, volume: 'shop', phase: 'copying', copiedShare: 0.4 },
    move,
    { ...move, kind: 'registers' },
  ];
  const totals = {
    moveCounts: { repair: 412, drain: 0, balance: 0 },
    bytesLeft: 1.5 * GIB,
    timeLeftMs: 95_000,
  };
  const guide = readFileSync(new URL('../../../../docs/operation/repair.md', import.meta.url), 'utf8');
  expect(
    textOf({ ...report, volumes: { ...report.volumes!, ...totals, moves: moves as CopyMove[] } }),
  ).toContain(/```text\n(.*?)```/s.exec(guide)![1]);
});

it('surveys a tenth of the time at most, but at once when a node changes', async () => {
  const world = Object.assign(clusterOf(), { down: ['az1-a'] });
  world.duringSurvey = async () => world.clock.advance(1_000);
  await Promise.all([world.report(), world.report()]);
  world.clock.advance(8_999);
  expect([(await world.report()).volumes?.ageMs, world.surveys]).toEqual([9_999, 1]);
  world.clock.advance(1);
  await world.report();
  expect(world.surveys).toBe(2);
  world.down.push('az2-a');
  expect([(await world.report()).volumes?.fewestCopies, world.surveys]).toEqual([4, 3]);
});

it('is unknown without a quorum of the metadata nodes, however many spares respond', async () => {
  const world = Object.assign(clusterOf(['az1-c', 'az2-c', 'az3-c']), { down: ['az1-a', 'az2-a', 'az3-a'] });
  expect(textOf(await world.report())).toContain('unknown: the metadata has 3 copies');
  expect(world.surveys).toBe(0);
});

it('is unknown if the survey fails or is late, and does not fall back on a count of other states', async () => {
  const world = Object.assign(clusterOf(['az1-c']), { down: ['az1-c'] });
  expect((await world.report()).state).toBe('complete');
  world.down = ['az1-a'];
  world.duringSurvey = () => Promise.reject(new TidemarkError('NO_QUORUM', 'no listing'));
  expect((await world.report()).state).toBe('unknown');
  world.down = ['az2-a'];
  world.duringSurvey = () => new Promise(() => {});
  const late = world.report();
  await world.timers.pass(1_500);
  expect([(await late).state, (await world.report()).state, world.surveys]).toEqual([
    'unknown',
    'unknown',
    3,
  ]);
});

it('estimates by the slower measure, and forgets a rate when work is added or stalls', () => {
  const timeLeft = new TimeLeft();
  const observe = (seconds: number, moves: number, bytes: number) =>
    timeLeft.observe({ atMs: seconds * 1_000, moves, bytes });
  expect([observe(0, 100, 1_000), observe(10, 50, 900), observe(20, 80, 100)]).toEqual([null, 90_000, null]);
  expect([observe(30, 70, 10), observe(200, 70, 10)]).toEqual([70_000, null]);
});

it('counts all moves of a running drain, and not only those that have begun', async () => {
  const world = clusterOf(['az1-c']);
  world.cluster.draining = ['az1-a'];
  world.statuses['az1-c'] = { totals: { notVoting: 1, hydrating: 1 } };
  world.volumes = [volumeOn('a', SIX, REPAIRED), volumeOn('b'), volumeOn('c')];
  // Three segments, the registers of three volumes, and the metadata.
  expect((await world.report()).volumes).toMatchObject({
    moveCounts: { drain: 7 },
    moves: [{ volume: 'a' }],
  });
});
