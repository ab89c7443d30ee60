/**
 * Declares the settings that apply to every client of a volume. Engines, backups, deployments and regions pass
 * them on as one value. The formats that store or send them name each field, because a new field needs a level.
 */

export interface SqlSettings {
  /** Whether foreign keys are enforced by default. A client can override it. */
  readonly foreignKeys: boolean;
  /** Whether an interactive BEGIN IMMEDIATE is concurrent. */
  readonly concurrentTransactions: boolean;
  /** The size beyond which the database cannot grow, or null for no limit. */
  readonly maxBytes: number | null;
}

/** The size that a database had when it got a maximum size below it. */
export interface SizeAtLimit {
  readonly maxBytes: number;
  readonly sizeBytes: number;
}

export interface EngineSettings extends SqlSettings {
  readonly sizeAtLimit?: SizeAtLimit | undefined;
}

type SettingName = keyof SqlSettings;

/** The settings that a user changes or chooses. The others keep their value. */
export type SettingsChange = Partial<SqlSettings>;

/** The settings as they are stored. The oldest format has only `foreignKeys`. */
export type StoredSettings = SettingsChange & Pick<SqlSettings, 'foreignKeys'>;

/** The settings of a new volume. A setting that an old format lacks has its default too. */
const DEFAULTS: SqlSettings = { foreignKeys: true, concurrentTransactions: false, maxBytes: null };

const NAMES = Object.keys(DEFAULTS) as readonly SettingName[];

/** Returns settings with the value that `settingOf` gives for each. */
export function mapSettings(
  settingOf: <Name extends SettingName>(name: Name) => SqlSettings[Name],
): SqlSettings {
  return Object.fromEntries(NAMES.map((name) => [name, settingOf(name)])) as unknown as SqlSettings;
}

/** Returns only the settings of `source`, with the default for each one that it lacks. */
export function sqlSettingsOf(source: SettingsChange): SqlSettings {
  return mapSettings((name) => source[name] ?? DEFAULTS[name]);
}

export function areSameSettings(a: SqlSettings, b: SqlSettings): boolean {
  return NAMES.every((name) => a[name] === b[name]);
}
