/** Reads the rows of a file. An import does so twice: once to survey and validate them, once to load them. */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { JsonNumber } from '../../../../compute-node/server/hrana/exact-json.ts';
import { badRequest } from '../../../../src/base/errors.ts';
import type { ReadText } from '../../../../client/text/text-reader.ts';
import { decodeBlob } from './blobs.ts';
import { CsvParser, type CsvRow } from './csv.ts';
import { namesOfHeader, valueOfField } from './export-format.ts';
import { JsonRowParser } from './json.ts';
import type { Layout, TableLayout } from './layout.ts';

/**
 * One row of the file. A JSON row has `names`, and a missing name means that no value was given. A CSV row is
 * positional and has none.
 */
export interface FileRow {
  readonly line: number;
  readonly names: readonly string[] | null;
  readonly values: readonly SqlValue[];
}

interface RowPiece {
  readonly rows: readonly FileRow[];
  /** The number of bytes read from the file so far. */
  readonly doneBytes: number;
}

/** Yields the file's rows in batches. The header of a CSV file, if it has one, is the first row. */
export async function* readRows(
  read: ReadText,
  layout: Layout,
  encoding: string | null,
): AsyncGenerator<RowPiece> {
  const parser = layout.kind === 'json' ? jsonRows(layout.exported !== undefined) : tableRows(layout);
  for await (const { text, doneBytes } of read(encoding)) yield { rows: parser.push(text), doneBytes };
  yield { rows: parser.end(), doneBytes: 0 };
}

interface RowParser {
  push(text: string): readonly FileRow[];
  end(): readonly FileRow[];
}

function tableRows({ form, firstLine, exported }: TableLayout): RowParser {
  const parser = new CsvParser(form, firstLine);
  let linesLeft = firstLine - 1;
  const valuesOf = ({ fields, line }: CsvRow): readonly SqlValue[] => {
    if (exported === undefined) return fields;
    const values =
      line === 1 ? namesOfHeader(fields, exported) : fields.map((f) => valueOfField(f, exported));
    if (values?.every((value) => value !== undefined)) return values;
    throw badRequest(`line ${line} was modified while the file was being read`, {
      nextStep: 'Import the file again when it is complete.',
    });
  };
  const toRow = (row: CsvRow): FileRow => ({ line: row.line, names: null, values: valuesOf(row) });
  return {
    push: (text) => {
      let from = 0;
      while (linesLeft > 0 && from < text.length) {
        const end = text.indexOf(form.newline, from);
        from = end < 0 ? text.length : end + 1;
        if (end >= 0) linesLeft--;
      }
      return parser.push(text.slice(from)).map(toRow);
    },
    end: () => parser.end().map(toRow),
  };
}

function jsonRows(isExport: boolean): RowParser {
  const parser = new JsonRowParser();
  const blobOf = (value: unknown): Uint8Array | null => {
    const isWrapped = isExport && typeof value === 'object' && value !== null && 'base64' in value;
    const blob = isWrapped ? decodeBlob(jsonText(value), 'base64') : null;
    return blob instanceof Uint8Array ? blob : null;
  };
  return {
    push: (chunk) =>
      parser.push(chunk).map(({ object, line, text }) => {
        const names = Object.keys(object);
        // JavaScript lists keys such as "2024" first, but they are columns like any other.
        const placeOf = (name: string): number => `,${text.slice(1)}`.indexOf(`,${JSON.stringify(name)}:`);
        if (isExport && /^\d+$/.test(names[0] ?? '')) names.sort((a, b) => placeOf(a) - placeOf(b));
        return {
          line,
          names,
          values: names.map((name) => blobOf(object[name]) ?? fromJson(object[name], line)),
        };
      }),
    end: () => {
      parser.end();
      return [];
    },
  };
}

const MAX_INTEGER = 2n ** 63n - 1n;

function fromJson(value: unknown, line: number): SqlValue {
  switch (typeof value) {
    case 'string':
      return wellFormed(value, line);
    case 'boolean':
      return value ? 1n : 0n;
    case 'number':
      return BigInt(value);
  }
  if (value === null) return null;
  if (value instanceof JsonNumber)
    return /^-?\d+$/.test(value.digits) ? integer(value.digits, line) : Number(value.digits);
  // Nested values are kept as JSON text, which SQLite's JSON functions read.
  return jsonText(value);
}

function integer(digits: string, line: number): SqlValue {
  const value = BigInt(digits);
  if (value <= MAX_INTEGER && value >= -MAX_INTEGER - 1n) return value;
  throw badRequest(`line ${line}: ${digits} does not fit in 64 bits`, {
    nextStep: 'Write it as a JSON string to keep its digits.',
  });
}

/** Serializes a value as JSON and keeps its numbers exactly as written. */
function jsonText(value: unknown): string {
  if (value instanceof JsonNumber) return value.digits;
  if (Array.isArray(value)) return `[${value.map(jsonText).join(',')}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  const members = Object.entries(value).map(
    ([name, member]) => `${JSON.stringify(name)}:${jsonText(member)}`,
  );
  return `{${members.join(',')}}`;
}

/**
 * Rejects a lone surrogate, such as half of a truncated emoji. JSON can encode one, but text in a volume
 * cannot hold it.
 */
function wellFormed(text: string, line: number): string {
  if (!/\p{Surrogate}/u.test(text)) return text;
  throw badRequest(`line ${line}: a string contains an unpaired surrogate, which is not a valid character`, {
    nextStep:
      'The program that wrote the file split a character. Remove the unpaired escapes (\\ud800 to \\udfff).',
  });
}
