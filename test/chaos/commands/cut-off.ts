/**
 * `npm run chaos -- cut-off --rounds N`: a live primary can reach no other node. It is unplugged, or in every
 * other round only clients can reach it and keep sending requests. Measures the time until the other compute
 * node has written.
 */
import { Histogram } from '../../../bench/histogram.ts';
import { writerOf } from '../operator.ts';
import { Networks } from '../places/networks.ts';
import { Probe } from '../probe.ts';
import { type CommandContext, outcomeText, type Report, totals, trialMetrics } from '../report.ts';
import { runSeries, violationsOf } from '../series.ts';
import { ALL } from '../stage.ts';
import type { Trial } from '../trial.ts';
import { connect } from '../workload/connection.ts';

const ROUNDS_PER_TRIAL = 10;
const STANDSTILL_MS = 30_000;
/** Time for the beacon to reach the new primary. Only then can the old one return stale data. */
const AFTERWARDS_MS = 2_500;
const QUESTION_PAUSE_MS = 200;

export async function runCutOff(context: CommandContext, rounds: number): Promise<Report> {
  const command = 'cut-off';
  const missing = await Networks.missing();
  if (missing !== null)
    return { command, summary: 'nothing was done', skipped: [missing], violations: [], figures: {} };
  const pauses = new Histogram();
  const answers = { asked: 0, staleReads: 0, lostWrites: 0 };
  let probe: Probe;
  const trials = await runSeries(context, {
    rounds,
    roundsPerTrial: ROUNDS_PER_TRIAL,
    inNetworks: true,
    prepare: async (trial) => {
      probe = await Probe.start(trial.urls, trial.report);
    },
    round: async (trial, round, networks) =>
      pauses.recordMs(await cutOff(trial, probe, networks as Networks, round % 2 === 0)),
    conclude: async () => {
      const found = await probe.finish();
      for (const name of ['asked', 'staleReads', 'lostWrites'] as const) answers[name] += found[name];
    },
  });
  const pauseMs = { p50: Math.round(pauses.percentileMs(0.5)), longest: Math.round(pauses.maxMs) };
  return {
    command,
    summary:
      `${pauses.count} primaries cut off from seed ${context.seed}, the next write after ${pauseMs.p50} ms, ${pauseMs.longest} at most; ` +
      `${answers.asked} requests to them: ${answers.staleReads} stale, ${answers.lostWrites} lost; ${outcomeText(trials)}`,
    skipped: [],
    violations: violationsOf(trials),
    figures: { ...totals(trials), pauseMs, answers, trials: trials.map(trialMetrics) },
  };
}

/** Resolves to the time without writes. */
async function cutOff(trial: Trial, probe: Probe, networks: Networks, isUnplugged: boolean): Promise<number> {
  const { stage, urls } = trial;
  const { name, url } = await writerOf(urls);
  stage.log(isUnplugged ? `${name} is unplugged` : `${name} reaches only clients`);
  const cutAtMs = performance.now();
  if (isUnplugged) await networks.unplug(name);
  else await Promise.all(ALL.filter((other) => other !== name).map((other) => networks.cut(name, other)));
  const requesting = setInterval(() => probe.ask(url, 1), QUESTION_PAUSE_MS);
  try {
    await writeAt(trial, urls.find((other) => other !== url) as string);
    const pauseMs = performance.now() - cutAtMs;
    stage.log(`written again after ${Math.round(pauseMs)} ms`);
    await stage.sleep(AFTERWARDS_MS);
    return pauseMs;
  } finally {
    clearInterval(requesting);
  }
}

async function writeAt({ stage, report }: Trial, url: string): Promise<void> {
  const untilMs = performance.now() + STANDSTILL_MS;
  while (performance.now() < untilMs) {
    const db = connect(url);
    try {
      await db.execute('INSERT INTO probe SELECT min(0, coalesce(min(id), 0)) - 1 FROM probe');
      return;
    } catch {
      // The write went to the old primary, and its outcome is unknown.
      await stage.sleep(10);
    } finally {
      db.close();
    }
  }
  report(`nothing could be written for ${STANDSTILL_MS} ms after the primary was cut off`);
}
