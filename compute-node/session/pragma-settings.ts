/** Reads, from SQL text and from addresses, the PRAGMA settings that change which rows later statements read or write. */
import { statementsIn } from '../engine/sql/script.ts';
import { keywordOf } from '../engine/sql/syntax.ts';
import { tokensOf } from '../engine/sql/tokens.ts';
import { DATA_VERB, isOpenAfter, transactionEffect } from '../engine/sql/transaction-statement.ts';
import { firstWords } from '../engine/sql/words.ts';
import { SessionError } from './errors.ts';

/** On a new connection, `foreign_keys` has the volume's value, and the others are off. */
const SETTINGS = [
  'foreign_keys',
  'case_sensitive_like',
  'ignore_check_constraints',
  'legacy_alter_table',
  'query_only',
  'recursive_triggers',
] as const;

export type Setting = (typeof SETTINGS)[number];
export type Settings = ReadonlyMap<Setting, boolean>;

export const NO_SETTINGS: Settings = new Map();
/** A text that does not match this sets nothing, so most texts are never split. */
export const MAY_SET = /\bpragma\b/i;
/** SQLite reads every other value as false. */
const TRUE = /^(?:on|yes|true|0*[1-9].*|0x0*[1-9a-f].*)$/i;
/** After this many savepoint statements, a transaction counts as open until COMMIT or ROLLBACK. It bounds the work. */
const MAX_CONTROL = 16;

export interface SettingStatement {
  readonly sql: string;
  readonly sets: readonly [Setting, boolean] | null;
}

/** Yields each statement of the scripts, with the setting that it makes if all of them succeed. */
export function* withSettings(scripts: readonly string[], isAutocommit = true): Generator<SettingStatement> {
  /** The statements that have opened the current transaction, and its savepoints. */
  let control = isAutocommit ? [] : ['BEGIN'];
  for (const script of scripts) {
    for (const { sql } of statementsIn(script)) {
      const effect = transactionEffect(sql);
      if (effect === 'commit' || effect === 'rollback') control = [];
      else if (effect !== 'other' && control.length < MAX_CONTROL) control.push(sql);
      if (effect === 'release' && !isOpenAfter(control)) control = [];
      const sets = settingOf(sql);
      // SQLite ignores this PRAGMA inside a transaction.
      const isIgnored = sets?.[0] === 'foreign_keys' && isOpenAfter(control);
      yield { sql, sets: isIgnored ? null : sets };
    }
  }
}

/** Returns the settings that the scripts make. */
export function settingsAfter(scripts: readonly string[], isAutocommit = true): Settings {
  if (!scripts.some((script) => MAY_SET.test(script))) return NO_SETTINGS;
  return new Map(
    [...withSettings(scripts, isAutocommit)].flatMap(({ sets }) => (sets === null ? [] : [sets])),
  );
}

/** Returns true if the scripts have only PRAGMAs, and leave foreign keys off. */
export function onlyDisablesForeignKeys(scripts: readonly string[]): boolean {
  const isPragma = (sql: string): boolean => !DATA_VERB.test(sql) && firstWords(sql, 1)[0] === 'PRAGMA';
  if (!scripts.every(isPragma) || settingsAfter(scripts).get('foreign_keys') !== false) return false;
  return [...withSettings(scripts)].every(({ sql }) => isPragma(sql));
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
    settings.set(name, TRUE.test(value));
    return '';
  });
  return [rest, settings];
}

export function pragmaText(name: Setting, isOn: boolean): string {
  return `PRAGMA ${name} = ${isOn ? 'ON' : 'OFF'}`;
}

function settingOf(sql: string): SettingStatement['sets'] {
  if (firstWords(sql, 1)[0] !== 'PRAGMA') return null;
  const tokens = tokensOf(sql);
  const [word, , ...rest] = tokens.slice(keywordOf(tokens[2]) === '.' ? 3 : 1);
  const name = SETTINGS.find((setting) => setting === word?.text.toLowerCase());
  const value = rest.find((token) => keywordOf(token) !== '+');
  return name === undefined || value === undefined ? null : [name, TRUE.test(value.text)];
}
