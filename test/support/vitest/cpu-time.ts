/** Notes the CPU time of each test file for file-report.ts, with that of the child processes that have ended. */
import { readFileSync } from 'node:fs';
import { afterAll } from 'vitest';

/** Linux reports CPU times in hundredths of a second. */
const TICK_MS = 10;

function cpuMs(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8');
  // These fields are utime, stime, cutime and cstime. The name before them may contain spaces.
  const times = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12, 16);
  return times.reduce((sum, ticks) => sum + Number(ticks) * TICK_MS, 0);
}

if (process.platform === 'linux') {
  const startMs = cpuMs();
  // biome-ignore lint/correctness/noEmptyPattern: Vitest requires a pattern for the fixtures.
  afterAll(({}, file) => {
    Object.assign(file.meta, { cpuMs: cpuMs() - startMs });
  });
}
