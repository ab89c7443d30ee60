/** Hrana 3's Protobuf encoding, which follows the schema in the specification. */
import type { Column, SqlValue, StepEnd } from '../../../engine/api.ts';
import { type ErrorReport, messageWithNextStep, reportSqlError } from '../../../session/errors.ts';
import type { Reply, Encoding, ResultWriter } from '../encoding.ts';
import { ListedEntries } from '../waiting-entries.ts';
import { readClientMessage, readCursorRequest, readPipeline } from './requests.ts';
import {
  delimited,
  EMPTY,
  field,
  join,
  type MessageBytes,
  MessageWriter,
  sendable,
  together,
} from './writer.ts';

/** Each response's field number in `StreamResponse` and in `ResponseOkMsg`, or 0 if it has none. */
const RESPONSES: Readonly<Record<Reply<MessageBytes>['type'], readonly [http: number, ws: number]>> = {
  close: [1, 0],
  open_stream: [0, 2],
  close_stream: [0, 3],
  execute: [2, 4],
  batch: [3, 5],
  open_cursor: [0, 6],
  close_cursor: [0, 7],
  fetch_cursor: [0, 8],
  sequence: [4, 9],
  describe: [5, 10],
  store_sql: [6, 11],
  close_sql: [7, 12],
  get_autocommit: [8, 13],
};

/** A result that grows past this is kept in pieces: one buffer would be copied at each doubling. */
const PIECE_BYTES = 32 * 1024;

class ProtobufResult implements ResultWriter<MessageBytes> {
  readonly #writer = new MessageWriter();
  readonly #pieces: MessageBytes[] = [];
  #pieceBytes = 0;

  constructor(columns: readonly Column[]) {
    writeColumns(this.#writer, 1, columns);
  }

  get length(): number {
    return this.#pieceBytes + this.#writer.length;
  }

  add(rows: readonly (readonly SqlValue[])[]): void {
    for (const row of rows) this.#writer.message(2, (writer) => writeRow(writer, row));
    if (this.#writer.length < PIECE_BYTES) return;
    const piece = this.#writer.cut();
    this.#pieces.push(piece);
    this.#pieceBytes += piece.length;
  }

  end(end: StepEnd): MessageBytes {
    const tail = writeEnd(this.#writer, 3, end).take();
    return this.#pieces.length === 0 ? tail : together([...this.#pieces, tail]);
  }
}

function writeColumns(writer: MessageWriter, number: number, columns: readonly Column[]): void {
  for (const { name, declaredType } of columns) {
    writer.message(number, () => {
      writer.string(1, name);
      if (declaredType !== null) writer.string(2, declaredType);
    });
  }
}

function writeRow(writer: MessageWriter, row: readonly SqlValue[]): void {
  for (const value of row) writer.message(1, () => writeValue(writer, value));
}

function writeValue(writer: MessageWriter, value: SqlValue): void {
  if (typeof value === 'string') writer.string(4, value);
  else if (typeof value === 'bigint') writer.sint64(2, value);
  else if (typeof value === 'number') writer.double(3, value);
  else if (value === null) writer.head(1, 0);
  else writer.bytes(5, value);
}

/** Writes `affected_row_count` as field `number`, and `last_insert_rowid` as the next field. */
function writeEnd(writer: MessageWriter, number: number, end: StepEnd): MessageWriter {
  return writer.uint64(number, end.affectedRows).sint64(number + 1, end.lastInsertRowid);
}

function encodeError(error: ErrorReport): MessageBytes {
  return new MessageWriter().string(1, messageWithNextStep(error)).string(2, error.code).take();
}

/** Encodes one entry of a map that is keyed by step. */
function ofStep(number: number, step: number, message: MessageBytes): MessageBytes {
  return field(number, together([new MessageWriter(8).uint32(1, step).take(), field(2, message)]));
}

function encodeResponse(response: Reply<MessageBytes>): MessageBytes {
  switch (response.type) {
    case 'execute':
    case 'batch':
    case 'describe':
      return field(1, response.result);
    case 'get_autocommit':
      return new MessageWriter(8).bool(1, response.isAutocommit).take();
    case 'fetch_cursor':
      return together([
        ...response.entries.map((entry) => field(1, entry)),
        new MessageWriter(8).bool(2, response.done).take(),
      ]);
    default:
      return EMPTY;
  }
}

const optionalText = (number: number, text: string | null): MessageBytes =>
  text === null ? EMPTY : new MessageWriter().string(number, text).take();

const requestId = (id: number): MessageBytes => new MessageWriter(16).int32(1, id).take();

export const PROTOBUF_ENCODING: Encoding<MessageBytes> = {
  result: (columns) => new ProtobufResult(columns),
  batch: (results, errors) =>
    together([
      ...results.flatMap((result, step) => ofStep(1, step, result)),
      ...errors.flatMap((error, step) => ofStep(2, step, error)),
    ]),
  description: ({ parameters, columns, isExplain, isReadonly }) => {
    const writer = new MessageWriter();
    for (const { name } of parameters) {
      writer.message(1, () => {
        if (name !== null) writer.string(1, name);
      });
    }
    writeColumns(writer, 2, columns);
    return writer.bool(3, isExplain).bool(4, isReadonly).take();
  },
  error: encodeError,
  entries: (event, emit) => {
    const writer = new MessageWriter();
    switch (event.kind) {
      case 'step-begin':
        writer.uint32(1, event.step);
        writeColumns(writer, 2, event.columns);
        emit(field(1, writer.take()));
        break;
      case 'rows':
        for (const row of event.rows) {
          emit(new MessageWriter(64).message(4, (entry) => writeRow(entry, row)).take());
        }
        break;
      case 'step-end':
        emit(field(2, writeEnd(writer, 1, event).take()));
        break;
      case 'step-error':
        writer.uint32(1, event.step);
        emit(field(3, together([writer.take(), field(2, encodeError(reportSqlError(event.error)))])));
        break;
      case 'step-skipped':
        break;
    }
  },
  waiting: (entries) => new ListedEntries(entries),
  lastEntry: (error) => field(5, encodeError(error)),

  contentType: 'application/x-protobuf',
  cursorType: 'application/octet-stream',
  readPipeline,
  readCursorRequest,
  answered: (response) => field(1, field(RESPONSES[response.type][0], encodeResponse(response))),
  failed: (error) => field(2, encodeError(error)),
  pipeline: (baton, results) =>
    sendable(together([optionalText(1, baton), ...results.map((result) => field(3, result))])),
  cursorHead: (baton) => join(delimited(optionalText(1, baton))),
  cursorEntries: (entries) => join(together(entries.map(delimited))),

  isBinary: true,
  readMessage: readClientMessage,
  helloOk: () => join(field(1, EMPTY)),
  helloError: (error) => join(field(2, field(1, encodeError(error)))),
  responseOk: (id, response) =>
    sendable(
      field(3, together([requestId(id), field(RESPONSES[response.type][1], encodeResponse(response))])),
    ),
  responseError: (id, error) => join(field(4, together([requestId(id), field(2, encodeError(error))]))),
};
