/** The benchmark runs behind the published figures, and their committed reports. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BenchReport } from '../../bench/report.ts';

/** The arguments after each suite's name. A number after the name marks a repeat. */
export const RUNS = {
  quorum: [],
  zones: ['--quick'],
  tracker: [],
  select: ['--quick'],
  applications: ['--cases', 'site', '--clients', '16'],
  'quorum-2': [],
  writers: ['--quick'],
  scan: ['--cases', 'statements', '--seconds', '0.6', '--warm-up', '0.2', '--rounds', '5'],
  spread: ['--quick'],
  'quorum-3': [],
  design: ['--quick', '--megabytes', '300'],
  bulk: ['--cases', 'history,restart,scan,refill,rewrite'],
  failover: ['--quick'],
  proxy: ['--quick'],
  overload: ['--storage-processes', '1'],
} as const satisfies Record<string, readonly string[]>;

export type RunName = keyof typeof RUNS;
export const RUN_NAMES = Object.keys(RUNS) as RunName[];

export function argumentsOf(name: RunName): readonly string[] {
  return [name.replace(/-\d$/, ''), ...RUNS[name]];
}

/** Returns the command that a reader can repeat, and the arguments with which Node.js runs it in a built checkout. */
export function commandOf(name: RunName): { readonly text: string; readonly args: readonly string[] } {
  const own = argumentsOf(name);
  return own[0] === 'quorum'
    ? { text: `tidemark bench ${own.join(' ')}`, args: ['dist/cli/main.js', 'bench', ...own] }
    : { text: `npm run bench -- ${own.join(' ')}`, args: ['scripts/bench.mjs', ...own] };
}

export function reportPath(name: RunName): string {
  return join(import.meta.dirname, 'reports', `${name}.json`);
}

export function reportOf(name: RunName): BenchReport {
  return JSON.parse(readFileSync(reportPath(name), 'utf8'));
}

export function resultsOf<Results>(name: RunName): Results {
  return reportOf(name).suites[0]?.results as Results;
}
