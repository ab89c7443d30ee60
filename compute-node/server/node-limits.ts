/** Turns a compute node's settings and its memory plan into the limits of its engines, sessions and client protocol. */
import { tmpdir } from 'node:os';
import { resolve } from 'node:path';
import { existsSync, readFileSync } from 'node:fs';
import { scaledToMemory } from '../../src/adapters/process-memory.ts';
import { DEFAULT_COMMIT_TIMEOUT_MS, MAX_SQL_BYTES, MIB } from '../../src/base/limits.ts';
import type { EngineLimits } from '../engine/api.ts';
import type { PoolLimits } from '../engine/pool/limits.ts';
import type { ShortLimits } from '../engine/short-path/limits.ts';
import type { MemoryPlan, MemorySettings } from '../memory-plan.ts';
import { DEFAULT_SESSION_LIMITS, type SessionLimits } from '../session/limits.ts';
import { DEFAULT_HRANA_LIMITS, type HranaLimits } from './transport/limits.ts';

const PROCESS_LIMITS = '/proc/self/limits';

export interface EngineSettings extends MemorySettings {
  readonly commitTimeoutMs?: number;
  readonly statementTimeoutMs?: number;
  readonly transactionTimeoutMs?: number;
  readonly busyTimeoutMs?: number;
  /** The place and the quota of scratch files. */
  readonly tempDir?: string;
  readonly tempBytes?: number;
  readonly maxConnections?: number;
  readonly maxSockets?: number;
  readonly keepAliveMs?: number;
  /** If false, small statements run in SQL threads too. */
  readonly shortPath?: boolean;
}

export function engineLimits(settings: EngineSettings, plan: MemoryPlan): EngineLimits {
  return {
    pageCacheBytes: plan.pageCacheBytes,
    cacheMemoryBytes: plan.cacheMemoryBytes,
    maxTransactionBytes: settings.maxTransactionBytes ?? null,
    transactionMemoryBytes: plan.transactionMemoryBytes,
    tempDirectory: resolve(settings.tempDir ?? tmpdir()),
    tempBytes: settings.tempBytes ?? null,
    sqlMemoryBytes: plan.sqlMemoryBytes,
    statementTimeoutMs: settings.statementTimeoutMs ?? 0,
    busyTimeoutMs: settings.busyTimeoutMs ?? 5_000,
    writableTimeoutMs: settings.commitTimeoutMs ?? DEFAULT_COMMIT_TIMEOUT_MS,
    transactionTimeoutMs: settings.transactionTimeoutMs ?? 300_000,
    // This limit does not depend on the memory, because SQLite could not read a stored value that exceeds it.
    maxRowBytes: 64 * MIB,
    maxSqlBytes: MAX_SQL_BYTES,
    maxConnections: settings.maxConnections ?? 10_000,
  };
}

export function hranaLimits({ requestsBytes, resultsBytes, allowance }: MemoryPlan): HranaLimits {
  const full = DEFAULT_HRANA_LIMITS;
  const scaled = (bytes: number): number => scaledToMemory(bytes, allowance.scale);
  return {
    ...full,
    maxRequestBytes: scaled(full.maxRequestBytes),
    maxBufferedRequestBytes: requestsBytes,
    maxResponseBytes: scaled(full.maxResponseBytes),
    maxBufferedResponseBytes: resultsBytes,
    // One WebSocket is paused before it can exhaust the budget.
    maxOutstandingRequestBytes: Math.min(scaled(full.maxOutstandingRequestBytes), requestsBytes / 2),
    maxSocketBufferBytes: scaled(full.maxSocketBufferBytes),
  };
}

/** Leaves a quarter of the file descriptors to cache files, scratch files and other nodes. Only Linux shows the limit. */
export function socketLimit({ allowance }: MemoryPlan): number {
  const limits = existsSync(PROCESS_LIMITS) ? readFileSync(PROCESS_LIMITS, 'utf8') : '';
  const descriptors = Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
  return Math.floor(Math.min(DEFAULT_HRANA_LIMITS.maxSockets * allowance.scale, 0.75 * descriptors));
}

export function sessionLimits({ allowance }: MemoryPlan): SessionLimits {
  const full = DEFAULT_SESSION_LIMITS;
  return { ...full, maxStreams: Math.floor(full.maxStreams * allowance.scale) };
}

/** Volumes that must not share a thread do not share the main thread either. */
export function shortLimits({ shortPath = true }: EngineSettings, plan: MemoryPlan): Partial<ShortLimits> {
  return { memoryBytes: shortPath && !plan.threadPerVolume ? plan.mainThreadSqlBytes : 0 };
}

export function poolLimits({
  maxSqlThreads,
  threadPerVolume,
  maxAwakeVolumes,
}: MemoryPlan): Partial<PoolLimits> {
  return { maxSqlThreads, threadPerVolume, maxAwakeVolumes };
}
