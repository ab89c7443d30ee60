/** Runs .ci/steps.sh with stub commands. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';

const STEPS = resolve(import.meta.dirname, '../../../.ci/steps.sh');

function run(script: string): { status: number | null; stdout: string } {
  const cwd = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const args = ['-c', `set -euo pipefail; source "$0"; ${script}`, STEPS];
  return spawnSync('bash', args, { cwd, encoding: 'utf8' });
}

describe.runIf(process.platform === 'linux')('a CI run', () => {
  it("passes if every step does, and shows each step's output and duration", () => {
    const { status, stdout } = run(
      'in_background b echo behind; required step a echo ahead; await_background b',
    );
    expect(status).toBe(0);
    for (const line of [/^ahead$/m, /^behind$/m, / s\ta$/m, / s\tb$/m, /=== passed in .*\n$/])
      expect(stdout).toMatch(line);
  });

  it('goes on after failures, and ends with all of them', () => {
    const { status, stdout } = run(`
      in_background b bash -c 'exit 4'
      step a bash -c 'echo "some test" >> "$TIDEMARK_TEST_REPORT/failed-tests.txt"; exit 3'
      required step needed true
      await_background b
      step last echo reached`);
    expect(status).toBe(1);
    expect(stdout).toMatch(/^reached$/m);
    expect(stdout).toContain('some test\n=== failed steps\na (exit code 3)\nb (exit code 4)\n=== FAILED');
  });

  it.each([
    ['a required step fails', 'required step install false', 'install (exit code 1)'],
    [
      'a required background step fails',
      'in_background b false; required await_background b',
      'b (exit code 1)',
    ],
    ['a command outside the steps fails', 'false', 'the script itself (exit code 1)'],
    ['it is terminated', 'kill $$', 'the script itself (exit code 143)'],
    ['a background step is left over', 'in_background b sleep 600; exit 0', 'b (stopped)'],
  ])('ends and fails if %s', (_, script, failure) => {
    const { status, stdout } = run(`${script}; step later echo reached`);
    expect(status).toBe(1);
    expect(stdout).toContain(`=== failed steps\n${failure}\n`);
    expect(stdout).not.toContain('reached');
  });

  it('runs only what the plan has, and fails if it omits any of that', () => {
    const { status, stdout } = run(`
      printf 'step\\ta b\\ne2e\\tone\\nmodels\\ttwo\\n' > "$TIDEMARK_TEST_REPORT/plan.tsv"
      npx() { echo "$*"; printf '1\\t1\\tone (e2e)\\n' >> "$TIDEMARK_TEST_REPORT/files.tsv"; }
      if_planned step 'a b' printenv TIDEMARK_TEST_STEP
      if_planned step a echo reached
      step some planned_tests e2e faults
      step none planned_tests faults
      step check nothing_omitted`);
    expect(status).toBe(1);
    expect(stdout.match(/^(?:a b|reached|vitest.*|planned.*)$/gm)).toEqual([
      'a b',
      'vitest run --project=e2e --project=faults one',
      'planned, but not run: two',
    ]);
  });

  it('lists the ten slowest files', () => {
    const { stdout } = run(`printf '%s.5\\t1\\tfile\\n' {1..12} >> "$TIDEMARK_TEST_REPORT/files.tsv"`);
    expect(stdout.match(/^\d+(?=\.5\t)/gm)?.map(Number)).toEqual([12, 11, 10, 9, 8, 7, 6, 5, 4, 3]);
  });
});
