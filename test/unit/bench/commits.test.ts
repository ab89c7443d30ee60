/** The turns and verdicts of `bench commits`. */
import { expect, it } from 'vitest';
import { chooseByName } from '../../../bench/cases.ts';
import { type Goal, outcomeOf, type Part, runPart } from '../../../bench/commits/part.ts';
import { allParts } from '../../../bench/commits/parts.ts';
import type { Side } from '../../../bench/commits/side.ts';

it('alternates the order of the releases, and then checks both', async () => {
  const events: string[] = [];
  const side = (release: string) =>
    ({ release, settle: async () => {}, endPart: async () => void events.push(`check ${release}`) }) as Side;
  const prepare: Part['prepare'] =
    async ({ release }) =>
    async () => ({ n: events.push(release) });
  const load = { clients: null, durationMs: 1, warmUpMs: 0, rounds: 3 };
  const pairs = await runPart(
    { ...allParts(1)[0]!, turnsPerRound: 2 / 3, prepare },
    [side('a'), side('b')],
    load,
  );
  expect(events).toEqual(['a', 'b', 'b', 'a', 'check a', 'check b']);
  expect(pairs[1]).toEqual({ ours: { n: 4 }, theirs: { n: 3 } });
});

it('judges the worse of two middle ratios, or the highest, and no figure that is missing', () => {
  const goal: Goal = { figure: 'n', is: 'at-most', wanted: 1 };
  const goals: Goal[] = [
    goal,
    { ...goal, is: 'at-least' },
    { ...goal, of: 'highest ratio' },
    { ...goal, of: 'highest value' },
    { ...goal, figure: 'absent' },
  ];
  const pairs = [8, 2, 6, 4].map((n) => ({ ours: { n }, theirs: { n: 2 } }));
  const { tables, targets } = outcomeOf({ name: 'part', title: '', goals }, pairs);
  expect(targets.map(({ found }) => found)).toEqual([3, 2, 4, 8, null]);
  expect(tables[0]!.rows).toEqual([['n', '4 (2–8)', '2 (2–2)', '2.00 (1.00–4.00)']]);
});

it('can run each part alone, and keeps the kills after the loads', () => {
  const names = (...wanted: string[]) => chooseByName(allParts(1), wanted).map(({ name }) => name);
  for (const { name } of allParts(1)) expect(names(name)).toEqual([name]);
  expect(names('kill', '200')).toEqual(['many/200', 'kill/storage', 'kill/compute']);
});
