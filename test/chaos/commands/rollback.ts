/**
 * `npm run chaos -- rollback --rounds N`: one or two nodes restart with their disks of seconds ago, as after
 * a restore from an old snapshot. The quorum then depends on them immediately: all nodes restart, other nodes
 * are down, or a new writer takes over. The rollback must be detected before their first vote, and they must
 * soon be repaired. In the hardest round, four nodes agree on an outdated state, so without peer memory it
 * loses acknowledged transactions at once.
 */
import { execFile } from 'node:child_process';
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { STORAGE_NODES, type StorageNodeName } from '../../support/processes/real-cluster.ts';
import {
  type CommandContext,
  outcomeText,
  percentile,
  type Report,
  recoveryText,
  totals,
  trialMetrics,
} from '../report.ts';
import { runSeries, violationsOf } from '../series.ts';
import { COMPUTE_NODES } from '../stage.ts';
import type { Trial } from '../trial.ts';

const run = promisify(execFile);

const ROUNDS_PER_TRIAL = 4;
/**
 * The age of the old image, which lacks everything acknowledged since. It exceeds the lag of peer memory (1
 * s).
 */
const AGE_MS = 2_500;

const HEALING_LIMIT_MS = 30_000;
const FORGOTTEN = 'may have lost promised or acknowledged state';
const REPAIRED = 'recovered lost state from peers';

type RoundKind = (trial: Trial, victims: readonly StorageNodeName[]) => Promise<void>;

export async function runRollbacks(context: CommandContext, rounds: number): Promise<Report> {
  const counts: Record<string, number> = {};
  const healingMs: number[] = [];
  const roundKinds = [withLaggards, simply, withTakeOver, withAllRestarted, withOthersGone];
  const trials = await runSeries(context, {
    rounds,
    roundsPerTrial: ROUNDS_PER_TRIAL,
    round: async (trial, round) => {
      const { stage, random } = trial;
      const victims = [...STORAGE_NODES].sort(() => random.next() - 0.5).slice(0, 1 + (round % 2));
      const roundKind = roundKinds[Math.floor(round / 2) % roundKinds.length] as RoundKind;
      const what = `${roundKind.name}, ${victims.length}`;
      counts[what] = (counts[what] ?? 0) + 1;
      stage.log(`${what}: images of ${victims.join(' ')}`);
      await stage.kill(victims);
      for (const node of victims) await copy(trial, node, 'take');
      for (const node of victims) await stage.start(node);
      await trial.recovered();
      if (roundKind === withLaggards) await stage.pause(othersThan(victims).slice(0, 2));
      await stage.sleep(AGE_MS + random.below(1_500));
      await stage.kill(victims);
      for (const node of victims) await copy(trial, node, 'put back');
      stage.log(`${victims.join(' ')} have their old disks`);
      await roundKind(trial, victims);
      await stage.heal();
      await trial.recovered();
      healingMs.push(await areWhole(trial, victims));
      // Make every quorum and every read depend on the nodes that were rolled back.
      await depend(trial, victims);
    },
  });
  return {
    command: 'rollback',
    summary: `${rounds} rounds from seed ${context.seed} ${JSON.stringify(counts)}, repaired after p50 ${percentile(healingMs, 0.5)} ms, max ${Math.max(0, ...healingMs)} ms; ${outcomeText(trials)}; ${recoveryText(trials)}`,
    skipped: [],
    violations: violationsOf(trials),
    figures: { ...totals(trials), moments: counts, healingMs, trials: trials.map(trialMetrics) },
  };
}

async function copy({ stage }: Trial, node: StorageNodeName, direction: 'take' | 'put back'): Promise<void> {
  const live = stage.cluster.dataDirectory(node);
  const images = join(stage.cluster.directory, 'images');
  await mkdir(images, { recursive: true });
  const image = join(images, node);
  const [from, to] = direction === 'take' ? [live, image] : [image, live];
  await rm(to, { recursive: true, force: true });
  await run('cp', ['-a', from, to]);
}

async function simply({ stage }: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  await Promise.all(victims.map((node) => stage.start(node)));
}

async function withTakeOver({ stage }: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  await stage.kill(COMPUTE_NODES);
  await Promise.all(victims.map((node) => stage.start(node)));
}

async function withAllRestarted({ stage }: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  await stage.kill([...STORAGE_NODES.filter((node) => !victims.includes(node)), ...COMPUTE_NODES]);
}

/**
 * Waits until the nodes have recovered what they lost. Until then they count as down, and no more than two of
 * six may be. It reads their logs, because no status shows a register that was rolled back.
 */
async function areWhole({ stage, report }: Trial, victims: readonly StorageNodeName[]): Promise<number> {
  const startMs = performance.now();
  for (;;) {
    const logs = await Promise.all(victims.map((node) => stage.cluster.log(node)));
    const tookMs = Math.round(performance.now() - startMs);
    if (logs.every((log) => log.lastIndexOf(REPAIRED) >= log.lastIndexOf(FORGOTTEN))) return tookMs;
    if (tookMs > HEALING_LIMIT_MS) {
      report(`${victims.join(' and ')} have not recovered their lost state within ${tookMs} ms`);
      return tookMs;
    }
    await stage.sleep(50);
  }
}

/** One rolled-back node must reach three peers, and two must reach four. */
async function withOthersGone({ stage, random }: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  const others = othersThan(victims);
  const gone = victims.length === 1 ? others.sort(() => random.next() - 0.5).slice(0, 2) : [];
  await stage.kill([...gone, ...COMPUTE_NODES]);
  await Promise.all(victims.map((node) => stage.start(node)));
  await Promise.all(COMPUTE_NODES.map((name) => stage.start(name)));
  await stage.sleep(1_000);
}

/**
 * The hardest case. Two other nodes were stopped all along, so the acknowledged data is only on the
 * rolled-back nodes and on two or three more, of which two are now killed. A writer that trusted the disks
 * alone would find four nodes that agree on an old state.
 */
async function withLaggards({ stage }: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  const [slow, slower, ...rest] = othersThan(victims) as [StorageNodeName, StorageNodeName];
  const gone = rest.slice(0, 2);
  await stage.kill([...gone, ...COMPUTE_NODES]);
  await stage.resume(slow);
  await stage.resume(slower);
  await Promise.all(victims.map((node) => stage.start(node)));
  const started = Promise.all(COMPUTE_NODES.map((name) => stage.start(name)));
  await stage.sleep(3_000);
  // Detecting two rolled-back nodes takes four peers.
  if (victims.length === 2) for (const node of gone) await stage.start(node);
  await started;
}

function othersThan(victims: readonly StorageNodeName[]): StorageNodeName[] {
  return STORAGE_NODES.filter((node) => !victims.includes(node));
}

async function depend(trial: Trial, victims: readonly StorageNodeName[]): Promise<void> {
  const { stage, random } = trial;
  const others = othersThan(victims);
  await stage.sleep(500);
  await stage.kill([...others.sort(() => random.next() - 0.5).slice(0, 2), random.pick(COMPUTE_NODES)]);
  await trial.recovered();
}
