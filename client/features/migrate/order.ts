/** Finds the migrations whose names can be read in another order than the one in which they would run. */
import type { Format, Migration } from './formats/format.ts';
import { digitsOf, numberOf } from './formats/names.ts';

/** Two migrations in the order in which they would run. */
export interface Inversion {
  readonly first: Migration;
  readonly second: Migration;
  readonly message: string;
  /** True if the folder's own tool runs them in this order too. */
  readonly isOrderOfTool: boolean;
}

/** Turns the digits of a version into text that sorts in its order, or into null if it cannot be read this way. */
type Reading = (digits: readonly string[]) => string | null;

const DAY = /^(?:19|20)\d\d(?:0[1-9]|1[0-2])(?:0[1-9]|[12]\d|3[01])/;
const WIDTH = 24;

const asTime: Reading = ([first = '', ...rest]) => {
  const isUnixTime = /^1[2-9]\d{8}(?:\d{3})?$/.test(first);
  const start = isUnixTime ? new Date(Number(first.padEnd(13, '0'))).toISOString().replace(/\D/g, '') : first;
  const time = [start, ...rest.map((part) => (part.length % 2 === 1 ? `0${part}` : part))].join('');
  return DAY.test(time) ? time.padEnd(WIDTH, '0') : null;
};

const withShortYear: Reading = ([first = '', ...rest]) =>
  asTime([first, ...rest]) ??
  (/^[12]\d{5}(?:\d{4}|\d{6})?$/.test(first) ? asTime([`20${first}`, ...rest]) : null);

const withYearLast =
  (order: string): Reading =>
  (digits) => {
    const text = digits.map((part) => part.padStart(2, '0')).join('-');
    return asTime(digits) ?? asTime(text.replace(/^(\d\d)-?(\d\d)-?(20\d\d)/, order).split('-'));
  };

const asNumbers: Reading = (digits) =>
  digits.length === 0 || asTime(digits) !== null
    ? null
    : digits.map((part) => part.padStart(WIDTH, '0')).join('');

export function inversionsIn(format: Format, migrations: readonly Migration[]): readonly Inversion[] {
  const numbers = new Set(migrations.map(({ name }) => numberOf(name)));
  // Prisma takes any name, even one with a stray character before its version.
  const versions = migrations.map(({ name }) => digitsOf(name.replace(/^[\W_]+/, '')));
  const width = Math.min(...versions.map(([first = '']) => (/^0\d/.test(first) ? first.length : WIDTH)));
  // 0015 may be meant to lie between 001 and 002, unless it follows 14.
  const asText: Reading = ([first = '']) =>
    first.startsWith('0') && (first.length === width || !numbers.has(BigInt(first) - 1n)) ? first : null;
  const readings: readonly (readonly [string, Reading])[] = [
    ['times', asTime],
    ['times', withShortYear],
    ['day, month and year', withYearLast('$3$2$1')],
    ['month, day and year', withYearLast('$3$1$2')],
    ['versions with several parts', asNumbers],
    ['text', asText],
  ];
  return readings.flatMap(([reading, read]) => {
    let latest: { readonly first: Migration; readonly key: string } | null = null;
    return migrations.flatMap((second, at) => {
      const key = read(versions[at] ?? []);
      if (key !== null && key >= (latest?.key ?? '')) latest = { first: second, key };
      if (key === null || latest === null || latest.first === second) return [];
      const { first } = latest;
      const message = `${first.file.path} comes before ${second.file.path}, but read as ${reading}, their names have the opposite order`;
      const isSorted = first.name < second.name && [first, second].every(({ name }) => /^\d/.test(name));
      return {
        first,
        second,
        message,
        isOrderOfTool: format.sortsAsText ? isSorted : format.name !== 'plain',
      };
    });
  });
}
