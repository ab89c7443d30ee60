/** Rebuilds a table while clients write to it: in a deployment, and in place for comparison. */
import { AdminFailure } from '../drivers/admin.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { type MigratedVolume, REBUILD } from './volume.ts';
import { Writers } from './writers.ts';

const MAX_REFUSED_SWITCHES = 10;

export async function measureRebuild(
  context: SuiteContext,
  urls: readonly string[],
  { deployed, inPlace }: { readonly deployed: MigratedVolume; readonly inPlace: MigratedVolume },
): Promise<SuiteOutcome> {
  const byStep: { readonly step: string; readonly pauseMs: number; readonly tookMs: number }[] = [];
  const failures: string[] = [];
  const run = async (way: string, volume: MigratedVolume, steps: Record<string, () => Promise<unknown>>) => {
    const writers = await Writers.open(volume, urls);
    const total = { pauseMs: 0, tookMs: 0 };
    for (const [step, work] of Object.entries(steps)) {
      context.say(`Rebuilding a table of ${volume.megabytes} MB: ${step}…`);
      const startedMs = performance.now();
      const pauseMs = await writers.longestPauseMs(work);
      const tookMs = performance.now() - startedMs;
      byStep.push({ step, pauseMs, tookMs });
      total.pauseMs = Math.max(total.pauseMs, pauseMs);
      total.tookMs += tookMs;
    }
    failures.push(...writers.failures);
    return { way, ...total, failed: writers.failures.length, lost: await writers.closeAndCountLost() };
  };
  let verifiedPerSecond = 0;
  let refusedSwitches = 0;
  const migrations = [
    await run('in a deployment', deployed, {
      'create, migrate and follow': () => deployed.deploy(REBUILD),
      verify: async () => {
        verifiedPerSecond = await deployed.verify();
      },
      switch: async () => {
        refusedSwitches = await switchPatiently(deployed);
      },
      finish: () => deployed.command('/finish'),
    }),
    await run('in place', inPlace, { 'in place': () => inPlace.execute(REBUILD.statements) }),
  ];
  const steps = byStep.map(
    ({ step, pauseMs, tookMs }) => `${step} ${pauseMs.toFixed(0)} of ${tookMs.toFixed(0)} ms`,
  );
  const notes = [
    `The longest pause by step: ${steps.join('; ')}. The deployment verified ${verifiedPerSecond.toFixed(0)} rows per second.`,
    `The switch was refused ${refusedSwitches} times because green lagged.`,
    ...failures.slice(0, 1).map((failure) => `The first failure: ${failure}`),
  ];
  const lost = migrations.reduce((sum, migration) => sum + migration.lost, 0);
  return {
    tables: [
      {
        title: `Rebuilding a table of ${deployed.megabytes} MB while clients write to it`,
        head: ['', "writers' longest pause, ms", 'duration, ms', 'failed statements', 'lost writes'],
        rows: migrations.map(({ way, ...figures }) => [
          way,
          ...Object.values(figures).map((n) => n.toFixed(0)),
        ]),
        note: notes.join('\n'),
      },
    ],
    targets: [
      atMost('statements that failed during the rebuilds', 0, '', failures.length),
      atMost('writes lost during the rebuilds', 0, '', lost),
    ],
    results: {
      migrations,
      pausesMs: Object.fromEntries(byStep.map(({ step, pauseMs }) => [step, pauseMs])),
      verifiedPerSecond,
      refusedSwitches,
    },
  };
}

/** Repeats a switch that was refused because green lagged, as the error advises. Returns the number of refusals. */
async function switchPatiently(volume: MigratedVolume): Promise<number> {
  for (let refusals = 0; ; refusals += 1) {
    try {
      await volume.moveTo('green');
      return refusals;
    } catch (error) {
      const mayPass = error instanceof AdminFailure && error.remoteCode === 'DEPLOYMENT_NOT_READY';
      if (!mayPass || refusals === MAX_REFUSED_SWITCHES) throw error;
    }
  }
}
