/** Encodes the responses of the service `proxy.Proxy`. */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { Column, SqlValue, StepEnd } from '../../../engine/api.ts';
import { type ErrorReport, messageWithNextStep } from '../../../session/errors.ts';
import type { ResultEncoding, ResultWriter } from '../../../server/hrana/encoding.ts';
import {
  EMPTY,
  field,
  type MessageBytes,
  MessageWriter,
  together,
} from '../../../server/hrana/protobuf/writer.ts';
import { errorText } from './grpc-web.ts';
import { encodeValue } from './values.ts';

/** The client's `State` for an open transaction. The default, 0, means none. */
const IN_TRANSACTION = 2;
/** A result that grows past this is kept in pieces: one buffer would be copied at each doubling. */
const PIECE_BYTES = 32 * 1024;

/** SQLite's result codes from 1 on, and the extended codes of SQLITE_CONSTRAINT (sqlite.org/rescode.html). */
const PRIMARY_CODES =
  'ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB';
const CONSTRAINT_CODES =
  'CHECK COMMITHOOK FOREIGNKEY FUNCTION NOTNULL PRIMARYKEY TRIGGER UNIQUE VTAB ROWID PINNED DATATYPE';
const SQLITE_ERROR = 1;
const SQLITE_CONSTRAINT = 19;
const RESULT_CODES: ReadonlyMap<string | null, number> = new Map([
  ...PRIMARY_CODES.split(' ').map((name, i) => [`SQLITE_${name}`, i + 1] as const),
  ...CONSTRAINT_CODES.split(' ').map(
    (name, i) => [`SQLITE_CONSTRAINT_${name}`, SQLITE_CONSTRAINT + 256 * (i + 1)] as const,
  ),
]);

/** The outcome of an `Execute` call. */
export interface Executed {
  /** One result for each step. */
  readonly results: MessageBytes;
  readonly isInTransaction: boolean;
  readonly lsn: Lsn;
}

class RowsWriter implements ResultWriter<MessageBytes> {
  readonly #writer = new MessageWriter();
  readonly #pieces: MessageBytes[] = [];
  #pieceBytes = 0;

  constructor(columns: readonly Column[]) {
    writeColumns(this.#writer, columns);
  }

  get length(): number {
    return this.#pieceBytes + this.#writer.length;
  }

  add(rows: readonly (readonly SqlValue[])[]): void {
    const writer = this.#writer;
    for (const row of rows) {
      writer.message(2, () => {
        for (const value of row) writer.message(1, () => writer.bytes(1, encodeValue(value)));
      });
    }
    if (writer.length < PIECE_BYTES) return;
    this.#pieceBytes += writer.length;
    this.#pieces.push(writer.cut());
  }

  end({ affectedRows, lastInsertRowid }: StepEnd): MessageBytes {
    const tail = this.#writer.uint64(3, affectedRows).int64(4, lastInsertRowid).take();
    return field(2, together([...this.#pieces, tail]));
  }
}

/** The result of a step that did nothing. A result without any field would abort the client's process. */
const NO_ROWS = field(2, EMPTY);

export const PROXY_ENCODING: Pick<
  ResultEncoding<MessageBytes>,
  'result' | 'batch' | 'description' | 'error'
> = {
  result: (columns) => new RowsWriter(columns),
  batch: (results, errors, stepCount) =>
    together(Array.from({ length: stepCount }, (_, i) => field(1, errors[i] ?? results[i] ?? NO_ROWS))),
  description: ({ columns, parameters }) => {
    const writer = new MessageWriter();
    writeColumns(writer, columns);
    // The client counts parameters from 1, and aborts its process if it needs a name that is missing or empty.
    writer.string(2, '');
    for (const [i, { name }] of parameters.entries()) writer.string(2, name ?? `?${i + 1}`);
    return field(2, writer.uint64(3, parameters.length).take());
  },
  error: (report) =>
    field(1, new MessageWriter().string(2, errorText(report)).int32(3, resultCode(report)).take()),
};

/** For a failed `Describe`, the client reads SQLite's result code from field 1, and shows its name itself. */
export function encodeDescribeError(report: ErrorReport): MessageBytes {
  const code = resultCode(report);
  const text = RESULT_CODES.has(report.code) ? messageWithNextStep(report) : errorText(report);
  return field(1, new MessageWriter().int32(1, code).string(2, text).int32(3, code).take());
}

function resultCode({ code, extendedCode }: ErrorReport): number {
  return RESULT_CODES.get(extendedCode) ?? RESULT_CODES.get(code) ?? SQLITE_ERROR;
}

/** Returns the results of a batch of which no step has produced one. A null `error` means success. */
export function withoutResults(stepCount: number, error: ErrorReport | null): MessageBytes {
  return PROXY_ENCODING.batch([], error === null ? [] : [PROXY_ENCODING.error(error)], stepCount);
}

/** A client that syncs until `position` sees the call's commits. */
export function encodeExecuted(
  { results, isInTransaction }: Executed,
  position: number | null,
): MessageBytes {
  const writer = new MessageWriter(24);
  if (isInTransaction) writer.uint32(2, IN_TRANSACTION);
  if (position !== null) writer.uint64(3, position);
  return together([results, writer.take()]);
}

function writeColumns(writer: MessageWriter, columns: readonly Column[]): void {
  for (const { name, declaredType } of columns) {
    writer.message(1, () => {
      writer.string(1, name);
      if (declaredType !== null) writer.string(3, declaredType);
    });
  }
}
