/**
 * Splits a dot-command into words at whitespace. Words may be quoted with '…' or "…", and a backslash escapes
 * a character inside double quotes.
 */
import { existsSync } from 'node:fs';
import { badRequest } from '../../src/base/errors.ts';

export function splitWords(text: string): string[] {
  const words: string[] = [];
  const pattern = /\s*(?:'([^']*)'|"((?:[^"\\]|\\.)*)"|([^\s'"]\S*))/gy;
  let at = 0;
  while (at < text.trimEnd().length) {
    pattern.lastIndex = at;
    const match = pattern.exec(text);
    if (match === null) {
      throw badRequest(`a quote is not closed: ${text.slice(at).trim()}`, {
        nextStep: 'Close it with the same quote.',
      });
    }
    const [whole, single, double, bare] = match;
    words.push(single ?? double?.replace(/\\(.)/g, '$1') ?? bare ?? '');
    at += whole.length;
  }
  return words;
}

export interface Options {
  readonly words: readonly string[];
  /** The option values, keyed by name without dashes. An option without a value maps to ''. */
  readonly options: ReadonlyMap<string, string>;
}

/**
 * Separates `--name`, `--name VALUE` and `--name=VALUE` from other words. Returns null for an unknown option,
 * or for a missing or unexpected value.
 */
export function parseOptions(
  args: readonly string[],
  known: Readonly<Record<string, 'alone' | 'with-value'>>,
): Options | null {
  const words: string[] = [];
  const options = new Map<string, string>();
  for (let i = 0; i < args.length; i++) {
    const [, name, given] = /^--([^=]+)(?:=(.*))?$/s.exec(args[i]!) ?? [];
    if (name === undefined) {
      words.push(args[i]!);
      continue;
    }
    const kind = known[name];
    const value = kind === 'with-value' && given === undefined ? args[++i] : given;
    if (kind === undefined || (kind === 'alone') !== (value === undefined)) return null;
    options.set(name, value ?? '');
  }
  return { words, options };
}

/**
 * Returns the path that `words` name, or null if there are none or too many. A path with spaces needs no
 * quotes if the file exists.
 */
export function fileOf(words: readonly string[]): string | null {
  const path = words.join(' ');
  return path !== '' && (words.length === 1 || existsSync(path)) ? path : null;
}

export function unescapeBlanks(text: string): string {
  return text.replaceAll('\\t', '\t').replaceAll('\\n', '\n');
}
