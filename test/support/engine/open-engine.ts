/**
 * Opens engines on real SQL threads. With TIDEMARK_TEST_MOVES=1, a volume gets a new assignment, and so a new core, for every
 * batch that finds it at rest. A test that then fails has found state that a move loses. With
 * TIDEMARK_TEST_SHORT_PATH=1, every batch that can runs on the main thread.
 */
import type { Engine } from '../../../compute-node/engine/api.ts';
import {
  type OpenEngineOptions,
  openEngine as openInPool,
} from '../../../compute-node/engine/volume/engine.ts';
import { EngineWorkers } from '../../../compute-node/engine/pool/engine-workers.ts';
import type { PoolLimits } from '../../../compute-node/engine/pool/limits.ts';
import { ThreadPool } from '../../../compute-node/engine/pool/thread-pool.ts';
import { eagerShortPath } from './short-path.ts';

export function startPool(workerUrl: URL, limits: Partial<PoolLimits> = {}): ThreadPool {
  return new ThreadPool(new EngineWorkers(workerUrl, false), {
    maxWaitMs: 300_000,
    maxStallMs: 300_000,
    ...limits,
  });
}

export function forceMoves({ dispatcher }: ThreadPool): void {
  const request = dispatcher.request.bind(dispatcher);
  dispatcher.request = (waiter) => {
    if (waiter.prepare()) waiter.evict();
    request(waiter);
  };
}

export async function startFirstThread(pool: ThreadPool): Promise<void> {
  pool.grow(1);
  while (pool.writers[0]?.state === 'starting') await new Promise((resolve) => setTimeout(resolve, 5));
}

export interface TestEngineOptions extends Omit<OpenEngineOptions, 'pool'> {
  readonly workerUrl: URL;
  /** Returns false to deny the engine a reader thread. */
  readonly mayTakeReader?: () => boolean;
}

/** Opens an engine in a pool of its own, which closes with it. */
export async function openEngine({
  workerUrl,
  mayTakeReader,
  ...options
}: TestEngineOptions): Promise<Engine> {
  const pool = startPool(workerUrl);
  if (process.env.TIDEMARK_TEST_MOVES === '1') forceMoves(pool);
  const takeReader = pool.takeReader.bind(pool);
  pool.takeReader = (...args) => (mayTakeReader?.() === false ? null : takeReader(...args));
  await startFirstThread(pool);
  const shortPath = process.env.TIDEMARK_TEST_SHORT_PATH === '1' ? await eagerShortPath() : undefined;
  const engine = openInPool({ shortPath, ...options, pool });
  const close = engine.close.bind(engine);
  engine.close = (reason) => close(reason).finally(() => void pool.close());
  return engine;
}
