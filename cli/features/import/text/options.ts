/** The options of `.import`. The user gives them as flags or by answering a question about the file. */
import { badRequest } from '../../../../src/base/errors.ts';
import { encodingNamed } from '../../../../client/text/text-reader.ts';
import { fileOf, parseOptions, unescapeBlanks } from '../../../text/words.ts';

export type Format = 'csv' | 'json';

/** The kinds of rows that may not be data (odd-rows.ts). */
const ROW_KINDS = ['totals', 'units', 'headers', 'notes', 'empty', 'short'] as const;
export type RowKind = (typeof ROW_KINDS)[number];

export interface ImportOptions {
  /** The file format, or null to detect it from the file's name or content. */
  readonly format: Format | null;
  /** The field separator, or null to detect it. */
  readonly separator: string | null;
  /** Whether the first row is a header, or null to detect that. */
  readonly header: boolean | null;
  /** The number of lines to skip at the top of the file. */
  readonly skip: number;
  /** Whether to skip columns that the table does not have. */
  readonly skipUnknown: boolean;
  /** The kinds of rows to leave out, and those to import as data. Any other kind is a question. */
  readonly skipRows: readonly RowKind[];
  readonly keepRows: readonly RowKind[];
  readonly encoding: string | null;
  /** The decimal mark. 12,50 is a number only if the user has chosen the comma. */
  readonly decimal: ',' | '.' | null;
  /** If true, doubtful forms such as 1 200 are numbers. If false, only numbers that read back as written are. */
  readonly numbers: boolean | null;
  /** The columns whose values are stored as written. */
  readonly text: readonly string[];
  /** The words that stand for NULL in a column of numbers. */
  readonly nulls: readonly string[];
  /** The columns whose values are encoded blobs. If null, the columns' declared types decide. */
  readonly blobs: readonly string[] | null;
  /** Whether the apostrophe of `'007` only protected the text from a spreadsheet. If null, it is a question. */
  readonly apostrophes: 'remove' | 'keep' | null;
  /** Whether an unfinished import continues after its loaded rows or loads all rows again. */
  readonly again: 'resume' | 'restart' | null;
}

const KNOWN = {
  csv: 'alone',
  tsv: 'alone',
  json: 'alone',
  header: 'alone',
  'no-header': 'alone',
  'skip-unknown': 'alone',
  numbers: 'alone',
  'no-numbers': 'alone',
  resume: 'alone',
  restart: 'alone',
  separator: 'with-value',
  skip: 'with-value',
  encoding: 'with-value',
  decimal: 'with-value',
  text: 'with-value',
  null: 'with-value',
  'skip-rows': 'with-value',
  'keep-rows': 'with-value',
  apostrophes: 'with-value',
  blobs: 'with-value',
  'no-blobs': 'alone',
} as const;

export interface ImportWords {
  readonly path: string;
  readonly table: string;
  readonly options: ImportOptions;
}

/** Parses the arguments of `.import`. Returns null if they do not match its usage. */
export function parseImport(args: readonly string[], encoding: string | null): ImportWords | null {
  const parsed = parseOptions(args, KNOWN);
  const table = parsed?.words.at(-1);
  const path = fileOf(parsed?.words.slice(0, -1) ?? []);
  if (parsed === null || path === null || table === undefined) return null;
  const { options } = parsed;
  const separator = options.get('separator');
  const named = options.get('encoding');
  const decimal = options.get('decimal');
  if (decimal !== undefined && decimal !== ',' && decimal !== '.') return null;
  const apostrophes = options.get('apostrophes') ?? null;
  if (apostrophes !== null && apostrophes !== 'remove' && apostrophes !== 'keep') return null;
  return {
    path,
    table,
    options: {
      format: options.has('json') ? 'json' : options.has('csv') || options.has('tsv') ? 'csv' : null,
      separator: separator === undefined ? (options.has('tsv') ? '\t' : null) : oneCharacter(separator),
      header: options.has('header') ? true : options.has('no-header') ? false : null,
      skip: lineCount(options.get('skip') ?? '0'),
      skipUnknown: options.has('skip-unknown'),
      skipRows: rowKinds(options.get('skip-rows')),
      keepRows: rowKinds(options.get('keep-rows')),
      encoding: named === undefined ? encoding : encodingNamed(named),
      decimal: decimal ?? null,
      numbers: options.has('numbers') ? true : options.has('no-numbers') ? false : null,
      text: options.get('text')?.split(',') ?? [],
      nulls: options.get('null')?.split(',') ?? [],
      blobs: options.get('blobs')?.split(',') ?? (options.has('no-blobs') ? [] : null),
      apostrophes,
      again: options.has('resume') ? 'resume' : options.has('restart') ? 'restart' : null,
    },
  };
}

function rowKinds(list: string | undefined): readonly RowKind[] {
  return (list?.split(',') ?? []).map((word) => {
    const kind = ROW_KINDS.find((known) => known === word);
    if (kind !== undefined) return kind;
    throw badRequest(`"${word}" is not a kind of row`, {
      nextStep: `The kinds are ${ROW_KINDS.join(', ')}.`,
    });
  });
}

function oneCharacter(text: string): string {
  const separator = text === 'tab' ? '\t' : unescapeBlanks(text);
  if (separator.length === 1 && !/["\r\n]/.test(separator)) return separator;
  throw badRequest(`"${text}" is not a valid field separator`, {
    nextStep: "Specify one character, such as --separator ';', or '\\t' for tabs.",
  });
}

function lineCount(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw badRequest(`--skip ${text}: not a number of lines`, {
    nextStep: 'Specify the number of lines above the table, such as --skip 2.',
  });
}
