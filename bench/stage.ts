/**
 * Provides what suites run on: clusters, other systems and in-process compute nodes, each started on first
 * use. Normally each suite has its own stage. With --quick, all suites share one, because startup would take
 * most of the time. The processes are then also warm, like real servers.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Ending } from './ending.ts';
import type { BenchCluster, ClusterOptions } from './suite.ts';

/** Starts clusters. The `bench` command implements this. */
export interface BenchHost {
  cluster(directory: string, options: ClusterOptions): Promise<StartedCluster>;
}

export interface StartedCluster extends BenchCluster {
  stop(): Promise<void>;
}

export class Stage {
  /** The stage's directory, which is removed at the end. */
  readonly directory = mkdtempSync(join(tmpdir(), 'tidemark-bench-'));
  readonly ending = new Ending();
  readonly #host: BenchHost;
  readonly #isShared: boolean;
  readonly #clusters = new Map<string, Promise<StartedCluster>>();
  readonly #kept = new Map<string, Promise<unknown>>();
  #apart = 0;

  constructor(host: BenchHost, isShared: boolean) {
    this.#host = host;
    this.#isShared = isShared;
    process.once('exit', this.#clear);
  }

  cluster({ computeArgs = [], withoutCompute = false }: ClusterOptions): Promise<BenchCluster> {
    const shape = computeArgs.join(' ');
    const known = this.#clusters.get(shape);
    if (known !== undefined) return known;
    const directory = join(this.directory, `cluster${this.#clusters.size}`);
    // A later suite may need the compute node of a shared cluster.
    const options = { computeArgs, withoutCompute: withoutCompute && !this.#isShared };
    const started = this.#host.cluster(directory, options);
    this.#clusters.set(shape, started);
    this.ending.addLast(async () => (await started).stop());
    return started;
  }

  /** Starts a cluster for one suite, which must stop it. */
  clusterApart(options: ClusterOptions): Promise<StartedCluster> {
    return this.#host.cluster(join(this.directory, `apart${this.#apart++}`), options);
  }

  /** Calls `make` once per name, and caches the result. */
  keep<T>(name: string, make: () => Promise<T>): Promise<T> {
    const known = this.#kept.get(name) as Promise<T> | undefined;
    if (known !== undefined) return known;
    const made = make();
    this.#kept.set(name, made);
    return made;
  }

  async end(): Promise<void> {
    try {
      await this.ending.run();
    } finally {
      process.removeListener('exit', this.#clear);
      this.#clear();
    }
  }

  /** Retries, because a process that was just killed may still be writing there. */
  readonly #clear = (): void => rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
}
