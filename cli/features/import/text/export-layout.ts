/** Recognizes the console's CSV exports (export-format.ts). One field that an export would not write rules it out. */
import type { ReadText } from '../../../../client/text/text-reader.ts';
import { type CsvForm, CsvParser, type CsvRow } from './csv.ts';
import { type ExportFormat, mayBeNumber, namesOfHeader, needsQuotes, valueOfField } from './export-format.ts';

export interface CsvExport {
  readonly format: ExportFormat;
  readonly form: CsvForm;
  readonly names: readonly string[];
}

const FORM: CsvForm = {
  separator: ',',
  newline: '\n',
  skipsBlanks: false,
  hasOneColumn: true,
  marksQuotes: true,
};

/** `start` is the beginning of the file. Returns null, mostly after the first row, if the file is no export. */
export async function findCsvExport(
  read: ReadText,
  encoding: string | null,
  start: { readonly text: string; readonly hasMark: boolean },
): Promise<CsvExport | null> {
  let found: CsvExport[] | null = null;
  // A header with fewer than two plain names looks like any other, so the rows must show what their quotes mean.
  let isSigned = false;
  let hasQuotedNumbers = false;
  let hasTypedField = false;
  let end = '';
  for await (const row of rowsOf(read, encoding, (text) => (end = (end + text.slice(-2)).slice(-2)))) {
    if (row === null) return null;
    const { fields } = row;
    if (found === null) {
      hasTypedField = fields.some(hasNeedlessQuotes);
      isSigned = hasTypedField && fields.some((field) => !field?.startsWith('"'));
      if (!isSigned && !/^(?:"[^"]*"|[^"\n])*\r\n/.test(start.text)) return null;
      found = (start.hasMark ? (['csv', 'raw-csv'] as const) : (['raw-csv'] as const)).flatMap((format) => {
        const names = namesOfHeader(fields, format);
        return names === null ? [] : [{ format, names, form: { ...FORM, hasOneColumn: names.length === 1 } }];
      });
    } else if (fields.length === 1 && fields[0] === null) hasTypedField ||= found[0]?.names.length === 1;
    else {
      found = found.filter(
        ({ format, names }) =>
          fields.length === names.length &&
          fields.every((field) => valueOfField(field, format) !== undefined),
      );
      for (const field of isSigned ? [] : fields) {
        hasTypedField ||= hasNeedlessQuotes(field) || /^x?'/.test(field ?? '');
        hasQuotedNumbers ||= mayBeNumber(field, fields.length);
      }
    }
    if (found.length === 0) return null;
  }
  return hasQuotedNumbers && !hasTypedField && !/^[^\r]\n$/.test(end) ? null : (found?.[0] ?? null);
}

function hasNeedlessQuotes(field: string | null): boolean {
  return field?.startsWith('"') === true && !needsQuotes(field.slice(1));
}

/** Ends with null if the file is no CSV with commas. */
async function* rowsOf(
  read: ReadText,
  encoding: string | null,
  onText: (text: string) => void,
): AsyncGenerator<CsvRow | null> {
  const parser = new CsvParser(FORM);
  try {
    for await (const { text } of read(encoding)) {
      onText(text);
      yield* parser.push(text);
    }
    yield* parser.end();
  } catch {
    // The survey reads the file again, and reports what is wrong with it.
    yield null;
  }
}
