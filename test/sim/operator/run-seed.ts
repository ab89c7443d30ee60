/**
 * Checks that a cluster survives its operator. Every process has its own list of real addresses. Under checked writes, the
 * operator performs an episode or two, and the cluster must have six copies of everything after each.
 *
 * Invariants
 * 1. No process of a copy changes the original's data, stops one of its processes, or serves its rows (copies.ts).
 * 2. If no disk has lost anything, the cluster commits soon after all disks are back, and has every acknowledged write (mounts.ts).
 * 3. With at most two nodes absent, writes continue, also during a move (moves.ts, lists.ts).
 */
import { playSeed, type Story, type StoryResult } from '../cli/story.ts';
import type { Workload } from '../cluster/client.ts';
import { SimCluster } from '../cluster/cluster.ts';
import { Ledger } from '../repair/ledger.ts';
import { SLOW_UPKEEP } from '../repair/site.ts';
import { drawScenario, judgeAll, settle } from '../run-seed.ts';
import { type TraceLine, World } from '../world/world.ts';
import { runCopy } from './copies.ts';
import { changeAddresses, shortenLists } from './lists.ts';
import { failMounts, loseDisks } from './mounts.ts';
import { loseNewcomer, replaceNode, retireSeveral, stopDuringMove } from './moves.ts';
import { Network } from './network.ts';
import { startSecondMachine } from './second-machine.ts';
import { Operator } from './operator.ts';

const EPISODES = {
  copy: runCopy,
  'failed mounts': failMounts,
  'lost disks': loseDisks,
  'new addresses': changeAddresses,
  'short lists': shortenLists,
  'second machine': startSecondMachine,
  replacement: replaceNode,
  'several moves': retireSeveral,
  'outage during a move': stopDuringMove,
  'dead newcomer': loseNewcomer,
} as const;

type EpisodeName = keyof typeof EPISODES;

/** Further fields fix the operator's choices, whose names a failure prints. */
export interface OperatorBias {
  readonly episodes?: readonly EpisodeName[];
  /** If true, the cluster replaces lost nodes by itself. */
  readonly heals?: boolean;
}

/** Seeds take these in turn. Copies and failed mounts have the most variants. */
const MAIN_EPISODES = [
  ...(Object.keys(EPISODES) as EpisodeName[]).filter((name) => name !== 'replacement'),
  ...(['copy', 'failed mounts', 'copy', 'failed mounts', 'copy'] as const),
];
const REPAIR_AFTER_MS = 6_000;
const RUN_LIMIT_MS = 600_000;

export function runOperatorSeed(
  seed: number,
  bias: OperatorBias = {},
  trace: ((line: TraceLine) => void) | null = null,
): StoryResult {
  const world = new World(seed, trace);
  const chance = world.chance('scenario of the operator');
  const first = chance.pick<readonly EpisodeName[]>([
    [],
    [],
    [],
    ['replacement'],
    ['replacement'],
    ['new addresses'],
  ]);
  const { episodes, heals } = {
    episodes: [...first, MAIN_EPISODES[seed % MAIN_EPISODES.length] as EpisodeName],
    heals: chance.chance(0.3),
    ...bias,
  };
  const network = new Network(() => cluster.links);
  const cluster: SimCluster = new SimCluster(world, {
    ...drawScenario(world),
    ...{ storageNodes: 6, spareNodes: 15, computeNodes: 2, volumes: 2, pgPages: chance.pick([4, 64, 64]) },
    ...{ backups: null, forgetAfterMs: undefined, repairAfterMs: heals ? REPAIR_AFTER_MS : undefined },
    ...{ dial: network.dial, limits: SLOW_UPKEEP, largeCommits: 0 },
    workload: { clients: 1, pauseMs: 600, writes: 0.7 },
  });
  const operator = new Operator(cluster, network, { ...bias });
  const story: Story = {
    counts: operator.counts,
    get awaited() {
      return operator.awaited;
    },
    play: () => play(operator, episodes),
  };
  playSeed(world, story, RUN_LIMIT_MS);
  if (world.violation === null) settle(world, cluster);
  if (world.violation === null) judgeAll(world, cluster);
  const chosen = JSON.stringify({ episodes, heals, ...operator.choices });
  const violation = world.violation && {
    ...world.violation,
    message: `${world.violation.message}\n  at ${Math.round(world.nowMs)} ms, with ${chosen}`,
  };
  return { violation, hash: world.hash, counts: operator.counts };
}

async function play(operator: Operator, episodes: readonly EpisodeName[]): Promise<void> {
  const { cluster } = operator;
  const ledger = new Ledger(cluster.world);
  for (const compute of cluster.computes) {
    // The check of takeovers looks only at the links to the first nodes.
    compute.mayDepose = () => true;
    compute.onJoined = (parts) => ledger.start(compute, parts);
  }
  cluster.start();
  for (const workload of cluster.workloads) {
    await operator.command(`creating ${workload.name}`, ({ catalog }) => catalog.ensure(workload.name));
    await workload.until('write');
  }
  const [busy, closed] = cluster.workloads as [Workload, Workload];
  for (const compute of cluster.computes) await compute.release(closed.name);
  busy.start();
  await operator.pause(operator.chance.between(1_000, 2_500));
  for (const name of episodes) {
    operator.note(`episode: ${name}`);
    await EPISODES[name](operator);
    await operator.untilHealed();
    operator.count(`episodes of ${name}`);
  }
  await operator.command('the last count', (parts) => ledger.countAll(parts));
  busy.stop();
  await operator.untilHealed();
}
