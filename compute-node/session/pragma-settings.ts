/** The PRAGMA settings that change which rows later statements read or write, and their form in an address. */
import { pragmaOf } from '../engine/sql/pragma-statement.ts';
import { statementsIn } from '../engine/sql/script.ts';
import { isTrue } from '../engine/sql/text.ts';
import { withoutExplain } from '../engine/sql/words.ts';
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

/** The further ones change the order or the columns of results. No URL has them. */
export const FLAGS = [
  ...SETTINGS,
  'count_changes',
  'full_column_names',
  'reverse_unordered_selects',
  'short_column_names',
] as const;

export type Setting = (typeof SETTINGS)[number];
export type Flag = (typeof FLAGS)[number];
export type Settings = ReadonlyMap<Setting, boolean>;

export const NO_SETTINGS: Settings = new Map();

export function isSetting(flag: Flag | undefined): flag is Setting {
  return SETTINGS.some((setting) => setting === flag);
}

/** Returns the settings that the text may make, even if it is malformed. */
export function settingsNamedIn(script: string): readonly Setting[] {
  const pragmas = Array.from(statementsIn(script), ({ sql }) => pragmaOf(withoutExplain(sql)));
  return SETTINGS.filter((setting) => pragmas.some((one) => one?.name === setting && one.argument !== null));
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

/** Returns a query whose only value is 1 if the flag is on. SQLite does not report `case_sensitive_like`. */
export function flagQuery(name: Flag): string {
  return name === 'case_sensitive_like'
    ? "SELECT 'a' NOT LIKE 'A' FROM pragma_foreign_keys"
    : `PRAGMA ${name}`;
}
