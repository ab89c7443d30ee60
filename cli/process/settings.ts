/**
 * Resolves the settings of long-running processes. Flags override environment variables, which override the
 * JSON file. One list of definitions generates the flags, variable names, file keys and help text.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { badRequest, TidemarkError } from '../../src/base/errors.ts';
import { GIB, KIB, MIB } from '../../src/base/limits.ts';
import { readWholeText } from '../../client/text/text-file.ts';

interface SettingDefinition<T> {
  /**
   * The key in the JSON file. The flag and the variable derive from it: pageCacheBytes, --page-cache-bytes,
   * TIDEMARK_PAGE_CACHE_BYTES.
   */
  readonly key: string;
  /** The flag name if it differs from the key, such as `data` for dataDir. */
  readonly flag?: string;
  readonly placeholder: string;
  readonly help: string;
  /** If true, the flag can be repeated, and `parse` gets its values separated by commas. */
  readonly isRepeatable?: boolean;
  readonly parse: (text: string) => T;
}

export function text(): (value: string) => string {
  return (value) => value;
}

export function wholeNumber(minimum: number, maximum = Number.MAX_SAFE_INTEGER): (value: string) => number {
  return (value) => {
    const number = Number(value);
    if (!/^\d+$/.test(value) || number < minimum || number > maximum) {
      const upTo =
        maximum === Number.MAX_SAFE_INTEGER ? `, at least ${minimum}` : ` from ${minimum} to ${maximum}`;
      throw badRequest(`"${value}" is not a whole number${upTo}`);
    }
    return number;
  };
}

/** Returns a parser for yes/no, true/false and 1/0, so JSON booleans work too. */
export function yesOrNo(): (value: string) => boolean {
  return (value) => {
    if (/^(yes|true|1)$/i.test(value)) return true;
    if (/^(no|false|0)$/i.test(value)) return false;
    throw badRequest(`"${value}" is neither yes nor no`);
  };
}

/** Returns a parser for sizes such as `268435456`, `256MiB` or `1GiB`. */
export function byteCount(): (value: string) => number {
  return (value) => {
    const match = /^(\d+|\d+\.\d+(?=\s*[KMGT]))\s*(|B|KiB|MiB|GiB|TiB|K|M|G|T)$/i.exec(value);
    const unit = {
      '': 1,
      b: 1,
      k: KIB,
      kib: KIB,
      m: MIB,
      mib: MIB,
      g: GIB,
      gib: GIB,
      t: KIB * GIB,
      tib: KIB * GIB,
    }[match?.[2]?.toLowerCase() ?? '?'];
    if (match === null || unit === undefined) {
      throw badRequest(`"${value}" is not a number of bytes`, {
        nextStep: 'Use a size such as 268435456 or 256MiB. The units are KiB, MiB, GiB and TiB.',
      });
    }
    return Math.round(Number(match[1]) * unit);
  };
}

export function flagOf(definition: SettingDefinition<unknown>): string {
  return definition.flag ?? definition.key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

export function variableOf(definition: SettingDefinition<unknown>): string {
  return `TIDEMARK_${definition.key.replace(/[A-Z]/g, (letter) => `_${letter}`).toUpperCase()}`;
}

export type Definitions = Readonly<Record<string, SettingDefinition<unknown>>>;
export type Settings<D extends Definitions> = {
  readonly [K in keyof D]?: D[K] extends SettingDefinition<infer T> ? T : never;
};

/** Returns a parser that refuses what a shell makes of an unset variable: an empty value, or the next flag. */
export function flagValue(command: Command): (value: string) => string {
  return (value) => {
    const isFlag = command.options.some(({ long }) => long === value.split('=')[0]);
    if (value.trim() !== '' && !isFlag) return value;
    throw new InvalidArgumentError('Its value is missing, perhaps because a shell variable is not set.');
  };
}

/** Adds a flag for each setting, but no `--config`, for commands that share some of the node settings. */
export function addSharedFlags(command: Command, definitions: Definitions): void {
  for (const definition of Object.values(definitions)) {
    command.option(
      `--${flagOf(definition)} <${definition.placeholder}>`,
      `${definition.help} (${variableOf(definition)})`,
      (value: string, earlier?: string) =>
        (definition.isRepeatable && earlier ? `${earlier},` : '') + flagValue(command)(value),
    );
  }
}

/** Resolves the settings of `addSharedFlags` from flags, then variables. Throws BAD_REQUEST. */
export function resolveSharedSettings<D extends Definitions>(
  definitions: D,
  flags: object,
  env: Readonly<Record<string, string | undefined>>,
): Settings<D> {
  return resolveSettings(definitions, { ...flags, config: '' }, env);
}

export function addFlags(command: Command, definitions: Definitions): void {
  addSharedFlags(command, definitions);
  command.option(
    '--config <FILE>',
    'JSON file of settings; each key is a variable name in camelCase without its prefix, such as logLevel (TIDEMARK_CONFIG)',
    flagValue(command),
  );
}

/** Throws BAD_REQUEST naming the setting and where it came from. */
export function resolveSettings<D extends Definitions>(
  definitions: D,
  flags: Readonly<Record<string, unknown>>,
  env: Readonly<Record<string, string | undefined>>,
): Settings<D> {
  const configPath = typeof flags.config === 'string' ? flags.config : env.TIDEMARK_CONFIG;
  const file = configPath === undefined || configPath === '' ? {} : readConfig(configPath, definitions);
  const settings: Record<string, unknown> = {};
  for (const [name, definition] of Object.entries(definitions)) {
    const flagName = flagOf(definition).replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
    const sources = [
      [`--${flagOf(definition)}`, flags[flagName]],
      [variableOf(definition), valueIn(env, variableOf(definition))],
      [`${definition.key} in ${configPath}`, file[definition.key]],
    ] as const;
    const [source, value] = sources.find(([, given]) => given !== undefined) ?? [];
    if (source === undefined || value === undefined) continue;
    try {
      if (value === null || value === '') throw badRequest('the value is empty');
      settings[name] = definition.parse(textOf(value));
    } catch (cause) {
      if (!(cause instanceof TidemarkError)) throw cause;
      const details = cause.nextStep === undefined ? { cause } : { cause, nextStep: cause.nextStep };
      throw new TidemarkError(cause.code, `${source}: ${cause.message}`, details);
    }
  }
  return settings as Settings<D>;
}

/** Returns a value as a flag would give it. An object in the JSON file becomes JSON text. */
function textOf(value: unknown): string {
  return typeof value === 'object' && !Array.isArray(value) ? JSON.stringify(value) : String(value);
}

export function required<T>(value: T | undefined, definition: SettingDefinition<unknown>): T {
  if (value !== undefined) return value;
  throw badRequest(`${definition.key} is not set`, {
    nextStep: `Pass --${flagOf(definition)} ${definition.placeholder}, or set ${variableOf(definition)}.`,
  });
}

function readConfig(path: string, definitions: Definitions): Readonly<Record<string, unknown>> {
  let parsed: unknown;
  try {
    parsed = JSON.parse(readWholeText(path));
  } catch (cause) {
    if (cause instanceof TidemarkError) throw cause;
    // The parser's message may quote the text around the error, which can be a key or a token.
    const why = (cause instanceof Error ? cause.message : String(cause)).replace(/, (?:\.\.\.)?".*/s, '');
    throw badRequest(`cannot read the configuration file ${path}: ${why}`, {
      nextStep: 'The file must contain a JSON object of settings.',
    });
  }
  if (typeof parsed !== 'object' || parsed === null || Array.isArray(parsed)) {
    throw badRequest(`the configuration file ${path} does not contain a JSON object`);
  }
  const known = new Set(Object.values(definitions).map(({ key }) => key));
  const unknown = Object.keys(parsed).filter((key) => !known.has(key));
  if (unknown.length > 0) {
    throw badRequest(`the configuration file ${path} has unknown settings: ${unknown.join(', ')}`, {
      nextStep: `The valid settings are ${[...known].join(', ')}.`,
    });
  }
  return parsed as Record<string, unknown>;
}

/**
 * Reads a variable. It ignores the TIDEMARK_PORT=tcp://… that Kubernetes sets in every pod when a service is
 * named tidemark.
 */
function valueIn(env: Readonly<Record<string, string | undefined>>, variable: string): string | undefined {
  const value = env[variable];
  return value === '' || (variable === 'TIDEMARK_PORT' && value?.startsWith('tcp://')) ? undefined : value;
}
