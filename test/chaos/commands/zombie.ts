/**
 * `npm run chaos -- zombie --rounds N`: tests writers that were deposed and do not know it. Requests are
 * waiting in their sockets when they resume. No read may be stale, and no acknowledged write may be lost.
 *
 * - sleeper: the writer is stopped, and resumes just before or after another takes over.
 * - succeeded: the writer performs planned failovers, back and forth. Sometimes one of the two nodes is
 *   stopped during one.
 * - revenant: the writer is stopped, another takes over and dies, and the first resumes alone.
 * - deaf (in network namespaces): the writer's messages arrive, but the responses do not.
 */

import { STORAGE_NODES } from '../../support/processes/real-cluster.ts';
import { failOver, writerOf } from '../operator.ts';
import { Networks } from '../places/networks.ts';
import { Probe, type ProbeMetrics } from '../probe.ts';
import { type CommandContext, outcomeText, type Report, totals, trialMetrics } from '../report.ts';
import { runSeries, violationsOf } from '../series.ts';
import { COMPUTE_NODES, type ComputeNodeName } from '../stage.ts';
import type { Trial } from '../trial.ts';

/** The pauses are near the lease term, near the age at which a primary counts as gone, and far beyond. */
const SLEEPS_MS = [200, 450, 600, 3_200, 3_700, 4_500, 6_000];
const QUESTIONS = 20;
const PLANNED_FAILOVERS = 3;
const ROUNDS_PER_TRIAL = 8;

type Scene = (trial: Trial, probe: Probe, networks: Networks | null) => Promise<void>;

export async function runZombies(context: CommandContext, rounds: number): Promise<Report> {
  const missing = await Networks.missing();
  const scenes = missing === null ? [sleeper, succeeded, revenant, deaf] : [sleeper, succeeded, revenant];
  const metrics: ProbeMetrics[] = [];
  let probe: Probe | null = null;
  const trials = await runSeries(context, {
    rounds,
    roundsPerTrial: ROUNDS_PER_TRIAL,
    inNetworks: missing === null,
    prepare: async (trial) => {
      probe = await Probe.start(trial.urls, trial.report);
    },
    round: async (trial, round, networks) => {
      const scene = scenes[round % scenes.length] as Scene;
      trial.stage.log(`${scene.name}:`);
      await scene(trial, probe as Probe, networks);
    },
    conclude: async () => {
      metrics.push(await (probe as Probe).finish());
    },
  });
  const sum = (of: (metrics: ProbeMetrics) => number): number =>
    metrics.reduce((all, each) => all + of(each), 0);
  const answers = {
    asked: sum((each) => each.asked),
    answered: sum((each) => each.answered),
    acknowledgedWrites: sum((each) => each.acknowledgedWrites),
    refused: sum((each) => each.refused),
    staleReads: sum((each) => each.staleReads),
    lostWrites: sum((each) => each.lostWrites),
  };
  return {
    command: 'zombie',
    summary:
      `${rounds} rounds from seed ${context.seed}, ${totals(trials).takeOvers} takeovers; ${answers.asked} requests to old writers: ` +
      `${answers.answered} reads answered, ${answers.staleReads} stale, ${answers.acknowledgedWrites} writes acknowledged, ` +
      `${answers.lostWrites} lost, ${answers.refused} refused; ${outcomeText(trials)}`,
    skipped: missing === null ? [] : [`deaf writers: ${missing}`],
    violations: violationsOf(trials),
    figures: { ...totals(trials), answers, trials: trials.map(trialMetrics) },
  };
}

async function sleeper({ stage, random, urls }: Trial, probe: Probe): Promise<void> {
  const { name, url } = await writerOf(urls);
  probe.ask(url, 2);
  await stage.pause([name]);
  const sleepMs = random.pick(SLEEPS_MS);
  // Most requests are sent after the other node has taken over and has newer data.
  await stage.sleep(sleepMs * 0.2);
  probe.ask(url, 3);
  await stage.sleep(sleepMs * 0.8);
  probe.ask(url, QUESTIONS);
  await stage.sleep(20);
  await stage.resume(name);
  probe.ask(url, QUESTIONS);
  await stage.sleep(300);
}

async function succeeded({ stage, random, urls }: Trial, probe: Probe): Promise<void> {
  for (let i = 0; i < PLANNED_FAILOVERS; i += 1) {
    const { name, url } = await writerOf(urls);
    probe.ask(url, 2);
    stage.log(`${name} starts a planned failover`);
    const handedOver = failOver(url);
    if (random.chance(0.5)) {
      await stage.sleep(random.below(60));
      const still = random.pick(COMPUTE_NODES);
      await stage.pause([still]);
      for (const each of urls) probe.ask(each, 2);
      await stage.sleep(random.pick(SLEEPS_MS));
      await stage.resume(still);
    }
    stage.log(`planned failover: ${await handedOver}`);
    probe.ask(url, QUESTIONS);
  }
  await stage.sleep(300);
}

async function revenant({ stage, random, urls }: Trial, probe: Probe): Promise<void> {
  const { name, url } = await writerOf(urls);
  const other = otherThan(name);
  await stage.pause([name]);
  const before = probe.acknowledged;
  // Wait until the other node has taken over and acknowledged a write.
  for (let i = 0; i < 140 && probe.acknowledged === before; i += 1) await stage.sleep(50);
  await stage.sleep(random.below(300));
  probe.ask(url, QUESTIONS);
  await stage.kill([other]);
  await stage.sleep(random.pick([0, 50, 2_000]));
  await stage.resume(name);
  probe.ask(url, QUESTIONS);
  await stage.sleep(500);
}

async function deaf({ stage, random, urls }: Trial, probe: Probe, networks: Networks | null): Promise<void> {
  const { name, url } = await writerOf(urls);
  // Cut four storage nodes or all six, so that the writer hears no quorum or no storage node at all.
  const nodes = random.chance(0.5) ? STORAGE_NODES : STORAGE_NODES.slice(0, 4);
  stage.log(`${name} does not hear ${nodes.join(' ')}`);
  for (const node of nodes) await networks?.cut(node, name);
  const endMs = performance.now() + random.pick([1_000, 4_000, 8_000]);
  let silentMs = 0;
  while (performance.now() < endMs) {
    probe.ask(url, 1);
    await stage.sleep(100);
    silentMs = Math.max(silentMs, Math.round(probe.silentMs));
  }
  stage.log(`meanwhile no client could write for ${silentMs} ms`);
  stage.log(`${name} hears again`);
  await networks?.heal();
  probe.ask(url, QUESTIONS);
  await stage.sleep(500);
}

function otherThan(name: ComputeNodeName): ComputeNodeName {
  return name === 'compute-1' ? 'compute-2' : 'compute-1';
}
