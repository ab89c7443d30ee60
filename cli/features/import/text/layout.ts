/**
 * Inspects a file before its import to decide whether it is JSON or CSV. For CSV, it also finds the dialect
 * and the line on which the table begins.
 */
import { badRequest } from '../../../../src/base/errors.ts';
import type { ReadText } from '../../../../client/text/text-reader.ts';
import type { CsvForm } from './csv.ts';
import { type ExportFormat, JSON_START } from './export-format.ts';
import { findCsvExport } from './export-layout.ts';
import { findForm, newlineOf, SAMPLE_CHARS, separatorName } from './form.ts';
import { findHead, isColumnOf, type Target } from './head.ts';
import type { ImportOptions } from './options.ts';

export type Layout = JsonLayout | TableLayout;

interface AnyLayout {
  /** Set for an export of the console. Its values declare their types, and all its rows are data. */
  readonly exported?: ExportFormat;
}

interface JsonLayout extends AnyLayout {
  readonly kind: 'json';
  /** Set for an empty array, which names no columns and so fits those of the table. */
  readonly names?: readonly string[];
}

export interface TableLayout extends AnyLayout {
  readonly kind: 'table';
  readonly form: CsvForm;
  /** The table's first line. Earlier lines are skipped. */
  readonly firstLine: number;
  readonly hasNames: boolean;
  /** True if the user gave neither `--header` nor `--no-header`. */
  readonly isHeadGuessed: boolean;
  /** The title that was detected above the table, or null. Lines that `--skip` covers do not count. */
  readonly title: string | null;
}

export interface LayoutOptions {
  readonly path: string;
  readonly read: ReadText;
  readonly options: ImportOptions;
  /** The shell's separator setting, which is tried before the others. */
  readonly separator: string | null;
  readonly target: Target;
}

/** The sample of a file with long lines is extended to this many lines, within a limit. */
const MIN_SAMPLE_LINES = 5;
const MAX_SAMPLE_CHARS = 4 * 1024 * 1024;

export async function layoutOf({ path, read, options, separator, target }: LayoutOptions): Promise<Layout> {
  const extension = /\.([^./\\]*)$/.exec(path)?.[1]?.toLowerCase() ?? '';
  const start = await beginning(read, options);
  const { text, isCut } = start;
  const format = options.format ?? formatOf(extension);
  const isKnown = format !== null;
  const mayBeExport = !overridesTypes(options);
  if (format !== 'csv' && /^\s*\[\s*\]\s*$/.test(text) && !isCut)
    return { kind: 'json', exported: 'json', names: target.columns };
  if (isKnown ? format === 'json' : /^\s*[[{]/.test(text))
    return mayBeExport && text.startsWith(JSON_START) ? { kind: 'json', exported: 'json' } : { kind: 'json' };
  const own = mayBeExport ? await findCsvExport(read, options.encoding, start) : null;
  if (own?.names.some((name) => target.columns.length === 0 || isColumnOf(target, name))) {
    const head = { firstLine: 1, hasNames: true, isHeadGuessed: false, title: null };
    return { kind: 'table', form: own.form, exported: own.format, ...head };
  }
  const { lines, only } = separatorLine(text, options);
  const newline = newlineOf(text);
  const sample = {
    text: text.slice(behindLines(text, lines, newline)),
    firstLine: lines + 1,
    newline,
    isCut,
  };
  const found = findForm(sample, {
    only,
    first: separator ?? (/^(?:tsv|tab)$/.test(extension) ? '\t' : null),
  });
  if (!isKnown && only === null && found.columnCount === 1) {
    throw badRequest(`no field separator was found in ${path}`, {
      nextStep:
        'Add --csv to load the file as a single column, or specify the separator with --separator TEXT.',
    });
  }
  const { form, rows } = found;
  const isHeadGuessed = options.header === null;
  const head = isHeadGuessed
    ? findHead(found, target)
    : { line: rows[0]?.line ?? sample.firstLine, hasNames: options.header === true, title: null };
  return {
    kind: 'table',
    form,
    firstLine: head.line,
    hasNames: head.hasNames,
    isHeadGuessed,
    title: head.title,
  };
}

/** Returns true if the user has said how to read the rows or their values, which an export would say itself. */
function overridesTypes(options: ImportOptions): boolean {
  const { header, skip, separator, numbers, blobs, apostrophes, text, nulls, skipRows } = options;
  const isListing = [text, nulls, skipRows].some((list) => list.length > 0);
  const isOtherTable = header === false || skip > 0 || (separator ?? ',') !== ',';
  return isListing || isOtherTable || numbers === true || blobs !== null || apostrophes === 'keep';
}

/** Returns notes for the user on how the file was interpreted. */
export function layoutNotes(layout: Layout): readonly string[] {
  if (layout.kind === 'json') return [];
  const { form, title, firstLine } = layout;
  return [
    ...(form.separator === ',' ? [] : [`fields are separated by ${separatorName(form.separator)}`]),
    ...(title === null ? [] : [`the table begins at line ${firstLine}, below "${title}"`]),
  ];
}

function formatOf(extension: string): 'csv' | 'json' | null {
  if (/^(?:csv|tsv|tab)$/.test(extension)) return 'csv';
  return /^(?:json|ndjson|jsonl)$/.test(extension) ? 'json' : null;
}

async function beginning(
  read: ReadText,
  { encoding }: ImportOptions,
): Promise<{ text: string; isCut: boolean; hasMark: boolean }> {
  let text = '';
  let hasMark = false;
  for await (const piece of read(encoding)) {
    text += piece.text;
    hasMark ||= piece.hasMark === true;
    if (text.length <= SAMPLE_CHARS) continue;
    const end = Math.max(SAMPLE_CHARS, behindLines(text, MIN_SAMPLE_LINES, newlineOf(text)));
    if (end < text.length || end > MAX_SAMPLE_CHARS)
      return { text: text.slice(0, end), isCut: true, hasMark };
  }
  return { text, isCut: false, hasMark };
}

/** Handles a first line like `sep=;`, which Excel uses to declare the separator. */
function separatorLine(
  text: string,
  { skip, separator }: ImportOptions,
): { lines: number; only: string | null } {
  const named = skip === 0 ? /^sep=(.)\r?(?:\n|$)/i.exec(text)?.[1] : undefined;
  return named === undefined ? { lines: skip, only: separator } : { lines: 1, only: separator ?? named };
}

/** Returns the index just after the first `count` lines. */
function behindLines(text: string, count: number, newline: string): number {
  let at = 0;
  for (let i = 0; i < count; i++) {
    const end = text.indexOf(newline, at);
    if (end < 0) return text.length;
    at = end + 1;
  }
  return at;
}
