/**
 * `npm run chaos -- reads --reads N`: clients read from three compute nodes at random while others write, and
 * the checkers verify every read. In the second half of each trial processes are killed, most often the
 * primary.
 */
import { STORAGE_NODES } from '../../support/processes/real-cluster.ts';
import { writerOf } from '../operator.ts';
import {
  type CommandContext,
  outcomeText,
  type Report,
  reportTrial,
  totals,
  trialMetrics,
} from '../report.ts';
import { violationsOf } from '../series.ts';
import { COMPUTE_NODES, THIRD_COMPUTE_NODE } from '../stage.ts';
import { runTrial, type Trial, type TrialResult } from '../trial.ts';

const COMPUTES = [...COMPUTE_NODES, THIRD_COMPUTE_NODE] as const;
/** This is limited because a history is checked in memory. */
const READS_PER_TRIAL = 250_000;
const EAGER_READERS = 48;
/** The longest time allowed without a successful read while nothing is broken. */
const STANDSTILL_MS = 40_000;

export async function runReads(context: CommandContext, reads: number): Promise<Report> {
  const trials: TrialResult[] = [];
  let inPeace = 0;
  for (
    let seed = context.seed;
    totals(trials).reads < reads && violationsOf(trials).length === 0;
    seed += 1
  ) {
    const wanted = Math.min(READS_PER_TRIAL, reads - totals(trials).reads);
    const result = await runTrial({
      seed,
      signal: context.signal,
      computeNodes: COMPUTES,
      // Stale reads come from a read replica's cache, so the cache should hold everything.
      cluster: { environment: { TIDEMARK_PAGE_CACHE_BYTES: '256MiB' } },
      writers: 2,
      readers: 3,
      eagerReaders: EAGER_READERS,
      scenario: async (trial) => {
        await untilRead(trial, wanted / 2, () => trial.stage.sleep(100));
        inPeace += trial.load.answered();
        await untilRead(trial, wanted, () => killOne(trial));
      },
    });
    trials.push(result);
    reportTrial(context.console, `seed ${seed}, ${totals(trials).reads} of ${reads} reads`, result);
  }
  const all = totals(trials);
  return {
    command: 'reads',
    summary: `${inPeace} reads from three compute nodes without faults, ${all.reads - inPeace} under ${all.kills} kills, from seed ${context.seed}; ${outcomeText(trials)}`,
    skipped: [],
    violations: violationsOf(trials),
    figures: { ...all, inPeace, rounds: trials.map(trialMetrics) },
  };
}

async function untilRead(
  { load, report }: Trial,
  reads: number,
  meanwhile: () => Promise<void>,
): Promise<void> {
  let answeredAtMs = performance.now();
  while (load.answered() < reads) {
    const before = load.answered();
    await meanwhile();
    if (load.answered() > before) answeredAtMs = performance.now();
    if (performance.now() - answeredAtMs > STANDSTILL_MS)
      return report(`no read was answered for ${STANDSTILL_MS} ms`);
  }
}

async function killOne(trial: Trial): Promise<void> {
  const { stage, random } = trial;
  const victim = random.chance(0.6)
    ? (await writerOf(trial.urls)).name
    : random.pick([...COMPUTES, random.pick(STORAGE_NODES)]);
  await stage.kill([victim]);
  await stage.sleep(random.below(2_000));
  await stage.heal();
  await trial.recovered();
  // Wait until the others are read replicas again, with cached pages that the next failover could leave
  // stale.
  await stage.sleep(3_000 + random.below(6_000));
}
