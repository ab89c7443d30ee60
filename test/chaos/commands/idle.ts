/**
 * `npm run chaos -- idle --rounds N`: many volumes rest beside the usual load, and a fault strikes after each idle
 * period. Every copy must catch up without a client's help, and no read may be stale. With `--from CHECKOUT`, the
 * cluster begins with that built release, and each round upgrades one zone or compute node first.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { MAIN, STORAGE_NODES } from '../../support/processes/real-cluster.ts';
import { tidemark } from '../operator.ts';
import { type CommandContext, outcomeText, type Report, totals, trialMetrics } from '../report.ts';
import { runSeries, violationsOf } from '../series.ts';
import { type ProcessName, zoneOf } from '../stage.ts';
import type { Trial } from '../trial.ts';
import { Tenants } from '../workload/tenants.ts';

interface IdleOptions {
  readonly rounds: number;
  readonly volumes: number;
  readonly idleMs: number;
  readonly from?: string | undefined;
}

const UPGRADES: readonly (readonly ProcessName[])[] = [
  zoneOf('az1-a'),
  ['compute-1'],
  zoneOf('az2-a'),
  zoneOf('az3-a'),
  ['compute-2'],
];

type Fault = (trial: Trial, tenants: Tenants, idleMs: number) => Promise<void>;

const FAULTS: readonly Fault[] = [
  async function missTheLastWrite({ stage, random, urls }, tenants, idleMs) {
    await stage.kill(zoneOf(random.pick(STORAGE_NODES)));
    await tenants.writeAll(random.pick(urls));
    await stage.sleep(idleMs);
  },
  async function deposeRestingPrimary({ stage, urls }, tenants) {
    await stage.pause(['compute-1']);
    await tenants.writeAll(urls[1]!);
    const reading = tenants.readAll(urls[0]!);
    await stage.sleep(100);
    await Promise.all([reading, stage.resume('compute-1')]);
  },
  async function wipeDisk({ stage, random }) {
    const node = random.pick(STORAGE_NODES);
    await stage.kill([node]);
    await rm(stage.cluster.dataDirectory(node), { recursive: true });
  },
  async function killStorage({ stage }) {
    await stage.kill([...STORAGE_NODES, 'compute-2']);
  },
];

export async function runIdle(
  context: CommandContext,
  { rounds, volumes, idleMs, from }: IdleOptions,
): Promise<Report> {
  const upgraded = new Set<string>();
  const releaseOf = (name: string) =>
    from === undefined || upgraded.has(name) ? MAIN : join(from, 'dist/cli/main.js');
  let tenants: Tenants;
  const trials = await runSeries(context, {
    rounds,
    roundsPerTrial: rounds,
    trial: { cluster: { releaseOf }, writers: 2, readers: 1 },
    prepare: async (trial) => {
      tenants = await Tenants.create(trial, volumes);
    },
    round: async (trial, round) => {
      const { stage, urls } = trial;
      if (from !== undefined) await upgrade(trial, round, upgraded);
      await stage.sleep(idleMs);
      const fault = FAULTS[round % FAULTS.length]!;
      stage.log(fault.name);
      await fault(trial, tenants, idleMs);
      await stage.heal();
      await tenants.untilSixCopies();
      await tenants.readAll(urls[0]!);
    },
  });
  return {
    command: 'idle',
    summary: `${rounds} faults from seed ${context.seed}, each after ${volumes} volumes had idled for ${idleMs} ms; ${outcomeText(trials)}`,
    skipped: [],
    violations: violationsOf(trials),
    figures: { ...totals(trials), trials: trials.map(trialMetrics) },
  };
}

/** The round after the last process raises the level. */
async function upgrade({ stage, urls, report }: Trial, round: number, upgraded: Set<string>): Promise<void> {
  for (const name of UPGRADES[round] ?? []) {
    upgraded.add(name);
    await stage.stop(name);
  }
  await stage.heal();
  if (round !== UPGRADES.length) return;
  const { isDone, said } = await tidemark('upgrade', '--yes', '--url', urls[0]!);
  stage.log(said);
  if (!isDone) report(`the level was not raised: ${said}`);
}
