/** Hrana's JSON encoding. It builds strings directly, because it runs for every row of every result. */
import { NO_LSN } from '../../../src/log/lsn.ts';
import type { JsonRows, SqlValue, StepEnd } from '../../engine/api.ts';
import { encodeCursorEntries, encodeDescription, encodeError, encodeStmtResult } from './encode-result.ts';
import { encodeColumns, encodeRow } from '../../engine/json-values.ts';
import type { Encoding, Reply, ResultWriter } from './encoding.ts';
import { parseJsonBytes } from './json-read.ts';
import { joined, type Text, TextWriter, text, textOfRows } from './long-text.ts';
import { ListedEntries, PackedEntries } from './waiting-entries.ts';

/** Below this many entries, packing costs more than it saves. */
const PACKED_FROM_ENTRIES = 64;

class JsonResult implements ResultWriter<Text> {
  readonly #columns: string;
  readonly #rows = new TextWriter();

  constructor(columns: string) {
    this.#columns = columns;
  }

  get length(): number {
    return this.#rows.length;
  }

  add(rows: readonly (readonly SqlValue[])[], json?: JsonRows): void {
    if (json !== undefined) {
      this.#rows.add(this.#rows.length === 0 ? '' : ',').add(textOfRows(json));
      return;
    }
    let added = '';
    let isFirst = this.#rows.length === 0;
    for (const row of rows) {
      added += isFirst ? encodeRow(row) : `,${encodeRow(row)}`;
      isFirst = false;
    }
    this.#rows.add(added);
  }

  end(end: StepEnd): Text {
    return encodeStmtResult(this.#columns, this.#rows.take(), end);
  }
}

/** Encodes the `response` object. */
export function encodeResponse(response: Reply<Text>): Text {
  switch (response.type) {
    case 'execute':
    case 'batch':
    case 'describe':
      return text`{"type":"${response.type}","result":${response.result}}`;
    case 'get_autocommit':
      return `{"type":"get_autocommit","is_autocommit":${response.isAutocommit}}`;
    case 'fetch_cursor':
      return text`{"type":"fetch_cursor","entries":[${joined(response.entries, ',')}],"done":${response.done}}`;
    default:
      return `{"type":"${response.type}"}`;
  }
}

/** Stands for a step whose text is part of an earlier step's. */
const MERGED = '';

function listed(texts: readonly Text[], from: number, to: number): Text {
  const writer = new TextWriter();
  for (let step = from; step < to; step++)
    if (texts[step] !== MERGED) writer.add(step === from ? '' : ',').add(texts[step] ?? 'null');
  return writer.take();
}

function encodeBatch(results: readonly Text[], errors: readonly Text[], stepCount: number): Text {
  return text`{"step_results":[${listed(results, 0, stepCount)}],"step_errors":[${listed(errors, 0, stepCount)}]}`;
}

export const JSON_ENCODING: Encoding<Text> = {
  takesJson: true,
  result: (columns, json) => new JsonResult(json ?? encodeColumns(columns)),
  batch: encodeBatch,
  compact: (results, from, to) => {
    results[from] = listed(results, from, to);
    results.fill(MERGED, from + 1, to);
  },
  description: encodeDescription,
  error: encodeError,
  entries: encodeCursorEntries,
  waiting: (entries) =>
    entries.length < PACKED_FROM_ENTRIES
      ? new ListedEntries(entries)
      : new PackedEntries(entries as readonly string[]),
  lastEntry: (error) => `{"type":"error","error":${encodeError(error)}}`,

  contentType: 'application/json',
  cursorType: 'application/x-ndjson',
  readPipeline: (body) => parseJsonBytes(body),
  readCursorRequest: (body) => parseJsonBytes(body),
  answered: (response) => text`{"type":"ok","response":${encodeResponse(response)}}`,
  failed: (error) => `{"type":"error","error":${encodeError(error)}}`,
  pipeline: (baton, results, lsn, baseUrl = null) =>
    text`{"baton":${JSON.stringify(baton)},"base_url":${JSON.stringify(baseUrl)},"results":[${joined(results, ',')}],"lsn":${lsn}}`,
  cursorHead: (baton) => `{"baton":${JSON.stringify(baton)},"base_url":null}\n`,
  cursorEntries: (entries) => text`${joined(entries, '\n')}\n`,

  isBinary: false,
  readMessage: (data) => parseJsonBytes(data),
  helloOk: (maxRole) => JSON.stringify({ type: 'hello_ok', max_role: maxRole ?? undefined }),
  helloError: (error) => `{"type":"hello_error","error":${encodeError(error)}}`,
  responseOk: (requestId, response, lsn) => {
    const tail = lsn === NO_LSN ? '}' : `,"lsn":${lsn}}`;
    return text`{"type":"response_ok","request_id":${requestId},"response":${encodeResponse(response)}${tail}`;
  },
  responseError: (requestId, error) =>
    `{"type":"response_error","request_id":${requestId},"error":${encodeError(error)}}`,
};
