/**
 * Runs suites in sequence and reports their results. Each suite has its own context, and everything that it
 * started is stopped when it ends. A failed suite appears in the report, and the others still run.
 */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUILD_VERSION } from '../src/adapters/build-info.ts';
import { isTidemarkError, messageAlone } from '../src/base/errors.ts';
import { Ending } from './ending.ts';
import { htmlPage } from './html/page.ts';
import {
  type BenchReport,
  closingText,
  commitName,
  describeMachine,
  headText,
  judge,
  outcomeText,
  type SuiteReport,
} from './report.ts';
import { type BenchHost, Stage } from './stage.ts';
import type { DescribedSuite, LoadSettings, ShortLoad, SuiteContext, SuiteOutcome } from './suite.ts';

export interface RunOptions {
  readonly suites: readonly DescribedSuite[];
  readonly isQuick: boolean;
  readonly load: LoadSettings;
  readonly shortLoad?: ShortLoad | null;
  readonly isChecked?: boolean;
  readonly peers: SuiteContext['peers'];
  readonly beside: SuiteContext['beside'];
  readonly zoneDelayMs?: number;
  readonly cases?: SuiteContext['cases'];
  readonly megabytes?: SuiteContext['megabytes'];
  /** The command line as the user typed it. */
  readonly command: string;
  /** Writes the next part of the report. */
  write(text: string): void;
  say(text: string): void;
  readonly host: BenchHost;
  /** The directory for the HTML and JSON reports, or null to write none. */
  readonly reportDirectory: string | null;
}

export async function runSuites(options: RunOptions): Promise<BenchReport> {
  const head = {
    command: options.command,
    at: new Date().toISOString(),
    machine: describeMachine(),
    release: BUILD_VERSION,
    commit: commitName(),
    isQuick: options.isQuick,
  };
  options.write(headText(head));
  const suites: SuiteReport[] = [];
  const shared = options.isQuick ? new Stage(options.host, true) : null;
  try {
    for (const suite of options.suites) {
      options.write(`\n${suite.name}: ${suite.about}\n\n`);
      suites.push(await runSuite(suite, options, shared));
    }
  } finally {
    // A failed cleanup does not invalidate the results.
    await shared?.end().catch((error: Error) => options.say(`The cleanup failed: ${error.message}`));
  }
  const report: BenchReport = { ...head, suites };
  if (options.reportDirectory !== null) savePage(options.reportDirectory, report);
  options.write(closingText(report));
  return report;
}

async function runSuite(
  suite: DescribedSuite,
  options: RunOptions,
  shared: Stage | null,
): Promise<SuiteReport> {
  const startedMs = performance.now();
  const stage = shared ?? new Stage(options.host, false);
  const scratch = join(stage.directory, suite.name);
  mkdirSync(scratch);
  const ending = new Ending();
  if (shared === null) ending.addLast(() => stage.end());
  const outcomes: SuiteOutcome[] = [];
  const found = (outcome: SuiteOutcome): void => {
    outcomes.push(outcome);
    options.write(outcomeText(outcome));
  };
  let failure: string | null = null;
  try {
    found(await suite.run({ ...contextFor(options, stage, scratch, ending), found }));
  } catch (error) {
    failure = failureText(error);
  }
  try {
    await ending.run();
  } catch (error) {
    failure ??= `the cleanup failed: ${failureText(error)}`;
  }
  if (failure !== null) options.write(`  FAILED: ${failure}\n`);
  return {
    suite: suite.name,
    about: suite.about,
    tookSeconds: Math.round((performance.now() - startedMs) / 100) / 10,
    tables: outcomes.flatMap(({ tables }) => tables),
    charts: outcomes.flatMap(({ charts = [] }) => charts),
    targets: judge(outcomes.flatMap(({ targets }) => targets)),
    results:
      outcomes.length > 1
        ? Object.assign({}, ...outcomes.map(({ results }) => results))
        : (outcomes[0]?.results ?? null),
    summary: outcomes.flatMap(({ summary = [] }) => summary),
    failure,
  };
}

function failureText(error: unknown): string {
  if (isTidemarkError(error) && error.nextStep !== undefined) {
    return `${messageAlone(error.message, error.nextStep)}. ${error.nextStep}`;
  }
  return error instanceof Error ? error.message : String(error);
}

function contextFor(
  options: RunOptions,
  stage: Stage,
  scratch: string,
  ending: Ending,
): Omit<SuiteContext, 'found'> {
  const { isQuick, load, shortLoad = null, peers, beside, zoneDelayMs = 0, cases = null, say } = options;
  return {
    isQuick,
    load,
    shortLoad,
    isChecked: options.isChecked === true,
    scratch,
    peers,
    beside,
    zoneDelayMs,
    cases,
    megabytes: options.megabytes ?? null,
    say,
    closeLater: (close) => ending.add(close),
    cluster: async (shape = {}) => {
      if (shape.isApart !== true) return stage.cluster(shape);
      const cluster = await stage.clusterApart(shape);
      ending.add(() => cluster.stop());
      return cluster;
    },
    withCluster: async (shape, work) => {
      const cluster = await stage.clusterApart(shape);
      try {
        return await work(cluster);
      } finally {
        await cluster.stop();
        if (cluster.own !== null) rmSync(cluster.own.directory, { recursive: true, force: true });
      }
    },
    keep: (name, make) =>
      stage.keep(name, () => make({ say, closeLater: (close) => stage.ending.add(close) })),
  };
}

function savePage(directory: string, report: BenchReport): void {
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, 'index.html'), htmlPage(report));
  writeFileSync(join(directory, 'report.json'), `${JSON.stringify(report, null, 2)}\n`);
}
