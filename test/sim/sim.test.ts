/**
 * Runs the simulator as a test: 50 seeds in `npm test`. The deep tier runs 1,000 seeds, some of them twice,
 * and a few mutants chosen by the commit. The simulator runs compiled, as in `npm run sim`, and reports
 * progress on stderr.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';

const ROOT = join(import.meta.dirname, '../..');
const TSC = join(ROOT, 'node_modules/typescript/bin/tsc');
const MAIN = join(ROOT, 'build/sim/test/sim/main.js');
/** This only ends a hang. The seeds take two or three minutes on two idle cores. */
const TIMEOUT_MS = 1_800_000;

const isDeep = process.env.TIDEMARK_TEST_TIER !== 'quick';
const SEEDS = isDeep ? 1_000 : 50;

describe('the simulator', () => {
  beforeAll(() => run(TSC, '-p', 'test/sim/tsconfig.json'));

  it(`finds nothing wrong in ${SEEDS} seeds`, { timeout: TIMEOUT_MS }, () => sim('--seeds', String(SEEDS)));

  if (!isDeep) return;

  it('repeats the same events for the same seed in another process', { timeout: TIMEOUT_MS }, () =>
    sim('determinism', '--seeds', '5', '--from', '7'),
  );

  it('catches a sample of mutants', { timeout: TIMEOUT_MS }, () =>
    sim('mutants', '--sample', '4', '--within-s', '60'),
  );
});

function sim(...args: readonly string[]): Promise<void> {
  return run(MAIN, ...args);
}

/** Runs a script, forwards its output, and fails unless it exits with 0. */
async function run(script: string, ...args: readonly string[]): Promise<void> {
  const child = spawn(process.execPath, [script, ...args], { cwd: ROOT, stdio: ['ignore', 'pipe', 'pipe'] });
  let output = '';
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString();
  });
  child.stderr.pipe(process.stderr);
  const code = await new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', resolve);
  });
  process.stdout.write(output);
  expect(code, output).toBe(0);
}
