/**
 * `npm run chaos -- upgrade --rounds N`: upgrades a working cluster to the next release, one process at a
 * time and in random order. As an operator would, it stops each process and starts it with the next release.
 * Some are downgraded and upgraded again, and sometimes another process is killed meanwhile. The level is
 * raised last, under load, and must not rise before every process supports it. The next release is the
 * current build with one more level. With `--from CHECKOUT`, the cluster goes from that release to the current build.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HIGHEST_LEVEL } from '../../../src/level/levels.ts';
import { buildChanged, NEXT_LEVEL, NEXT_RELEASE } from '../../support/processes/changed-build.ts';
import { MAIN } from '../../support/processes/real-cluster.ts';
import { tidemarkOf, writerOf } from '../operator.ts';
import {
  type CommandContext,
  durations,
  outcomeText,
  type Report,
  recoveryText,
  totals,
  trialMetrics,
} from '../report.ts';
import { runSeries, violationsOf } from '../series.ts';
import { ALL, type ProcessName } from '../stage.ts';
import type { Trial } from '../trial.ts';

const BACK = 0.15;
const KILLS = 0.2;

export async function runUpgrades(context: CommandContext, rounds: number, from?: string): Promise<Report> {
  const folder = await mkdtemp(join(tmpdir(), 'tidemark-next-'));
  try {
    const previous = from === undefined ? MAIN : join(from, 'dist/cli/main.js');
    const next = from !== undefined ? MAIN : join(await buildChanged(folder, NEXT_RELEASE), 'cli/main.js');
    const upgraded = new Set<ProcessName>();
    const pausesMs: number[] = [];
    const trials = await runSeries(context, {
      rounds,
      // Each round needs a new cluster, because the level cannot be lowered.
      roundsPerTrial: 1,
      trial: { cluster: { releaseOf: (name) => (upgraded.has(name as ProcessName) ? next : previous) } },
      round: async (trial) => {
        await exchangeAll(trial, upgraded, pausesMs);
        await raiseLevel(trial, next, from === undefined ? NEXT_LEVEL : HIGHEST_LEVEL);
      },
      conclude: async () => upgraded.clear(),
    });
    const pauses = durations(pausesMs);
    return {
      command: 'upgrade',
      summary:
        `${trials.length} upgrades from seed ${context.seed}, ${pauses.count} processes replaced, ` +
        `writes again after p50 ${pauses.p50Ms} ms, max ${pauses.maxMs} ms; ${outcomeText(trials)}; ${recoveryText(trials)}`,
      skipped: [],
      violations: violationsOf(trials),
      figures: { ...totals(trials), exchanges: pauses, trials: trials.map(trialMetrics) },
    };
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

/** `pausesMs` collects the time from each stop signal until a later transaction was acknowledged. */
async function exchangeAll(trial: Trial, upgraded: Set<ProcessName>, pausesMs: number[]): Promise<void> {
  const { stage, random, served } = trial;
  const missing = (): ProcessName[] => ALL.filter((name) => !upgraded.has(name));
  while (missing().length > 0) {
    const goesBack = upgraded.size > 0 && random.chance(BACK);
    const name = random.pick(goesBack ? [...upgraded] : missing());
    if (goesBack) upgraded.delete(name);
    else upgraded.add(name);
    stage.log(`${name} becomes ${goesBack ? 'this' : 'the next'} release`);
    const pause = served('one');
    await stage.stop(name);
    if (random.chance(KILLS)) await stage.kill([random.pick(ALL.filter((other) => other !== name))]);
    await stage.heal();
    const tookMs = await pause;
    if (tookMs === null) trial.report(`no client could write while ${name} was replaced`);
    else pausesMs.push(tookMs);
    await stage.sleep(random.below(500));
  }
}

async function raiseLevel({ stage, urls, report }: Trial, next: string, level: number): Promise<void> {
  const { url } = await writerOf(urls);
  const { isDone, said } = await tidemarkOf(next, 'upgrade', '--yes', '--url', url);
  stage.log(said);
  if (!isDone || !said.includes(`level ${level}`)) report(`the level was not raised: ${said}`);
}
