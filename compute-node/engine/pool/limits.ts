/** The limits of the pool of SQL threads. memory-plan.ts lowers them for a small node. */
import { availableParallelism } from 'node:os';

export interface PoolLimits {
  /** The limit on writer threads. */
  readonly maxSqlThreads: number;
  /** If true, no thread ever serves a second volume. */
  readonly threadPerVolume: boolean;
  /** Work that has waited this long for a thread is refused. */
  readonly maxWaitMs: number;
  /** The work of further volumes is refused at once, because it would not get a thread in that time. */
  readonly maxWaitingVolumes: number;
  /** A statement is interrupted when it has kept the other volumes of a shared thread waiting for this long. */
  readonly maxStallMs: number;
  readonly cores: number;
  /** With 30 tables, each takes about 180 KiB, and two of the 65,530 memory mappings that Linux allows by default. */
  readonly maxAwakeVolumes: number;
  /** A volume with a small cache sleeps after this long without work. */
  readonly idleSleepMs: number;
  /** If true, a volume with a large cache sleeps only to make room. */
  readonly keepsLargeCaches: boolean;
}

export const DEFAULT_POOL_LIMITS: PoolLimits = {
  maxSqlThreads: 64,
  threadPerVolume: false,
  maxWaitMs: 15_000,
  maxWaitingVolumes: 4_096,
  maxStallMs: 5_000,
  cores: availableParallelism(),
  maxAwakeVolumes: 2_048,
  idleSleepMs: 60_000,
  keepsLargeCaches: true,
};
