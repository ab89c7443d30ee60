/**
 * One interface for Hrana's two encodings, JSON and Protobuf. A request handler produces an `Reply`, and an
 * `Encoding` turns it into a `Part`. Both encodings decode requests into the objects of the JSON form.
 */
import type { Role } from '../../../src/access/roles.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type {
  BatchEvent,
  Column,
  JsonPart,
  JsonRows,
  SqlValue,
  StatementDescription,
  StepEnd,
} from '../../engine/api.ts';
import type { ErrorReport } from '../../session/errors.ts';
import type { JsonObject } from './json-read.ts';
import type { WaitingEntries } from './waiting-entries.ts';

/** An encoded part of a response, with the length that it will have when sent. */
export interface Part {
  readonly length: number;
}

/** A response body. One that is large, or partly encoded by a SQL thread, consists of pieces. */
export type Body = string | Uint8Array | { readonly pieces: readonly JsonPart[] };

/** Builds a statement's result as its rows arrive. */
export interface ResultWriter<T> extends Part {
  add(rows: readonly (readonly SqlValue[])[], json?: JsonRows): void;
  end(end: StepEnd): T;
}

/** The response to one request, over either HTTP or WebSocket. */
export type Reply<T> =
  | { readonly type: 'execute' | 'batch' | 'describe'; readonly result: T }
  | { readonly type: 'get_autocommit'; readonly isAutocommit: boolean }
  /** One element of `entries` may hold several entries. */
  | { readonly type: 'fetch_cursor'; readonly entries: readonly T[]; readonly done: boolean }
  | { readonly type: PlainResponse };

/** The response types that only confirm success. */
export type PlainResponse =
  | 'sequence'
  | 'store_sql'
  | 'close_sql'
  | 'close'
  | 'open_stream'
  | 'close_stream'
  | 'open_cursor'
  | 'close_cursor';

export interface ResultEncoding<T extends Part> {
  /** True if the encoding reads the `json` of events. */
  readonly takesJson?: boolean;
  result(columns: readonly Column[], json?: string): ResultWriter<T>;
  /** Both arrays are indexed by step, with holes for steps that were skipped or not reached. */
  batch(results: readonly T[], errors: readonly T[], stepCount: number): T;
  /** Rewrites the final results of the steps from `from` to before `to` so that they take less memory until `batch`. */
  compact?(results: T[], from: number, to: number): void;
  description(description: StatementDescription): T;
  error(error: ErrorReport): T;
  /** Calls `emit` for each cursor entry of one event. */
  entries(event: BatchEvent, emit: (entry: T) => void): void;
  /** Buffers one event's entries until they are fetched. */
  waiting(entries: readonly T[]): WaitingEntries<T>;
  /** Returns the entry that ends a cursor whose whole batch failed. */
  lastEntry(error: ErrorReport): T;
}

export interface HttpEncoding<T extends Part> extends ResultEncoding<T> {
  readonly contentType: string;
  readonly cursorType: string;
  /** These decode the body of a pipeline or cursor request. Both throw BAD_REQUEST. */
  readPipeline(body: Buffer): JsonObject;
  readCursorRequest(body: Buffer): JsonObject;
  answered(response: Reply<T>): T;
  failed(error: ErrorReport): T;
  /** Only JSON carries `baseUrl`, which is for libSQL's native client. */
  pipeline(baton: string | null, results: readonly T[], lsn: Lsn, baseUrl?: string | null): Body;
  /** Returns the start of a cursor's response, which precedes the entries. */
  cursorHead(baton: string): string | Uint8Array;
  cursorEntries(entries: readonly T[]): Body;
}

export interface WsEncoding<T extends Part> extends ResultEncoding<T> {
  /** True if the encoding uses binary frames. */
  readonly isBinary: boolean;
  /** Decodes a client's message. Throws BAD_REQUEST. */
  readMessage(data: Buffer): JsonObject;
  /** Only JSON has the field `max_role`. */
  helloOk(maxRole: Role | null): string | Uint8Array;
  helloError(error: ErrorReport): string | Uint8Array;
  responseOk(requestId: number, response: Reply<T>, lsn: Lsn): Body;
  responseError(requestId: number, error: ErrorReport): string | Uint8Array;
}

export type Encoding<T extends Part> = HttpEncoding<T> & WsEncoding<T>;
