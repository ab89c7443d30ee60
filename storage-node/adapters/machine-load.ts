/** Finds out whether the machine's cores are all in use, by whatever process. */
import { readFileSync } from 'node:fs';
import { cpus } from 'node:os';

/** The kernel counts in ticks of 10 ms, so a shorter sample would say little. */
const SAMPLE_MS = 200;
/** A longer sample is mostly about the time before the caller's work began. */
const STALE_MS = 2_000;
const IDLE_SHARE = 0.1;

type CoreTimes = Readonly<Record<'user' | 'nice' | 'sys' | 'idle', number>>;
const NO_TIMES: CoreTimes = { user: 0, nice: 0, sys: 0, idle: 0 };

/** The times of all cores together, in any one unit. */
interface Times {
  readonly idle: number;
  readonly total: number;
}

export class MachineLoad {
  readonly #read: () => Times;
  #sample: Times & { readonly atMs: number } = { idle: 0, total: 0, atMs: Number.NEGATIVE_INFINITY };
  #isSaturated = false;

  constructor(read: () => Times = readTimes) {
    this.#read = read;
  }

  /** Takes a sample only when it is asked, so an idle node pays nothing. */
  isSaturated(nowMs: number): boolean {
    const before = this.#sample;
    if (nowMs - before.atMs < SAMPLE_MS) return this.#isSaturated;
    const { idle, total } = this.#read();
    this.#sample = { idle, total, atMs: nowMs };
    this.#isSaturated =
      nowMs - before.atMs < STALE_MS && idle - before.idle < (total - before.total) * IDLE_SHARE;
    return this.#isSaturated;
  }
}

/** Time at a low priority counts as idle, because such work gives way too. */
function readTimes(): Times {
  // On Linux, `cpus` also reads each core's frequency, which can take many milliseconds.
  const { user, nice, sys, idle } = process.platform === 'linux' ? linuxTimes() : summedTimes();
  return { idle: idle + nice, total: user + nice + sys + idle };
}

function linuxTimes(): CoreTimes {
  try {
    const [line = ''] = readFileSync('/proc/stat', 'latin1').split('\n', 1);
    const [user = 0, nice = 0, sys = 0, idle = 0, waiting = 0] = line.split(/ +/).slice(1).map(Number);
    return { user, nice, sys, idle: idle + waiting };
  } catch {
    return NO_TIMES;
  }
}

function summedTimes(): CoreTimes {
  const all = cpus();
  const sum = (kind: keyof CoreTimes): number => all.reduce((total, { times }) => total + times[kind], 0);
  return { user: sum('user'), nice: sum('nice'), sys: sum('sys'), idle: sum('idle') };
}
