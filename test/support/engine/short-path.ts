/** A short path that takes every batch that it can, whatever the clock says. */
import type { ShortLimits } from '../../../compute-node/engine/short-path/limits.ts';
import { ShortPath } from '../../../compute-node/engine/short-path/short-path.ts';
import { type Logger, silentLogger } from '../../../src/adapters/logger.ts';

const NEVER = Number.POSITIVE_INFINITY;
export const EAGER: Partial<ShortLimits> = {
  attemptMs: NEVER,
  schemaMs: NEVER,
  slowMs: NEVER,
  barMs: 0,
  wastedShare: 1e9,
  addedShare: 1e9,
  turnMs: NEVER,
  loadedAfter: 0,
  admittedAfter: 1,
  cores: 1,
};

/** A SQL thread of this process must have started. */
export async function eagerShortPath(limits: Partial<ShortLimits> = {}, logger: Logger = silentLogger) {
  const path = new ShortPath({ ...EAGER, ...limits }, logger);
  await path.load();
  return path;
}

/** Returns the names of the counts that `work` has raised. */
export async function outcomesOf(counts: Readonly<Record<string, number>>, work: () => Promise<unknown>) {
  const before = { ...counts };
  await work();
  return Object.keys(counts)
    .filter((name) => counts[name] !== before[name])
    .join();
}
