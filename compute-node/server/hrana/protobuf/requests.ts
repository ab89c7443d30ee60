/**
 * Decodes Protobuf requests into the objects of the equivalent JSON requests, so that one decoder validates
 * both (libSQL's HRANA_3_SPEC has both schemas). Only values differ: integers stay bigints, and blobs stay
 * bytes.
 *
 * Fields that proto3 omits when they are zero or empty are restored. Optional fields stay absent.
 */
import type { JsonObject } from '../json-read.ts';
import { MessageReader } from './reader.ts';

type Fields = Record<string, unknown>;
/** The readers of a message's fields, by field number. */
type FieldReaders = Readonly<Record<number, (reader: MessageReader, message: Fields) => void>>;

function read(reader: MessageReader, message: Fields, schema: FieldReaders): Fields {
  for (let number = reader.next(); number !== null; number = reader.next()) {
    const take = schema[number];
    if (take === undefined) reader.skip();
    else take(reader, message);
  }
  return message;
}

const VALUE: FieldReaders = {
  1: (r, m) => {
    r.skip();
    m.type = 'null';
  },
  2: (r, m) => {
    m.type = 'integer';
    m.value = r.sint64();
  },
  3: (r, m) => {
    m.type = 'float';
    m.value = r.double();
  },
  4: (r, m) => {
    m.type = 'text';
    m.value = r.string();
  },
  5: (r, m) => {
    m.type = 'blob';
    m.base64 = r.bytes();
  },
};
const readValue = (r: MessageReader): Fields => read(r.message(), {}, VALUE);

const NAMED_ARG: FieldReaders = {
  1: (r, m) => {
    m.name = r.string();
  },
  2: (r, m) => {
    m.value = readValue(r);
  },
};

/** Reads `sql` from field `number`, and `sql_id` from the next field. */
const sqlFrom = (number: number): FieldReaders => ({
  [number]: (r, m) => {
    m.sql = r.string();
  },
  [number + 1]: (r, m) => {
    m.sql_id = r.int32();
  },
});

const STMT: FieldReaders = {
  ...sqlFrom(1),
  3: (r, m) => {
    (m.args as Fields[]).push(readValue(r));
  },
  4: (r, m) => {
    (m.named_args as Fields[]).push(read(r.message(), { name: '' }, NAMED_ARG));
  },
  5: (r, m) => {
    m.want_rows = r.bool();
  },
};
const stmtAt = (number: number): FieldReaders => ({
  [number]: (r, m) => {
    m.stmt = read(r.message(), { args: [], named_args: [] }, STMT);
  },
});

const CONDITION: FieldReaders = {
  1: (r, m) => Object.assign(m, { type: 'ok', step: r.uint32() }),
  2: (r, m) => Object.assign(m, { type: 'error', step: r.uint32() }),
  3: (r, m) => Object.assign(m, { type: 'not', cond: read(r.message(), {}, CONDITION) }),
  4: (r, m) => Object.assign(m, { type: 'and', ...read(r.message(), { conds: [] }, CONDITIONS) }),
  5: (r, m) => Object.assign(m, { type: 'or', ...read(r.message(), { conds: [] }, CONDITIONS) }),
  6: (r, m) => {
    r.skip();
    m.type = 'is_autocommit';
  },
};
const CONDITIONS: FieldReaders = {
  1: (r, m) => {
    (m.conds as Fields[]).push(read(r.message(), {}, CONDITION));
  },
};

const BATCH_STEP: FieldReaders = {
  1: (r, m) => {
    m.condition = read(r.message(), {}, CONDITION);
  },
  ...stmtAt(2),
};
const BATCH: FieldReaders = {
  1: (r, m) => {
    (m.steps as Fields[]).push(read(r.message(), {}, BATCH_STEP));
  },
};
const batchAt = (number: number): FieldReaders => ({
  [number]: (r, m) => {
    m.batch = read(r.message(), { steps: [] }, BATCH);
  },
});

const idAt = (number: number, name: string): FieldReaders => ({
  [number]: (r, m) => {
    m[name] = r.int32();
  },
});
const storedAt = (number: number): FieldReaders => ({
  ...idAt(number, 'sql_id'),
  [number + 1]: (r, m) => {
    m.sql = r.string();
  },
});

type Variant = (reader: MessageReader) => Fields;

/**
 * Reads one alternative of a oneof into an object with that `type`. `zero` has the defaults of the fields
 * that proto3 omits when they are zero or empty.
 */
const variant =
  (type: string, schema: FieldReaders = {}, zero: Fields = {}): Variant =>
  (r) =>
    read(r.message(), { type, ...zero }, schema);

/** Reads a oneof. `put` stores the alternative that is present, by default by merging in its fields. */
const oneOf = (
  variants: Readonly<Record<number, Variant>>,
  put: (message: Fields, chosen: Fields) => void = Object.assign,
): FieldReaders =>
  Object.fromEntries(
    Object.entries(variants).map(([number, take]) => [
      number,
      (r: MessageReader, m: Fields) => put(m, take(r)),
    ]),
  );

const NO_STORED_SQL = { sql_id: 0, sql: '' };

const STREAM_REQUEST = oneOf({
  1: variant('close'),
  2: variant('execute', stmtAt(1)),
  3: variant('batch', batchAt(1)),
  4: variant('sequence', sqlFrom(1)),
  5: variant('describe', sqlFrom(1)),
  6: variant('store_sql', storedAt(1), NO_STORED_SQL),
  7: variant('close_sql', idAt(1, 'sql_id'), { sql_id: 0 }),
  8: variant('get_autocommit'),
});

const BATON: FieldReaders = {
  1: (r, m) => {
    m.baton = r.string();
  },
};
const PIPELINE: FieldReaders = {
  ...BATON,
  2: (r, m) => {
    (m.requests as Fields[]).push(read(r.message(), {}, STREAM_REQUEST));
  },
};
const CURSOR: FieldReaders = { ...BATON, ...batchAt(2) };

const STREAM = idAt(1, 'stream_id');
const CURSOR_ID = idAt(1, 'cursor_id');
const COUNT: FieldReaders = {
  2: (r, m) => {
    m.max_count = r.uint32();
  },
};

const REQUEST = oneOf(
  {
    2: variant('open_stream', STREAM, { stream_id: 0 }),
    3: variant('close_stream', STREAM, { stream_id: 0 }),
    4: variant('execute', { ...STREAM, ...stmtAt(2) }, { stream_id: 0 }),
    5: variant('batch', { ...STREAM, ...batchAt(2) }, { stream_id: 0 }),
    6: variant(
      'open_cursor',
      { ...STREAM, ...idAt(2, 'cursor_id'), ...batchAt(3) },
      { stream_id: 0, cursor_id: 0 },
    ),
    7: variant('close_cursor', CURSOR_ID, { cursor_id: 0 }),
    8: variant('fetch_cursor', { ...CURSOR_ID, ...COUNT }, { cursor_id: 0, max_count: 0 }),
    9: variant('sequence', { ...STREAM, ...sqlFrom(2) }, { stream_id: 0 }),
    10: variant('describe', { ...STREAM, ...sqlFrom(2) }, { stream_id: 0 }),
    11: variant('store_sql', storedAt(1), NO_STORED_SQL),
    12: variant('close_sql', idAt(1, 'sql_id'), { sql_id: 0 }),
    13: variant('get_autocommit', STREAM, { stream_id: 0 }),
  },
  (message, request) => {
    message.request = request;
  },
);

const HELLO: FieldReaders = {
  1: (r, m) => {
    m.jwt = r.string();
  },
};
const CLIENT_MESSAGE = oneOf({
  1: variant('hello', HELLO),
  2: variant('request', { ...idAt(1, 'request_id'), ...REQUEST }, { request_id: 0 }),
});

export function readPipeline(body: Buffer): JsonObject {
  return read(new MessageReader(body), { requests: [] }, PIPELINE);
}

export function readCursorRequest(body: Buffer): JsonObject {
  return read(new MessageReader(body), {}, CURSOR);
}

export function readClientMessage(data: Buffer): JsonObject {
  return read(new MessageReader(data), {}, CLIENT_MESSAGE);
}
