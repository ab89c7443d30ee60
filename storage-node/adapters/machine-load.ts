/** Finds out whether the machine's cores are all in use, by whatever process. */
import { cpus } from 'node:os';

/** The kernel counts in ticks of 10 ms, so a shorter sample would say little. */
const SAMPLE_MS = 200;
/** A longer sample is mostly about the time before the caller's work began. */
const STALE_MS = 2_000;
const IDLE_SHARE = 0.1;

interface Times {
  readonly idleMs: number;
  readonly totalMs: number;
}

export class MachineLoad {
  readonly #read: () => Times;
  #sample: Times & { readonly atMs: number } = { idleMs: 0, totalMs: 0, atMs: Number.NEGATIVE_INFINITY };
  #isSaturated = false;

  constructor(read: () => Times = readTimes) {
    this.#read = read;
  }

  /** Takes a sample only when it is asked, so an idle node pays nothing. */
  isSaturated(nowMs: number): boolean {
    const before = this.#sample;
    if (nowMs - before.atMs < SAMPLE_MS) return this.#isSaturated;
    const { idleMs, totalMs } = this.#read();
    this.#sample = { idleMs, totalMs, atMs: nowMs };
    this.#isSaturated =
      nowMs - before.atMs < STALE_MS && idleMs - before.idleMs < (totalMs - before.totalMs) * IDLE_SHARE;
    return this.#isSaturated;
  }
}

function readTimes(): Times {
  let [idleMs, totalMs] = [0, 0];
  for (const { times } of cpus()) {
    idleMs += times.idle;
    totalMs += times.user + times.nice + times.sys + times.irq + times.idle;
  }
  return { idleMs, totalMs };
}
