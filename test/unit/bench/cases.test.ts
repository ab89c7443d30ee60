import { expect, it } from 'vitest';
import { chooseByName } from '../../../bench/cases.ts';

const ALL = ['forum/point', 'forum/join', 'site/point', 'alone'].map((name) => ({ name }));
const names = (wanted?: string[]): string[] => chooseByName(ALL, wanted).map(({ name }) => name);

it('chooses cases by their names or by half of them, in their own order', () => {
  expect(names()).toHaveLength(4);
  expect(names(['alone', 'forum/join'])).toEqual(['forum/join', 'alone']);
  expect(names(['point', 'site'])).toEqual(['forum/point', 'site/point']);
  expect(() => names(['pont'])).toThrow("there is no case 'pont'");
});
