/** Runs the simulator from a test: compiled, as in `npm run sim`. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { expect } from 'vitest';

const ROOT = join(import.meta.dirname, '../../..');

/** This only ends a hang. In CI, the seeds run at the lowest priority beside other tiers. */
export const SIM_TIMEOUT_MS = 3_600_000;

/** The build is incremental, so it does not rewrite the files of a simulator that is already running. */
export function compileSim(): Promise<void> {
  return run(join(ROOT, 'node_modules/typescript/bin/tsc'), '-p', 'test/tsconfig.build.json');
}

export function sim(...args: readonly string[]): Promise<void> {
  return run(join(ROOT, 'build/test/test/sim/main.js'), ...args);
}

/** Runs a script, logs its output, and fails unless it exits with 0. */
async function run(script: string, ...args: readonly string[]): Promise<void> {
  const child = spawn(process.execPath, [script, ...args], { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
  const code = await new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
  expect(code, output).toBe(0);
  if (output !== '') console.log(output);
}
