/** The limits of the pool of SQL threads. memory-plan.ts lowers them for a small node. */

export interface PoolLimits {
  /** The limit on writer threads. */
  readonly maxSqlThreads: number;
  /** If true, no thread ever serves a second volume. */
  readonly threadPerVolume: boolean;
  /** Work that has waited this long for a thread is refused. */
  readonly maxWaitMs: number;
  /** Each has three memory mappings, of the 65,530 that Linux allows a process by default. */
  readonly maxAwakeVolumes: number;
  /** If true, a volume with a large cache sleeps only to make room. */
  readonly keepsLargeCaches: boolean;
}

export const DEFAULT_POOL_LIMITS: PoolLimits = {
  maxSqlThreads: 64,
  threadPerVolume: false,
  maxWaitMs: 15_000,
  maxAwakeVolumes: 2_048,
  keepsLargeCaches: true,
};
