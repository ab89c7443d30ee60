/**
 * Caches the responses of other nodes, so that status polling stays fast even when part of the cluster is
 * down. A request that was fast last time is awaited. One that was slow is sent again, and the cached
 * response is returned unless the new one arrives quickly.
 */
import type { Clock, Timers } from '../../src/env/env.ts';
import { pause } from '../cluster/io/pause.ts';

/** Chosen so that a whole status request finishes within 100 ms. */
const SOON_MS = 60;

interface NodeRequest {
  asking: Promise<unknown> | null;
  last: { readonly answer: unknown } | null;
  wasLate: boolean;
}

export class StaleCache {
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #questions = new Map<string, NodeRequest>();

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock;
    this.#timers = timers;
  }

  /** `key` must always identify the same request. Rejects as `ask` does, unless a cached response is used. */
  async get<T>(key: string, request: () => Promise<T>): Promise<T> {
    let question = this.#questions.get(key);
    if (question === undefined) {
      question = { asking: null, last: null, wasLate: false };
      this.#questions.set(key, question);
    }
    const requesting = (question.asking ?? this.#begin(question, request)) as Promise<T>;
    const { last, wasLate } = question;
    if (last === null || !wasLate) return requesting;
    const known = last.answer as T;
    return Promise.race([requesting.catch(() => known), pause(this.#timers, SOON_MS).then(() => known)]);
  }

  #begin<T>(question: NodeRequest, request: () => Promise<T>): Promise<T> {
    const startMs = this.#clock.now().monotonicMs;
    const isOver = (): void => {
      question.asking = null;
      question.wasLate = this.#clock.now().monotonicMs - startMs > SOON_MS;
    };
    const requesting = request().then(
      (answer) => {
        isOver();
        question.last = { answer };
        return answer;
      },
      (error: unknown) => {
        isOver();
        throw error;
      },
    );
    question.asking = requesting;
    // The callers may have stopped waiting.
    requesting.catch(() => undefined);
    return requesting;
  }
}
