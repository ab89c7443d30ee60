/** A pool of worker processes that each run one seed at a time. If a worker dies, its seed has failed. */
import { type ChildProcess, fork } from 'node:child_process';
import type { FaultWeights } from '../faults/plan.ts';
import type { SeedResult } from '../run-seed.ts';
import type { SeedReport } from './seed-worker.ts';

const WORKER = new URL('./seed-worker.js', import.meta.url);
/**
 * A run allocates many short-lived objects, and a large young generation avoids copying them. Errors are
 * ordinary responses here, so stack traces are off; a failed run is replayed to get them.
 */
const NODE_OPTIONS = ['--max-semi-space-size=32', '--stack-trace-limit=0'];

export class SeedPool {
  readonly #workers: ChildProcess[];

  constructor(workers: number, weights: FaultWeights | null) {
    this.#workers = Array.from({ length: workers }, () =>
      fork(WORKER, [JSON.stringify(weights)], { execArgv: NODE_OPTIONS }),
    );
  }

  /** `cpuMs` is the CPU time that the run used. */
  async run(seeds: readonly number[], onResult: (result: SeedResult, cpuMs: number) => void): Promise<void> {
    const waiting = [...seeds];
    await Promise.all(this.#workers.map((worker) => runAll(worker, waiting, onResult)));
  }

  close(): void {
    for (const worker of this.#workers) worker.kill();
  }
}

function runAll(
  worker: ChildProcess,
  waiting: number[],
  onResult: (result: SeedResult, cpuMs: number) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let running: number | undefined;
    const next = (): void => {
      running = waiting.shift();
      if (running === undefined) resolve();
      else worker.send(running);
    };
    worker.on('message', (report) => {
      const { result, cpuMs } = report as SeedReport;
      onResult(result, cpuMs);
      next();
    });
    worker.on('exit', (code, signal) => {
      if (running !== undefined) reject(new Error(`seed ${running} ended its process: ${signal ?? code}`));
    });
    next();
  });
}
