/**
 * Measures what an operation costs a cluster's servers. The cost includes deferred work: a measurement goes on until
 * the servers have been quiet for some seconds, and the CPU time that idle servers use in that wait is subtracted.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { addUse, NO_USE, type ServerUse, serverUse } from '../process-io.ts';

const ROLES = ['compute', 'storage'] as const;
export type Role = (typeof ROLES)[number];

export interface Servers {
  /** The ids may change during a measurement. */
  pids(role: Role): readonly number[];
  /** Returns the disk space of all copies, without journals. */
  diskBytes(): number;
}

export interface Cost {
  /** The time until the operation returned, and the time for which the servers then stayed busy. */
  readonly wallMs: number;
  readonly deferredMs: number;
  /** False if the servers were still busy when the wait for them ended. The cost is then a lower bound. */
  readonly isComplete: boolean;
  readonly diskBytes: number;
  /** CPU time and written bytes are sums over the role's servers. Memory is the peak of its largest process. */
  readonly compute: ServerUse;
  readonly storage: ServerUse;
}

/** Tests replace the machine. */
export interface Probe {
  use(pid: number): ServerUse | null;
  nowMs(): number;
  sleep(ms: number): Promise<unknown>;
}

const MACHINE: Probe = { use: serverUse, nowMs: () => performance.now(), sleep };
/** The storage nodes' collectors look for work at this interval. */
const QUIET_SECONDS = 5;
/** In a quiet second, the servers use at most this share of a core each, and write at most this much together. */
const QUIET = { coreShare: 0.05, writtenBytes: 1e6 };
/** The wait for deferred work ends after this long, plus this many times the operation's own duration. */
const MAX_WAIT = { baseMs: 120_000, factor: 2 };
const SAMPLE_MS = 200;
const PROGRESS_MS = 15_000;

type Sample = Readonly<Record<Role, ServerUse>> & { readonly atMs: number };
type CoreShares = Readonly<Record<Role, number>>;

export class CostMeter {
  readonly #servers: Servers;
  readonly #say: (text: string) => void;
  readonly #probe: Probe;
  /** A process that has ended keeps its last counters, so the sums survive a restart. */
  readonly #counters = { compute: new Map<number, ServerUse>(), storage: new Map<number, ServerUse>() };
  #peaks = { compute: NO_USE, storage: NO_USE };

  constructor(servers: Servers, say: (text: string) => void, probe: Probe = MACHINE) {
    this.#servers = servers;
    this.#say = say;
    this.#probe = probe;
  }

  /** With no quiet seconds, the measurement ends when `work` does. */
  async measure(work: () => Promise<unknown>, quietSeconds = QUIET_SECONDS): Promise<Cost> {
    this.#peaks = { compute: NO_USE, storage: NO_USE };
    const before = this.#sample();
    let activity = 'is working';
    const report = (): void => {
      const seconds = ((this.#probe.nowMs() - before.atMs) / 1_000).toFixed(0);
      const megabytes = (this.#servers.diskBytes() / 1e6).toFixed(0);
      this.#say(`  After ${seconds} s, the cluster ${activity}, with ${megabytes} MB on disk…`);
    };
    const timers = [setInterval(() => this.#sample(), SAMPLE_MS), setInterval(report, PROGRESS_MS)];
    try {
      await work();
      const done = this.#sample();
      activity = 'has deferred work';
      const wallMs = done.atMs - before.atMs;
      const untilMs = done.atMs + MAX_WAIT.baseMs + MAX_WAIT.factor * wallMs;
      const { after, quiet, quietMs } = await this.#untilQuiet(quietSeconds, untilMs);
      const [idle, isComplete] = [idleOf(quiet), quiet.length === quietSeconds];
      if (!isComplete) this.#say('  The servers are still busy, so the figures are incomplete.');
      const waitedMs = after.atMs - done.atMs;
      const useOf = (role: Role): ServerUse => ({
        ...after[role],
        cpuMs: Math.max(0, after[role].cpuMs - before[role].cpuMs - idle[role] * waitedMs),
        writtenBytes: Math.max(0, after[role].writtenBytes - before[role].writtenBytes),
      });
      return {
        wallMs,
        isComplete,
        deferredMs: waitedMs - quietMs,
        diskBytes: this.#servers.diskBytes(),
        compute: useOf('compute'),
        storage: useOf('storage'),
      };
    } finally {
      for (const timer of timers) clearInterval(timer);
    }
  }

  /** Waits until earlier work can no longer be charged to the next measurement. */
  async settle(quietSeconds = QUIET_SECONDS): Promise<void> {
    await this.measure(async () => {}, quietSeconds);
  }

  async #untilQuiet(
    seconds: number,
    untilMs: number,
  ): Promise<{ after: Sample; quiet: readonly CoreShares[]; quietMs: number }> {
    let quiet: CoreShares[] = [];
    let last = this.#sample();
    let lastBusy = last;
    while (quiet.length < seconds && last.atMs < untilMs) {
      await this.#probe.sleep(1_000);
      const now = this.#sample();
      const grown = (role: Role, field: keyof ServerUse): number => now[role][field] - last[role][field];
      const tookMs = now.atMs - last.atMs;
      const shares = {
        compute: grown('compute', 'cpuMs') / tookMs,
        storage: grown('storage', 'cpuMs') / tookMs,
      };
      const servers = ROLES.flatMap((role) => this.#servers.pids(role)).length;
      const isQuiet =
        sumOf(shares) <= servers * QUIET.coreShare && grown('storage', 'writtenBytes') <= QUIET.writtenBytes;
      quiet = isQuiet ? [...quiet, shares] : [];
      if (!isQuiet) lastBusy = now;
      last = now;
    }
    return { after: last, quiet, quietMs: last.atMs - lastBusy.atMs };
  }

  #sample(): Sample {
    return { atMs: this.#probe.nowMs(), compute: this.#useOf('compute'), storage: this.#useOf('storage') };
  }

  #useOf(role: Role): ServerUse {
    for (const pid of this.#servers.pids(role)) {
      const use = this.#probe.use(pid);
      if (use === null) continue;
      this.#counters[role].set(pid, use);
      this.#peaks[role] = addUse(this.#peaks[role], { ...use, cpuMs: 0, writtenBytes: 0 });
    }
    const { cpuMs, writtenBytes } = [...this.#counters[role].values()].reduce(addUse, NO_USE);
    return { ...this.#peaks[role], cpuMs, writtenBytes };
  }
}

export function cpuMsOf({ compute, storage }: Cost): number {
  return compute.cpuMs + storage.cpuMs;
}

/** Quiet seconds may still contain a little deferred work, so only the cheaper half counts as idling. */
function idleOf(quiet: readonly CoreShares[]): CoreShares {
  const cheaper = quiet.toSorted((a, b) => sumOf(a) - sumOf(b)).slice(0, Math.ceil(quiet.length / 2));
  const meanOf = (role: Role): number => cheaper.reduce((sum, each) => sum + each[role] / cheaper.length, 0);
  return { compute: meanOf('compute'), storage: meanOf('storage') };
}

function sumOf({ compute, storage }: CoreShares): number {
  return compute + storage;
}
