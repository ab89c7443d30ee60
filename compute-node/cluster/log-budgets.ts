/** The memory that the logs of all volumes of a compute node share. memory-plan.ts sets the limits. */
import { Shares } from '../../src/base/fair-shares.ts';
import { MIB } from '../../src/base/limits.ts';

export interface LogLimits {
  /** Commits that wait for a write quorum. Beyond it, a volume that has such commits starts no further write. */
  readonly hardeningBytes: number;
  /** Durable log that a slow or absent storage node lacks. That node gets the rest from its peers. */
  readonly laggingBytes: number;
  /** Durable log that waits for the backup store. The backup gets the rest from the storage nodes. */
  readonly backlogBytes: number;
}

export const DEFAULT_LOG_LIMITS: LogLimits = {
  hardeningBytes: 128 * MIB,
  laggingBytes: 256 * MIB,
  backlogBytes: 256 * MIB,
};

/** A node that gets its backup from the cluster has planned no backlog, which then shares the log for lagging nodes. */
export function withBacklog(limits: LogLimits = DEFAULT_LOG_LIMITS): LogLimits {
  const halfBytes = Math.floor(limits.laggingBytes / 2);
  return limits.backlogBytes > 0 ? limits : { ...limits, laggingBytes: halfBytes, backlogBytes: halfBytes };
}

/** A full budget is emptied to this share, so that its holders are not sorted for every commit. */
const SHED_TO_SHARE = 3 / 4;

/** One volume's copy of log that the storage nodes have too. */
export interface KeptLog {
  /** Gives up what it can, and returns the size of the rest. */
  shed(): number;
}

/** Nothing waits for this budget. When it is spent, the volumes that hold the most give their log up. */
export class KeptLogBudget {
  readonly limitBytes: number;
  readonly #shares = new Shares<KeptLog>();
  #shedBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get usedBytes(): number {
    return this.#shares.total;
  }

  /** All log that has been given up for lack of room. */
  get shedBytes(): number {
    return this.#shedBytes;
  }

  /** Records the size of a volume's log. It may call `shed` of any log, including this one. */
  set(log: KeptLog, volume: string, bytes: number): void {
    const beforeBytes = this.usedBytes;
    this.#note(log, volume, bytes);
    if (this.usedBytes <= this.limitBytes || this.usedBytes <= beforeBytes) return;
    for (const { holder, items } of this.#shares.largestFirst()) {
      for (const [kept, keptBytes] of [...items]) {
        const leftBytes = kept.shed();
        this.#shedBytes += Math.max(0, keptBytes - leftBytes);
        this.#note(kept, holder, leftBytes);
      }
      if (this.usedBytes <= SHED_TO_SHARE * this.limitBytes) return;
    }
  }

  #note(log: KeptLog, volume: string, bytes: number): void {
    if (bytes === 0) this.#shares.delete(log);
    else this.#shares.set(log, volume, bytes);
  }
}

export class LogBudgets {
  /** Each writer adds its own part to `usedBytes`. */
  readonly hardening: { readonly limitBytes: number; usedBytes: number };
  readonly lagging: KeptLogBudget;
  readonly backlog: KeptLogBudget;

  constructor({ hardeningBytes, laggingBytes, backlogBytes }: LogLimits = DEFAULT_LOG_LIMITS) {
    this.hardening = { limitBytes: hardeningBytes, usedBytes: 0 };
    this.lagging = new KeptLogBudget(laggingBytes);
    this.backlog = new KeptLogBudget(backlogBytes);
  }
}
