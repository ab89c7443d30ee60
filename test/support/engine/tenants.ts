/** Volumes in memory that share one pool of real SQL threads. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Engine, EngineConnection, EngineLimits, SqlValue } from '../../../compute-node/engine/api.ts';
import { type OpenEngineOptions, openEngine } from '../../../compute-node/engine/volume/engine.ts';
import type { PoolLimits } from '../../../compute-node/engine/pool/limits.ts';
import type { ThreadPool } from '../../../compute-node/engine/pool/thread-pool.ts';
import { stepOf, testLimits } from './core-harness.ts';
import { MemoryVolume } from './memory-volume.ts';
import { startPool } from './open-engine.ts';

/** A value that takes long enough to move its statement to a reader thread. */
export const SLOW_ONE =
  '(WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 300000) SELECT min(i) FROM n)';
const HOUR_MS = 3_600_000;

export interface Tenant {
  readonly volume: MemoryVolume;
  readonly engine: Engine;
  readonly connection: EngineConnection;
  readonly ended: Error[];
  /** Runs a statement on `connection`, and returns all its values. */
  run(sql: string): Promise<SqlValue[]>;
}

/** Mutants run without Vitest, which until.ts needs. */
export async function until(holds: () => boolean): Promise<void> {
  while (!holds()) await sleep(5);
}

export async function valuesOf(connection: EngineConnection, sql: string): Promise<SqlValue[]> {
  const values: SqlValue[] = [];
  let error: string | null = null;
  await connection.run([stepOf(sql)], {
    consistency: 'strong',
    onEvent: (event) => {
      if (event.kind === 'rows') values.push(...event.rows.flat());
      if (event.kind === 'step-error') error = `${event.error.code}: ${event.error.message}`;
    },
  });
  if (error !== null) throw new Error(error);
  return values;
}

export class Tenants {
  readonly pool: ThreadPool;
  readonly #engines: Engine[] = [];

  constructor(workerUrl: URL, limits: Partial<PoolLimits> = {}) {
    this.pool = startPool(workerUrl, { keepsLargeCaches: false, ...limits });
  }

  /** A new volume gets the table `t`. */
  async open(
    options: Pick<OpenEngineOptions, 'others' | 'readonlyReason' | 'newCacheFile' | 'shortPath'> & {
      volume?: MemoryVolume;
      limits?: Partial<EngineLimits>;
    } = {},
  ): Promise<Tenant> {
    const { volume = new MemoryVolume() } = options;
    const ended: Error[] = [];
    const limits = { ...testLimits, busyTimeoutMs: 60_000, ...options.limits };
    const engine = openEngine({
      ...options,
      volume,
      limits,
      pool: this.pool,
      onEnded: (reason) => ended.push(reason),
    });
    this.#engines.push(engine);
    const connection = await engine.connect({ readonly: false });
    if (volume.headLsn === 0) await valuesOf(connection, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    return { volume, engine, connection, ended, run: (sql) => valuesOf(connection, sql) };
  }

  /** Takes every volume's assignment in a writer thread away. */
  unassignment(): Promise<unknown> {
    return until(() => this.pool.writers.every((thread) => thread.evictAll()));
  }

  /** Lets an hour pass for the volumes that are awake, until only `awake` of them are left. */
  sleep(awake = 0): Promise<unknown> {
    return until(() => {
      this.pool.awake.tick(performance.now() + HOUR_MS);
      this.pool.awake.tick(performance.now());
      return this.pool.awake.size <= awake;
    });
  }

  async closeVolumes(): Promise<void> {
    await Promise.all(this.#engines.splice(0).map((engine) => engine.close()));
  }

  async close(): Promise<void> {
    await this.closeVolumes();
    await this.pool.close();
  }
}
