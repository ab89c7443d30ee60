/** Converts JSON requests to Protobuf, as clients encode them. */
import {
  join,
  type MessageBytes,
  MessageWriter,
} from '../../../compute-node/server/hrana/protobuf/writer.ts';

// biome-ignore lint/suspicious/noExplicitAny: requests of every shape
type Json = any;
type Write = (writer: MessageWriter, json: Json) => void;

const bytesOf = (write: Write, json: Json): Buffer => {
  const writer = new MessageWriter();
  write(writer, json);
  const message: MessageBytes = writer.take();
  return Buffer.from(join(message));
};

/** Writes a nested message, or one for each element of an array. */
function nested(writer: MessageWriter, number: number, json: Json, write: Write): void {
  if (json == null) return;
  for (const each of Array.isArray(json) ? json : [json]) writer.message(number, () => write(writer, each));
}

const nothing: Write = () => {};

const value: Write = (w, { type, value, base64 }) => {
  if (type === 'null') w.message(1, () => {});
  else if (type === 'integer') w.sint64(2, BigInt(value));
  else if (type === 'float') w.double(3, value);
  else if (type === 'text') w.string(4, value);
  else if (type === 'blob') w.bytes(5, Buffer.from(base64, 'base64'));
};

const sqlFrom =
  (number: number): Write =>
  (w, { sql, sql_id: sqlId }) => {
    if (sql != null) w.string(number, sql);
    if (sqlId != null) w.int32(number + 1, sqlId);
  };

const stmt: Write = (w, json) => {
  sqlFrom(1)(w, json);
  nested(w, 3, json.args, value);
  nested(w, 4, json.named_args, (each, { name, value: given }) => {
    each.string(1, name);
    nested(each, 2, given, value);
  });
  if (json.want_rows != null) w.bool(5, json.want_rows);
};

const condition: Write = (w, { type, step, cond, conds }) => {
  const list: Write = (each, all) => nested(each, 1, all, condition);
  if (type === 'ok') w.uint32(1, step);
  else if (type === 'error') w.uint32(2, step);
  else if (type === 'not') nested(w, 3, cond, condition);
  else if (type === 'and') w.message(4, () => list(w, conds));
  else if (type === 'or') w.message(5, () => list(w, conds));
  else if (type === 'is_autocommit') w.message(6, () => {});
};

const batch: Write = (w, { steps }) =>
  nested(w, 1, steps, (each, step) => {
    nested(each, 1, step.condition, condition);
    nested(each, 2, step.stmt, stmt);
  });

const ids =
  (...names: readonly string[]): Write =>
  (w, json) => {
    for (const [i, name] of names.entries()) if (json[name] !== 0) w.int32(i + 1, json[name]);
  };

const storeSql: Write = (w, json) => {
  ids('sql_id')(w, json);
  w.string(2, json.sql);
};

/** The field number and the encoder of each request type. */
const STREAM_REQUESTS: Readonly<Record<string, readonly [number, Write]>> = {
  close: [1, nothing],
  execute: [2, (w, json) => nested(w, 1, json.stmt, stmt)],
  batch: [3, (w, json) => nested(w, 1, json.batch, batch)],
  sequence: [4, sqlFrom(1)],
  describe: [5, sqlFrom(1)],
  store_sql: [6, storeSql],
  close_sql: [7, ids('sql_id')],
  get_autocommit: [8, nothing],
};

const onStream =
  (write: Write): Write =>
  (w, json) => {
    ids('stream_id')(w, json);
    write(w, json);
  };

const REQUESTS: Readonly<Record<string, readonly [number, Write]>> = {
  open_stream: [2, ids('stream_id')],
  close_stream: [3, ids('stream_id')],
  execute: [4, onStream((w, json) => nested(w, 2, json.stmt, stmt))],
  batch: [5, onStream((w, json) => nested(w, 2, json.batch, batch))],
  open_cursor: [
    6,
    (w, json) => {
      ids('stream_id', 'cursor_id')(w, json);
      nested(w, 3, json.batch, batch);
    },
  ],
  close_cursor: [7, ids('cursor_id')],
  fetch_cursor: [8, ids('cursor_id', 'max_count')],
  sequence: [9, onStream(sqlFrom(2))],
  describe: [10, onStream(sqlFrom(2))],
  store_sql: [11, storeSql],
  close_sql: [12, ids('sql_id')],
  get_autocommit: [13, ids('stream_id')],
};

const oneOf =
  (requests: typeof REQUESTS): Write =>
  (w, json) => {
    const [number, write] = requests[json.type] ?? [99, nothing];
    w.message(number, () => write(w, json));
  };

export function pipelineBytes(body: Json): Buffer {
  return bytesOf((w, { baton, requests }) => {
    if (baton != null) w.string(1, baton);
    nested(w, 2, requests, oneOf(STREAM_REQUESTS));
  }, body);
}

export function cursorBytes(body: Json): Buffer {
  return bytesOf((w, json) => {
    if (json.baton != null) w.string(1, json.baton);
    nested(w, 2, json.batch, batch);
  }, body);
}

export function clientMessageBytes(message: Json): Buffer {
  return bytesOf((w, json) => {
    if (json.type === 'hello') {
      w.message(1, () => {
        if (json.jwt != null) w.string(1, json.jwt);
      });
    } else {
      w.message(2, () => {
        ids('request_id')(w, json);
        oneOf(REQUESTS)(w, json.request);
      });
    }
  }, message);
}
