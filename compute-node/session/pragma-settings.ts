/** Reads, from SQL text and from addresses, the PRAGMA settings that change which rows later statements read or write. */
import { statementsIn } from '../engine/sql/script.ts';
import { keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { isTrue } from '../engine/sql/text.ts';
import { isOpenAfter, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';

/** On a new connection, `foreign_keys` has the volume's value, and the others are off. */
export const SETTINGS = [
  'foreign_keys',
  'case_sensitive_like',
  'ignore_check_constraints',
  'legacy_alter_table',
  'query_only',
  'recursive_triggers',
] as const;

/** These change the order or the columns of results. No URL has them. */
const OTHER_FLAGS = [
  'count_changes',
  'full_column_names',
  'reverse_unordered_selects',
  'short_column_names',
] as const;

export type Setting = (typeof SETTINGS)[number];
export type Flag = Setting | (typeof OTHER_FLAGS)[number];
export type Settings = ReadonlyMap<Setting, boolean>;

export const NO_SETTINGS: Settings = new Map();
/** A text that does not match this sets nothing, so most texts are never split. */
export const MAY_SET = /\bpragma\b/i;
/** After this many savepoint statements, a transaction counts as open until COMMIT or ROLLBACK. It bounds the work. */
const MAX_CONTROL = 16;

interface SettingStatement {
  readonly sql: string;
  readonly sets: readonly [Flag, boolean] | null;
  /** True if a transaction is open after the statement. */
  readonly isOpen: boolean;
}

/** Yields each statement of the scripts, with the setting that it makes if all of them succeed. */
export function* withSettings(scripts: readonly string[], isAutocommit = true): Generator<SettingStatement> {
  /** The statements that have opened the current transaction, and its savepoints. */
  let control = isAutocommit ? [] : ['BEGIN'];
  let isOpen = !isAutocommit;
  for (const script of scripts) {
    for (const { sql } of statementsIn(script)) {
      const effect = transactionEffect(sql);
      if (effect === 'commit' || effect === 'rollback') control = [];
      else if (effect !== 'other' && control.length < MAX_CONTROL) control.push(sql);
      if (effect === 'release' && !isOpenAfter(control)) control = [];
      const sets = settingOf(sql);
      if (effect !== 'other') isOpen = isOpenAfter(control);
      // SQLite ignores this PRAGMA inside a transaction.
      yield { sql, sets: sets?.[0] === 'foreign_keys' && isOpen ? null : sets, isOpen };
    }
  }
}

/** Returns the settings that the scripts make. */
export function settingsAfter(scripts: readonly string[], isAutocommit = true): Settings {
  if (!scripts.some((script) => MAY_SET.test(script))) return NO_SETTINGS;
  return new Map(
    [...withSettings(scripts, isAutocommit)].flatMap(({ sets }) =>
      sets !== null && isSetting(sets[0]) ? [[sets[0], sets[1]] as const] : [],
    ),
  );
}

export function isSetting(flag: Flag | undefined): flag is Setting {
  return SETTINGS.some((setting) => setting === flag);
}

/** Returns the settings that the text may make, even if it is malformed. */
export function settingsNamedIn(sql: string): readonly Setting[] {
  const words = sql.toLowerCase().match(/\b\w+(?=\W?\s*[-=(/])/g) ?? [];
  return SETTINGS.filter((setting) => words.some((word) => word === setting));
}

/** Takes the settings out of an address such as `main~read~foreign_keys=off@-15m`. Throws BAD_NAME. */
export function splitSettings(address: string): readonly [rest: string, settings: Settings] {
  const settings = new Map<Setting, boolean>();
  const rest = address.replace(/~([^~@=]*)=([^~@]*)/g, (part, word: string, value: string) => {
    const name = SETTINGS.find((setting) => setting === word.toLowerCase());
    if (name === undefined || settings.has(name) || !/^(?:on|off|true|false|1|0)$/i.test(value)) {
      const nextStep = `use ~SETTING=on or ~SETTING=off, at most once for each of ${SETTINGS.join(', ')}`;
      throw new SessionError(
        'BAD_NAME',
        `${JSON.stringify(part.slice(0, 80))} is not a valid setting`,
        nextStep,
      );
    }
    settings.set(name, isTrue(value));
    return '';
  });
  return [rest, settings];
}

export function pragmaText(name: Flag, isOn: boolean): string {
  return `PRAGMA ${name} = ${isOn ? 'ON' : 'OFF'}`;
}

function settingOf(sql: string): SettingStatement['sets'] {
  if (firstWords(sql, 1)[0] !== 'PRAGMA') return null;
  const tokens = tokensOf(sql);
  const [word, , ...rest] = tokens.slice(keywordOf(tokens[2]) === '.' ? 3 : 1);
  const name = [...SETTINGS, ...OTHER_FLAGS].find((flag) => flag === word?.text.toLowerCase());
  const value = rest.find((token) => keywordOf(token) !== '+');
  return name === undefined || value === undefined ? null : [name, isTrue(value.text)];
}
