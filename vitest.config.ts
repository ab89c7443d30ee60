/** The test tiers, as Vitest projects. docs/internals/testing.md says which command runs which. */
import { readdirSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import { FileReport } from './test/support/vitest/file-report.ts';
import { LongestFirst } from './test/support/vitest/longest-first.ts';
import { POLL_TIMEOUT_MS } from './test/support/poll-timeout.ts';
import { SLOW_FILES } from './test/support/vitest/slow-files.ts';

const testsIn = (...folders: string[]): string[] => folders.map((folder) => `test/${folder}/**/*.test.ts`);

const UNITS = testsIn('unit', 'golden', 'interaction', 'contract', 'smoke', 'sim/mutants');
const E2E = testsIn('e2e', 'console');
const FAULTS = [
  ...testsIn('fuzz'),
  'test/integration/chaos-*.test.ts',
  'test/integration/faults.test.ts',
  'test/sim/mutant-sample.test.ts',
];
const SIMULATOR = ['test/sim/sim.test.ts'];
/** This file replaces a module, which needs Vite's module runner. */
const MOCKING = ['test/integration/deployment-rules.test.ts'];
const sourceOf = (path: string): string => readFileSync(join(import.meta.dirname, path), 'utf8');
/** `npm test` runs a tenth of these files' random cases, and the deep tier runs all of them. */
const PROPERTIES = ['test/unit', 'test/contract']
  .flatMap((folder) =>
    readdirSync(join(import.meta.dirname, folder), { recursive: true, encoding: 'utf8' }).map(
      (path) => `${folder}/${path}`,
    ),
  )
  .filter((path) => path.endsWith('.test.ts'))
  .filter((path) => /fast-check|scaledRuns|fullRuns|kv-store-suite\.ts/.test(sourceOf(path)));
/** Only the deep tier runs these files. Those with `fullRuns` would repeat the same cases there. */
const DEEP_ONLY = [...SLOW_FILES, ...PROPERTIES.filter((path) => sourceOf(path).includes('fullRuns('))];
const DEEP = [...new Set([...PROPERTIES, ...DEEP_ONLY])];
/** These files test pure cores and models. They read no real clock, so they pass however slowly they run. */
const MODELS = DEEP.filter((path) =>
  /^test\/unit\/(?:storage-node\/core|checkers|src\/(?:log|quorum|register|timeline)|compute-node\/balance)\//.test(
    path,
  ),
);

/**
 * Node.js runs the sources itself if it can strip types, because Vite's module runner slows every call between
 * modules. Files that are run this way cannot use `vi.mock` or `vi.resetModules`.
 */
const NATIVE = {
  experimental: { viteModuleRunner: !Reflect.get(process.features, 'typescript'), nodeLoader: false },
};

/**
 * A new process for each small file would take longer than its tests. A shared process has a large heap, which V8
 * would collect in full after every few instances of SQLite. Only V8 13 (Node.js 24) gets the second flag.
 */
const SHARED_WORKERS = {
  isolate: false,
  execArgv: [
    '--initial-old-space-size=256',
    ...(process.versions.v8.startsWith('13.') ? ['--external-memory-accounted-in-global-limit'] : []),
  ],
};

/** CI runs these projects beside the others, where they may have to wait long for a core. */
const IN_IDLE_TIME = {
  setupFiles: ['test/support/vitest/low-priority.ts'],
  testTimeout: 3_600_000,
  hookTimeout: 3_600_000,
};

/** The directory in which .ci/run collects each file's times and failures. */
const REPORT = process.env.TIDEMARK_TEST_REPORT;
/** `npm test` prints only progress, failures and the summary. A flag for this would also replace CI's reporter. */
const REPORTER = process.env.npm_lifecycle_event === 'test' ? 'dot' : 'default';

/** A file that drives a cluster waits for it about a third of the time, so more files run than there are cores. */
const CLUSTER_WORKERS = Math.floor(availableParallelism() * 1.5);

/** Projects that are run together take turns. Those with the same turn share their workers. */
function tier(
  name: string,
  turn: number,
  test: TestProjectInlineConfiguration['test'],
): TestProjectInlineConfiguration {
  return { extends: true, test: { name, sequence: { groupOrder: turn }, ...NATIVE, ...test } };
}

export default defineConfig({
  test: {
    // These timeouts only end what hangs: a busy machine takes long for what takes seconds.
    testTimeout: 300_000,
    hookTimeout: 300_000,
    expect: { poll: { timeout: POLL_TIMEOUT_MS } },
    pool: 'forks',
    maxWorkers: '100%',
    sequence: { sequencer: LongestFirst },
    // Node.js loads the built package itself, as it does for users. Transforming it takes many seconds.
    server: { deps: { external: [/\/dist\//] } },
    // The tests start thousands of processes, and this saves a third of each start.
    env: { NODE_COMPILE_CACHE: join(import.meta.dirname, 'build/compile-cache') },
    setupFiles: [
      'test/support/vitest/property-seed.ts',
      'test/support/vitest/compile-cache.ts',
      'test/support/vitest/cpu-time.ts',
      'test/support/vitest/equal-bytes.ts',
    ],
    reporters: [REPORTER, ...(REPORT ? [new FileReport(REPORT)] : [])],
    projects: [
      tier('quick', 0, {
        ...SHARED_WORKERS,
        include: [...UNITS, ...SIMULATOR],
        exclude: DEEP_ONLY,
        // These files wait for timers and disks about a quarter of the time.
        maxWorkers: availableParallelism() + 1,
        env: {
          TIDEMARK_TEST_TIER: 'quick',
          TIDEMARK_PROPERTY_SCALE: process.env.TIDEMARK_PROPERTY_SCALE ?? '0.1',
        },
      }),
      // This tier takes every file that no other names, so a new folder cannot be forgotten.
      tier('integration', 1, {
        maxWorkers: CLUSTER_WORKERS,
        include: ['test/**/*.test.ts'],
        exclude: [...UNITS, ...E2E, ...DEEP_ONLY, ...FAULTS, ...SIMULATOR, ...MOCKING, '**/node_modules/**'],
      }),
      tier('integration-mocking', 1, {
        maxWorkers: CLUSTER_WORKERS,
        include: MOCKING,
        experimental: { viteModuleRunner: true },
      }),
      tier('e2e', 1, { maxWorkers: CLUSTER_WORKERS, include: E2E }),
      tier('properties', 2, { ...SHARED_WORKERS, include: DEEP, exclude: MODELS }),
      // Each of the remaining files keeps every core busy, so they run one at a time.
      tier('faults', 3, { include: FAULTS, maxWorkers: 1 }),
      tier('models', 4, { ...SHARED_WORKERS, ...IN_IDLE_TIME, include: MODELS }),
      tier('simulator', 4, { ...IN_IDLE_TIME, include: SIMULATOR }),
    ],
  },
});
