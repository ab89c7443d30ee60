/** The seed of sampled tests. It changes with each commit, and one commit always runs the same sample. */
import { spawnSync } from 'node:child_process';

/** SEED overrides it. Outside a Git checkout it is 1. */
export function commitSeed(): number {
  if (process.env.SEED) return Number(process.env.SEED);
  const { stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { encoding: 'utf8' });
  return Number.parseInt(stdout?.slice(0, 6) ?? '', 16) || 1;
}
