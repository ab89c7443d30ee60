/** Computes tab completions for the text before the cursor. It is pure: the caller supplies the schema. */
import { KEYWORDS } from '../../compute-node/engine/sql/keywords.ts';
import { foldName } from '../../compute-node/engine/sql/names.ts';
import { namesOf } from '../../compute-node/engine/sql/syntax.ts';
import type { SchemaNames } from './schema.ts';
import { quoteName } from '../../compute-node/sql-client/literals.ts';

export interface DotWords {
  readonly names: readonly string[];
  /** The possible argument words of each command. */
  readonly args: Readonly<Record<string, readonly string[]>>;
}

export interface Completion {
  readonly candidates: readonly string[];
  /** The part of the line that a candidate replaces. */
  readonly fragment: string;
}

/** Keywords of Tidemark's own statements. SQLite does not reserve them, so names need no quotes for them. */
const TIMELINE_WORDS = [
  'BACKTRACK',
  'CLONE',
  'EXPIRES',
  'SHOW',
  'SNAPSHOT',
  'SNAPSHOTS',
  'VOLUME',
  'VOLUMES',
];
const AFTER_VOLUME_WORD =
  /\b(?:create\s+clone\s+\S+\s+from|(?:drop|alter)\s+volume|snapshots?(?:\s+\S+)?\s+of|backtrack)\s+$/i;
const AFTER_TABLE_WORD = /\b(?:from|join|into|update|table|on|describe|exists)\s+"?$/i;
const FUNCTIONS =
  `abs avg char coalesce count date datetime format group_concat hex ifnull iif instr json json_array json_each json_extract
  json_object julianday last_insert_rowid length like lower ltrim max min nullif printf quote random replace round row_number
  rtrim strftime substr sum time total trim typeof unicode unixepoch upper zeroblob`.split(/\s+/);

/** Completes `line`. `earlier` holds the statement's previous lines, which may define table aliases. */
export function complete(line: string, earlier: string, names: SchemaNames, dots: DotWords): Completion {
  if (earlier === '' && line.trimStart().startsWith('.')) return completeDot(line.trimStart(), names, dots);
  const fragment = /[\p{L}\p{N}_$]*$/u.exec(line)?.[0] ?? '';
  const before = line.slice(0, line.length - fragment.length);
  const volume = volumePlace(line, earlier);
  if (volume !== null) return { candidates: startingWith(names.volumes, volume), fragment: volume };
  const owner = /([\p{L}\p{N}_$]+|"(?:[^"]|"")+")\.$/u.exec(before)?.[1];
  if (owner !== undefined) {
    const columns = columnsOf(unquote(owner), `${earlier}\n${line}`, names);
    return { candidates: startingWith(columns.map(quoteName), fragment), fragment };
  }
  if (AFTER_TABLE_WORD.test(before)) {
    return { candidates: startingWith(names.tables.map(quoteName), fragment), fragment };
  }
  if (fragment === '') return { candidates: [], fragment };
  const mentioned = mentionedTables(`${earlier}\n${line}`, names);
  const near = mentioned.flatMap((table) => names.columns.get(foldName(table)) ?? []);
  const columns = near.length > 0 ? near : [...names.columns.values()].flat();
  const words = startingWith([...new Set([...columns, ...names.tables].map(quoteName))], fragment);
  // Keywords are offered in lower case if the user types in lower case.
  const isLower = fragment === fragment.toLowerCase();
  const keywords = [...KEYWORDS, ...TIMELINE_WORDS].map((word) => (isLower ? word.toLowerCase() : word));
  const rest = startingWith([...keywords, ...FUNCTIONS], fragment);
  return { candidates: [...new Set([...words, ...rest])], fragment };
}

/**
 * Returns the partial volume name at the cursor, or null if no volume name belongs there. This lets the
 * caller fetch the list of volumes only when it is needed.
 */
export function volumePlace(line: string, earlier: string): string | null {
  if (earlier === '' && /^\s*\.open\s+\S*$/.test(line)) return /\S*$/.exec(line)![0];
  const fragment = /[a-z0-9-]*$/i.exec(line)![0];
  return AFTER_VOLUME_WORD.test(`${earlier}\n${line.slice(0, line.length - fragment.length)}`)
    ? fragment
    : null;
}

function completeDot(line: string, names: SchemaNames, dots: DotWords): Completion {
  const match = /^(\.\w*)(\s+)?(.*)$/s.exec(line);
  const [, command = '', gap, rest = ''] = match ?? [];
  if (gap === undefined) return { candidates: startingWith(dots.names, command), fragment: command };
  const fragment = /\S*$/.exec(rest)?.[0] ?? '';
  const words = dots.args[command] ?? [];
  const all = words.includes('TABLE') ? names.tables : words.includes('VOLUME') ? names.volumes : words;
  return { candidates: startingWith(all, fragment), fragment };
}

function startingWith(words: readonly string[], fragment: string): string[] {
  const wanted = fragment.toLowerCase();
  return words.filter((word) => word.replace(/^"/, '').toLowerCase().startsWith(wanted)).sort();
}

function columnsOf(owner: string, text: string, names: SchemaNames): readonly string[] {
  const direct = names.columns.get(foldName(owner));
  if (direct !== undefined) return direct;
  for (const table of names.tables) {
    const alias = new RegExp(`(?:\\b|")${RegExp.escape(table)}"?\\s+(?:as\\s+)?${owner}\\b`, 'iu');
    if (alias.test(text)) return names.columns.get(foldName(table)) ?? [];
  }
  return [];
}

function mentionedTables(text: string, names: SchemaNames): readonly string[] {
  const words = new Set(namesOf(text).map(foldName));
  return names.tables.filter((table) => words.has(foldName(table)));
}

function unquote(name: string): string {
  return name.startsWith('"') ? name.slice(1, -1).replaceAll('""', '"') : name;
}
