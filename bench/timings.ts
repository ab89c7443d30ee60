/** Collects the times of named steps, and presents their medians. */
import { median, spreadText } from './contest.ts';
import { metric } from './report.ts';
import type { SuiteOutcome } from './suite.ts';
import type { Target } from './target.ts';

export class Timings {
  readonly #timesMs = new Map<string, number[]>();

  add(step: string, ms: number): void {
    this.#timesMs.getOrInsert(step, []).push(ms);
  }

  async time<T>(step: string, work: () => T): Promise<Awaited<T>> {
    const startedMs = performance.now();
    const result = await work();
    this.add(step, performance.now() - startedMs);
    return result;
  }

  medianMs(step: string): number {
    return median(this.#timesMs.get(step) ?? []);
  }

  /** With fewer than a hundred times, this is the longest. */
  p99Ms(step: string): number {
    const sorted = (this.#timesMs.get(step) ?? []).toSorted((a, b) => a - b);
    return sorted[Math.ceil(0.99 * sorted.length) - 1] ?? Number.NaN;
  }

  outcome(title: string, targets: readonly Target[] = []): SuiteOutcome {
    const rows = [...this.#timesMs].map(([step, ms]) => [step, String(ms.length), spreadText(ms, metric)]);
    return {
      tables: [{ title, head: ['', 'runs', 'median (range), ms'], rows }],
      targets,
      results: { [title]: Object.fromEntries(this.#timesMs) },
    };
  }
}
