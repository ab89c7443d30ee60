/**
 * What a benchmark is to the harness: a name, one line about it, and a function that measures and says what
 * it found: tables, charts and targets. A suite is one file under suites/; it starts nothing by itself but
 * asks its context, so that what it started ends with it.
 */
import type { ClusterNode } from '../src/register/values.ts';
import type { WsTarget } from './drivers/ws.ts';
import type { Target } from './target.ts';

export interface Suite {
  readonly name: string;
  /** One line, for lists and headings. */
  readonly about: string;
  run(context: SuiteContext): Promise<SuiteOutcome>;
}

export interface SuiteOutcome {
  readonly tables: readonly Table[];
  readonly charts?: readonly Chart[];
  readonly targets: readonly Target[];
  /** Everything measured, for programs: goes into the JSON report as it is. */
  readonly results: unknown;
}

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** Explains how to read the table. It may have several lines. */
  readonly note?: string;
}

export interface Chart {
  readonly title: string;
  readonly xLabel: string;
  readonly yLabel: string;
  /** Logarithmic axes. */
  readonly xLog?: boolean;
  readonly yLog?: boolean;
  readonly series: readonly ChartSeries[];
}

export interface ChartSeries {
  readonly name: string;
  readonly points: readonly (readonly [x: number, y: number])[];
}

export interface SuiteContext {
  /** Short phases, small tables, and only what a target needs: the whole run in ten minutes. */
  readonly isQuick: boolean;
  readonly load: LoadSettings;
  /** Replaces `load` in a suite that has a one-minute form. Null with --quick or --full. */
  readonly shortLoad: ShortLoad | null;
  /** A directory of the suite's own, removed afterwards. */
  readonly scratch: string;
  /** What goes on, for whoever waits. */
  say(text: string): void;
  /**
   * Something found before the end: told at once, and kept should the rest fail. Its `results` are an object,
   * whose fields join those of the suite.
   */
  found(outcome: SuiteOutcome): void;
  /** Started when first asked for; one for all suites with --quick (stage.ts). */
  cluster(options?: ClusterOptions): Promise<BenchCluster>;
  /** Closed when the suite ends, last first, before the cluster. */
  closeLater(close: () => Promise<void> | void): void;
  /** Made when first asked for under this name, and there as long as the cluster. */
  keep<T>(name: string, make: (lasting: Lasting) => Promise<T>): Promise<T>;
  /**
   * What to do about PostgreSQL, etcd and dqlite: leave them out, measure those that are there, or install
   * what is missing first.
   */
  readonly peers: 'none' | 'present' | 'install';
  /** A built checkout of another release, to be compared with; null: none. */
  readonly beside: string | null;
}

/** For what outlives a suite. */
export type Lasting = Pick<SuiteContext, 'closeLater' | 'say'>;

export interface LoadSettings {
  /** Clients at once; null: as the suite thinks fit. */
  readonly clients: readonly number[] | null;
  readonly durationMs: number;
  readonly warmUpMs: number;
  /** How often each contender has its turn. */
  readonly rounds: number;
}

export interface ShortLoad extends LoadSettings {
  /** Whether rounds may be skipped to end on time. False when flags set the amount of work. */
  readonly isTimeLimited: boolean;
}

export interface ClusterOptions {
  /** Storage nodes only: the suite brings its own compute node. */
  readonly withoutCompute?: boolean;
  /** Of a cluster that is the suite's own; absent: one. */
  readonly computeNodes?: number;
  /** Of a cluster that is the suite's own; absent: one for each storage node. */
  readonly storageProcesses?: number;
  /** More variables for every process of a cluster that is the suite's own. */
  readonly env?: Readonly<Record<string, string>>;
  /** More flags of the compute node. */
  readonly computeArgs?: readonly string[];
  /** The suite's own in any case, and gone when it ends. */
  readonly isApart?: boolean;
}

/**
 * Six storage nodes and a compute node, each a process; or somebody's cluster at --url, of which no more is
 * known than its address.
 */
export interface BenchCluster {
  /** Of the compute node, volume `main`; null without one. */
  readonly target: WsTarget | null;
  /** Null: not ours. */
  readonly own: OwnCluster | null;
}

export interface OwnCluster {
  readonly nodes: readonly ClusterNode[];
  readonly directory: string;
  /** The first is the target's. */
  readonly computeUrls: readonly string[];
  /** By name: the storage nodes' ids, `compute`, `compute-2`. */
  pid(name: string): number;
  /** Of all processes with storage nodes. */
  readonly storagePids: readonly number[];
  /** A fresh process on the same storage nodes: what it had in memory is gone. */
  restartCompute(): Promise<void>;
  /** Those that were killed start again now. */
  reviveCompute(): void;
}
