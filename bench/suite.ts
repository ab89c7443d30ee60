/**
 * The interface between the harness and a suite: a name, and a function that returns tables, charts and
 * targets. Each suite is one file under suites/ or features/. It starts resources only through its context, so that they
 * are stopped when it ends.
 */
import type { ClusterNode } from '../src/register/values.ts';
import type { WsTarget } from './drivers/ws.ts';
import type { Target } from './target.ts';

export interface Suite {
  readonly name: string;
  /** One line, for the list of suites and for headings. */
  readonly about: string;
  /** The options of `npm run bench` that apply to this suite but not to all. */
  readonly takes?: readonly (keyof SuiteChoices)[];
  run(context: SuiteContext): Promise<SuiteOutcome>;
}

/** The options that only `npm run bench` has. */
export interface SuiteChoices {
  readonly cases?: readonly string[];
  /** The size of the data. */
  readonly megabytes?: number;
  /** A built checkout of another release to compare with. */
  readonly beside?: string;
}

export interface SuiteOutcome {
  readonly tables: readonly Table[];
  readonly charts?: readonly Chart[];
  readonly targets: readonly Target[];
  /** The raw measurements, which go into the JSON report unchanged. */
  readonly results: unknown;
  /** The answer in plain sentences, which the report prints last. */
  readonly summary?: readonly string[];
}

export interface Table {
  readonly title: string;
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** Explains how to read the table. It may have several lines. */
  readonly note?: string;
  /** True for a table that only the JSON and HTML reports show. */
  readonly isDetail?: boolean;
}

export interface Chart {
  readonly title: string;
  readonly xLabel: string;
  readonly yLabel: string;
  /** True for a logarithmic axis. */
  readonly xLog?: boolean;
  readonly yLog?: boolean;
  readonly series: readonly ChartSeries[];
}

export interface ChartSeries {
  readonly name: string;
  readonly points: readonly (readonly [x: number, y: number])[];
}

export interface SuiteContext extends SuiteChoices {
  /** Selects short phases, small tables and only what targets need. */
  readonly isQuick: boolean;
  readonly load: LoadSettings;
  /** Replaces `load` in a suite that has a two-minute form. Null with --quick or --full. */
  readonly shortLoad: ShortLoad | null;
  /** True with --check, which judges targets even in a run that is too short for a reliable verdict. */
  readonly isChecked: boolean;
  /** The suite's own directory, which is removed afterwards. */
  readonly scratch: string;
  /** Prints a progress message. */
  say(text: string): void;
  /**
   * Reports a partial outcome immediately, and keeps it even if the rest of the suite fails. Its `results`
   * must be an object, whose fields are merged into the suite's results.
   */
  found(outcome: SuiteOutcome): void;
  /** Returns the suite's default cluster, which starts on first use. */
  cluster(): Promise<BenchCluster>;
  /** Starts a separate cluster, which stops when the suite ends. */
  startCluster(options: ClusterOptions): Promise<BenchCluster>;
  /** Runs `work` on a separate cluster, and then stops the cluster and deletes its data. */
  withCluster<T>(options: ClusterOptions, work: (cluster: BenchCluster) => Promise<T>): Promise<T>;
  /** Registers a cleanup step. Steps run in reverse order when the suite ends. */
  closeLater(close: () => Promise<void> | void): void;
  /** Calls `make` once for each name, and caches the result until the suite ends. */
  keep<T>(name: string, make: () => Promise<T>): Promise<T>;
  /** Whether to skip PostgreSQL, measure it if it is installed, or install it first. */
  readonly peers: 'none' | 'present' | 'install';
  /** The round trip between zones that the suite `quorum` adds, or 0. */
  readonly zoneDelayMs: number;
}

/** The part of the context that starting a resource needs. */
export type SuiteScope = Pick<SuiteContext, 'closeLater' | 'say'>;

export interface LoadSettings {
  /** The numbers of concurrent clients, or null for the suite's defaults. */
  readonly clients: readonly number[] | null;
  readonly durationMs: number;
  readonly warmUpMs: number;
  /** How many times each contender is measured. */
  readonly rounds: number;
}

export interface ShortLoad extends LoadSettings {
  /** Whether rounds may be skipped to end on time. False when flags set the amount of work. */
  readonly isTimeLimited: boolean;
}

export interface ClusterOptions {
  /** The number of compute nodes. The default is one. */
  readonly computeNodes?: number;
  /** The number of storage processes. The default is one per storage node. */
  readonly storageProcesses?: number;
  /** Extra environment variables for every process. */
  readonly env?: Readonly<Record<string, string>>;
  /** Extra flags for the compute node. */
  readonly computeArgs?: readonly string[];
  /** Returns the addresses at which the compute nodes reach the storage nodes. */
  readonly routeTo?: (nodes: readonly ClusterNode[]) => Promise<readonly ClusterNode[]>;
  /** A built checkout of another release, which runs the cluster in place of this one. */
  readonly release?: string;
}

/**
 * Either six storage nodes and a compute node in child processes, or an external cluster at --url, of which
 * only the address is known.
 */
export interface BenchCluster {
  /** The volume `main` on the first compute node. */
  readonly target: WsTarget;
  /** Access to the processes, or null for an external cluster. */
  readonly own: OwnCluster | null;
}

/** What a further compute node needs to join a cluster. */
export interface ClusterAccess {
  readonly nodes: readonly ClusterNode[];
  readonly clusterName: string;
}

export interface OwnCluster extends ClusterAccess {
  readonly directory: string;
  /** The `tidemark` command, for a suite that starts further processes. */
  readonly commandPath: string;
  /** The first URL is that of `target`. */
  readonly computeUrls: readonly string[];
  /** Returns a process id by name: a storage node's id, `compute` or `compute-2`. */
  pid(name: string): number;
  /** The ids of all processes that run storage nodes. */
  readonly storagePids: readonly number[];
  readonly computePids: readonly number[];
  /** Restarts the compute node on the same storage nodes, which empties its caches. */
  restartCompute(): Promise<void>;
  /** Stops every process, and starts it again without its cache files. The cluster must have one compute node. */
  restart(): Promise<void>;
  /** Restarts killed compute nodes immediately. */
  reviveCompute(): void;
}
