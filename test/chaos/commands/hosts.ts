/**
 * `npm run chaos -- --hosts`: half-failures on separate machines, under load. Each round combines faults that leave four
 * storage nodes and one compute node healthy among themselves, and clients must be served while those faults last.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Ending, STORAGE_NODES, type StorageNodeName } from '../../support/processes/real-cluster.ts';
import { Hosts } from '../places/hosts.ts';
import {
  type CommandContext,
  outcomeText,
  type Report,
  recoveryText,
  reportTrial,
  totals,
  trialMetrics,
} from '../report.ts';
import { violationsOf } from '../series.ts';
import { COMPUTE_NODES, type ComputeNodeName, type ProcessName } from '../stage.ts';
import { runTrial, type Trial, type TrialResult } from '../trial.ts';

const ROUNDS_PER_TRIAL = 6;
/** A replacement comes in every third round, beginning with the second. */
const ROUNDS_PER_REPLACEMENT = 3;
const FAULTS_MS = [2_000, 8_000, 20_000];
const CLOCK_OFFSETS_MS = [-60_000, 600_000, 2 * 86_400_000, 400 * 86_400_000];
const LOG_LIMIT_MS = 120_000;
const STOP_LIMIT_MS = 40_000;

/** It ends after `rounds`, or with the round in which `minutes` have passed. Trials with odd seeds use TLS. */
export async function runHosts(
  context: CommandContext,
  rounds: number,
  minutes = Number.POSITIVE_INFINITY,
): Promise<Report> {
  const missing = await Hosts.missing();
  const endMs = performance.now() + minutes * 60_000;
  const trials: TrialResult[] = [];
  const waitsMs: number[] = [];
  const goesOn = (): boolean => waitsMs.length < rounds && performance.now() < endMs;
  for (let { seed } = context; missing === null && goesOn() && violationsOf(trials).length === 0; seed += 1) {
    const hasTls = seed % 2 === 1;
    const hosts = await Hosts.open(hasTls);
    try {
      const trial = await runTrial({
        seed,
        signal: context.signal,
        cluster: {
          environment: { ...hosts.environment, TIDEMARK_BLOCKING_IO: seed % 4 < 2 ? 'no' : 'yes' },
          placeOf: (name) => hosts.placeOf(name as ProcessName),
        },
        scenario: async (trial) => {
          for (let round = 0; round < ROUNDS_PER_TRIAL && goesOn(); round += 1)
            waitsMs.push(await new Round(trial, hosts).play(round % ROUNDS_PER_REPLACEMENT === 1));
        },
      });
      trials.push(trial);
      reportTrial(context.console, `seed ${seed}, ${hasTls ? 'with' : 'without'} TLS`, trial);
      if (trial.violations.length > 0) context.console.progress(`The disks are in ${hosts.folder}.`);
    } finally {
      await hosts.close({ keepsDisks: violationsOf(trials).length > 0 });
    }
  }
  return {
    command: 'hosts',
    summary: `${waitsMs.length} rounds from seed ${context.seed}; served within ${Math.max(0, ...waitsMs)} ms despite the faults; ${outcomeText(trials)}; ${recoveryText(trials)}`,
    skipped: missing === null ? [] : [`all of it: ${missing}`],
    violations: violationsOf(trials),
    figures: { ...totals(trials), waitsMs, trials: trials.map(trialMetrics) },
  };
}

type RoundTrial = Pick<Trial, 'stage' | 'random' | 'served' | 'report'> & { recovered(): Promise<unknown> };

interface RoundOptions {
  /** The round ends none of these processes. At most two of them may be storage nodes. */
  readonly lasting?: readonly ProcessName[];
  /** With many volumes, the round waits for the copies of empty nodes, which log their recovery only after the last. */
  readonly copies?: {
    readonly limitMs: number;
    untilCompleteAt(compute: ComputeNodeName): Promise<void>;
  };
}

export class Round {
  readonly #trial: RoundTrial;
  readonly #hosts: Hosts;
  readonly #options: RoundOptions;
  /** The storage nodes in a random order. The first two and `#compute` are the victims. */
  readonly #nodes: StorageNodeName[] = [];
  readonly #compute: ComputeNodeName;
  readonly #replaced = new Map<StorageNodeName, Ending & { readonly logFrom: number }>();

  constructor(trial: RoundTrial, hosts: Hosts, options: RoundOptions = {}) {
    this.#trial = trial;
    this.#hosts = hosts;
    this.#options = options;
    for (const node of STORAGE_NODES) this.#nodes.splice(trial.random.below(this.#nodes.length + 1), 0, node);
    this.#nodes.sort((a, b) => Number(this.#lasts(a)) - Number(this.#lasts(b)));
    this.#compute = trial.random.pick(COMPUTE_NODES);
  }

  /** Returns how long clients waited once the faults were in place. */
  async play(isReplacement: boolean): Promise<number> {
    const { stage, random, served, recovered, report } = this.#trial;
    try {
      if (random.chance(0.5)) await this.#setClocks();
      await (isReplacement ? this.#replace() : this.#fail());
      const firstMs = await served('one');
      await stage.sleep(random.pick(FAULTS_MS));
      const waitMs = Math.max(
        firstMs ?? Number.POSITIVE_INFINITY,
        (await served('one')) ?? Number.POSITIVE_INFINITY,
      );
      if (!Number.isFinite(waitMs))
        report('no client could write, although a quorum and a compute node were healthy');
      stage.log(`clients waited ${waitMs} ms; everything is repaired`);
      const mistimed = [...this.#hosts.clockOffsetsMs.keys()];
      await this.#hosts.heal();
      await this.#awaitReplaced();
      if (mistimed.length > 0) await stage.kill(mistimed);
      await stage.heal();
      await recovered();
      return waitMs;
    } finally {
      await Promise.all([...this.#replaced.values()].map(({ kill }) => kill()));
    }
  }

  #lasts(name: ProcessName): boolean {
    return this.#options.lasting?.includes(name) ?? false;
  }

  get #victims(): ProcessName[] {
    return [...this.#nodes.slice(0, 2), this.#compute];
  }

  async #setClocks(): Promise<void> {
    const { stage, random } = this.#trial;
    const names = this.#victims.filter((name) => random.chance(0.6) && !this.#lasts(name));
    for (const name of names) this.#hosts.clockOffsetsMs.set(name, random.pick(CLOCK_OFFSETS_MS));
    stage.log(`wrong clocks: ${[...this.#hosts.clockOffsetsMs].join(' ')}`);
    await stage.kill(names);
    await stage.heal();
  }

  async #fail(): Promise<void> {
    const { stage, random } = this.#trial;
    const hosts = this.#hosts;
    if (random.chance(0.5))
      await this.#lose([this.#compute], this.#machinesOf(this.#nodes.slice(random.pick([0, 3])).slice(0, 3)));
    for (const victim of this.#machinesOf(this.#victims)) {
      const some = (): string[] =>
        this.#machinesOf(hosts.names).filter((other) => other !== victim && random.chance(0.2));
      await this.#lose([victim], some());
      await this.#lose(some(), [victim]);
    }
    for (const node of this.#nodes.slice(0, 2)) {
      const fault = random.pick([
        'keeps running',
        'has a hung disk',
        'loses its power',
        'gets a new address',
      ] as const);
      stage.log(`${node} ${fault}`);
      if (fault === 'has a hung disk') hosts.hangDisk(node);
      if (fault === 'keeps running' || fault === 'has a hung disk') continue;
      // The other machines must not see its connections close.
      await hosts.networks.unplug(hosts.machineOf(node));
      await stage.kill([node]);
      if (fault === 'gets a new address') hosts.move(node, 'kept');
    }
  }

  /** Replaces two nodes that only one compute node still reaches, and splits the network between old and new. */
  async #replace(): Promise<void> {
    const { stage } = this.#trial;
    const nodes = this.#nodes.slice(2, 4);
    const healthy = this.#hosts.names.filter((name) => !this.#victims.includes(name));
    const informed = this.#hosts.names.filter((name) => name !== this.#compute);
    stage.log(`replace ${nodes.join(' ')}, which keep running`);
    const olds = nodes.map((node) => this.#hosts.move(node, 'empty'));
    await this.#separate(olds, this.#machinesOf(informed));
    this.#hosts.publishNames(informed);
    await Promise.all(
      nodes.map(async (node) => {
        const { length } = await stage.cluster.log(node);
        this.#replaced.set(node, { ...stage.cluster.letEnd(node), logFrom: length });
        await stage.start(node);
        await this.#awaitLog(node, 'recovered lost state', length, this.#options.copies?.limitMs);
      }),
    );
    await this.#options.copies?.untilCompleteAt(this.#compute === 'compute-1' ? 'compute-2' : 'compute-1');
    await this.#separate(this.#machinesOf(this.#victims), this.#machinesOf(healthy));
  }

  /** A replaced process must stop. One that was still starting has no vote yet, and must say that it takes none. */
  async #awaitReplaced(): Promise<void> {
    const { stage, report } = this.#trial;
    for (const [node, { ended, logFrom }] of this.#replaced) {
      const hasEnded = await Promise.race([
        ended.then(() => true),
        sleep(STOP_LIMIT_MS, false, { ref: false }),
      ]);
      const abstains = `${node} has been replaced and does not vote`;
      if (hasEnded) await this.#awaitLog(node, `${node} runs twice`, 0);
      else if (!(await stage.cluster.log(node)).includes(abstains, logFrom))
        report(`the replaced process of ${node} did not stop`);
    }
  }

  async #awaitLog(node: StorageNodeName, text: string, from: number, limitMs = LOG_LIMIT_MS): Promise<void> {
    const { stage, report } = this.#trial;
    for (const endMs = performance.now() + limitMs; performance.now() < endMs; await stage.sleep(200))
      if ((await stage.cluster.log(node)).includes(text, from)) return;
    report(`${node} never logged '${text}'`);
  }

  #machinesOf(names: readonly ProcessName[]): string[] {
    return names.map((name) => this.#hosts.machineOf(name));
  }

  async #separate(some: readonly string[], others: readonly string[]): Promise<void> {
    await this.#lose(some, others);
    await this.#lose(others, some);
  }

  async #lose(from: readonly string[], to: readonly string[]): Promise<void> {
    if (from.length * to.length > 0)
      this.#trial.stage.log(`nothing from machines ${from.join(' ')} reaches ${to.join(' ')}`);
    for (const sender of from) for (const receiver of to) await this.#hosts.networks.lose(sender, receiver);
  }
}
