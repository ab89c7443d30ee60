/** Reads the names of migrations: their versions, their words and their order. */

/** Authors write dates with 8 to 14 digits. */
const DATE = /^[Vv]?20\d\d[01]\d[0-3]\d/;
/** All dates take this place among the numbers. */
const RANK_OF_DATES = 20_000_000n;
/** Matches `002`, `002b`, `V1.10` and `2024-03-01T0930`, but not the second 2 of `002_2fa`. */
const VERSION = /^v?(\d+(?:[-_.:T ]\d+(?=T\d|[^a-z\d]|$))*)([a-z](?![a-z\d]))?/i;

/** Returns the number with which a name begins, or null. */
export function numberOf(name: string): bigint | null {
  const digits = /^[Vv]?(\d+)/.exec(name)?.[1];
  return digits === undefined ? null : BigInt(digits);
}

/** Returns the groups of digits with which a name begins. */
export function digitsOf(name: string): readonly string[] {
  return VERSION.exec(name)?.[1]?.split(/\D/) ?? [];
}

/** Returns the whole version without its leading zeros, or the name if it has no version. */
export function versionOf(name: string): string {
  const match = VERSION.exec(name);
  return match === null ? name : `${digitsOf(name).map(BigInt).join('.')}${match[2] ?? ''}`;
}

/** The first test is much cheaper than the second, and a folder has many pairs of names. */
export function isSameVersion(a: string, b: string): boolean {
  const [x, y] = [Number.parseInt(a, 10), Number.parseInt(b, 10)];
  return !(x < y || x > y) && versionOf(a) === versionOf(b);
}

/** Returns the words after the version. */
export function subjectOf(name: string): readonly string[] {
  return wordsOf(name.replace(VERSION, '').replace(/([a-z])([A-Z])/g, '$1 $2'));
}

export function wordsOf(text: string): readonly string[] {
  return text.toLowerCase().match(/[\p{L}\d]+/gu) ?? [];
}

/** Returns true if at most one letter is added, missing, wrong or swapped with the next. */
export function resembles(typed: string, word: string): boolean {
  let at = 0;
  while (at < word.length && typed[at] === word[at]) at++;
  const [a, b] = [typed.slice(at), word.slice(at)];
  return a.slice(1) === b || [a, a.slice(1)].includes(b.slice(1)) || `${a[1]}${a[0]}${a.slice(2)}` === b;
}

/** Returns true if a word may announce the statements that undo a migration, even if it is mistyped. */
export function mayMeanDown(word: string): boolean {
  if (/^(?:[gmst]?own|dawn|drown|[cf]allback)$/.test(word)) return false;
  return (
    /^(?:undo|udno|revert|reverse|backwards?|teardown)$/.test(word) ||
    ['down', 'downgrade', 'rollback'].some((known) => resembles(word, known))
  );
}

export function compare<T extends string | bigint>(a: T, b: T): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

/** Orders names by their numbers, but those that begin with a date as text, so that 20240301 follows 20240229235900. */
export function compareNames(a: string, b: string): number {
  const rank = (name: string): bigint => (DATE.test(name) ? null : numberOf(name)) ?? RANK_OF_DATES;
  // Flyway's versions have several parts, as in V1.10__add_users.
  const padded = (name: string): string =>
    rank(name) === RANK_OF_DATES
      ? name
      : name.replace(/\d+/g, (digits) => digits.padStart(20, '0')).replace('__', ' ');
  return compare(rank(a), rank(b)) || compare(padded(a), padded(b)) || compare(a, b);
}
