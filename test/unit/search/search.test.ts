import { expect, it } from 'vitest';
import { type FinishedRound, search } from '../../search/search.ts';

it('shares the time among the parts, never repeats a seed, and goes on after a failure', async () => {
  let nowMs = 0;
  const rounds: FinishedRound[] = [];
  for await (const round of search({
    parts: ['long', 'short'].map((name) => ({ name, command: (seed) => `${name} ${seed}` })),
    firstSeed: 1_000,
    durationMs: 70,
    nowMs: () => nowMs,
    run: async ({ part, seed }) => {
      nowMs += part === 'long' ? 30 : 10;
      return seed !== 1_100;
    },
  }))
    rounds.push(round);
  expect(rounds.map(({ command, hasPassed }) => [command, hasPassed])).toEqual([
    ['long 1000', true],
    ['short 1100', false],
    ['short 1200', true],
    ['short 1300', true],
    ['long 1400', true],
  ]);
});
