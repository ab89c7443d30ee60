/** Divides the time of a search among its parts, and gives each round new seeds. */
import { type Part, SEEDS_PER_ROUND } from './parts.ts';

export interface Round {
  readonly part: string;
  readonly seed: number;
  readonly command: string;
}

export interface FinishedRound extends Round {
  readonly hasPassed: boolean;
  readonly tookMs: number;
}

export interface SearchOptions {
  readonly parts: readonly Part[];
  readonly firstSeed: number;
  readonly durationMs: number;
  readonly nowMs: () => number;
  /** Resolves to true if the round passed. */
  readonly run: (round: Round) => Promise<boolean>;
}

/** Always runs the part that has had the least time. No round begins after the time is up. */
export async function* search(options: SearchOptions): AsyncGenerator<FinishedRound> {
  const { parts, firstSeed, durationMs, nowMs, run } = options;
  const shares = parts.map((part) => ({ part, spentMs: 0 }));
  const endMs = nowMs() + durationMs;
  for (let seed = firstSeed; nowMs() < endMs; seed += SEEDS_PER_ROUND) {
    const share = shares.reduce((least, other) => (other.spentMs < least.spentMs ? other : least));
    const round = { part: share.part.name, seed, command: share.part.command(seed) };
    const startedMs = nowMs();
    const hasPassed = await run(round);
    const tookMs = nowMs() - startedMs;
    share.spentMs += tookMs;
    yield { ...round, hasPassed, tookMs };
  }
}
