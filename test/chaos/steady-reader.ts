/**
 * Runs single-statement strong reads, one after another, on whichever compute node works. The longest gap
 * between two responses is how long reads were unavailable. (The load's clients cannot measure this, because
 * they also wait for transactions and writes.)
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from './workload/connection.ts';

const RESPONSE_TIMEOUT_MS = 2_000;

export class SteadyReader {
  readonly #urls: readonly string[];
  readonly #running: Promise<void>;
  #isOver = false;
  #lastResponseMs = performance.now();
  #longestGapMs = 0;
  #responses = 0;

  constructor(urls: readonly string[]) {
    this.#urls = urls;
    this.#running = this.#run();
  }

  async finish(): Promise<{ readonly answers: number; readonly longestGapMs: number }> {
    this.#isOver = true;
    const longestGapMs = Math.round(Math.max(this.#longestGapMs, performance.now() - this.#lastResponseMs));
    await this.#running;
    return { answers: this.#responses, longestGapMs };
  }

  async #run(): Promise<void> {
    for (let turn = 0; !this.#isOver; turn += 1) {
      const db = connect(this.#urls[turn % this.#urls.length] as string, RESPONSE_TIMEOUT_MS);
      try {
        while (!this.#isOver) {
          await db.execute('SELECT count(*) FROM sqlite_schema');
          const nowMs = performance.now();
          this.#longestGapMs = Math.max(this.#longestGapMs, nowMs - this.#lastResponseMs);
          this.#lastResponseMs = nowMs;
          this.#responses += 1;
          await sleep(5);
        }
      } catch {
        await sleep(5);
      } finally {
        db.close();
      }
    }
  }
}
