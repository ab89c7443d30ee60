/**
 * A WebSocket that speaks Hrana 3 and matches responses to numbered requests. It handles messages, not SQL. A
 * closed socket cannot be reopened; the caller must open a new one.
 */
import type { RawData, WebSocket } from 'ws';
import type { Role } from '../../src/access/roles.ts';
import { deferred } from '../../src/base/cleanup.ts';
import {
  badRequest,
  type ErrorCode,
  messageAlone,
  RETRY_ONLY_IF_HARMLESS,
  TidemarkError,
} from '../../src/base/errors.ts';
import { agentOf, originFor, type Target } from './target.ts';
import { CONNECT_TIMEOUT_MS, unreachable } from './unreachable.ts';
import { watchSocket } from '../../src/adapters/network/lost-machines.ts';

/** This is only a sanity limit: a response holds one fetch of rows, whose size the server bounds. */
const MAX_RESPONSE_BYTES = 256 * 1024 * 1024;

export interface HranaError {
  readonly message: string;
  readonly code?: string | null;
  /** This field and the next two are Tidemark extensions that other servers omit. */
  readonly extended_code?: string | null;
  readonly offset?: number | null;
  readonly nextStep?: string;
}

/** The error for a request that the server responded to with `response_error`. */
export class HranaResponseError extends Error {
  override readonly name = 'HranaResponseError';
  readonly error: HranaError;
  constructor(error: HranaError) {
    super(error.message);
    this.error = error;
  }
}

export interface SocketOptions {
  /** The connection has at most this role on its volume and none on others, whatever its token grants. */
  readonly maxRole?: Role;
  /** Terminates the connection at any stage. Its requests reject with the signal's reason. */
  readonly signal?: AbortSignal;
}

interface Waiting {
  readonly resolve: (response: Record<string, unknown>) => void;
  readonly reject: (error: Error) => void;
}

type ServerMessage =
  | { readonly type: 'hello_ok'; readonly max_role?: Role }
  | { readonly type: 'hello_error'; readonly error: HranaError }
  | { readonly type: 'response_ok'; readonly request_id: number; readonly response: Record<string, unknown> }
  | { readonly type: 'response_error'; readonly request_id: number; readonly error: HranaError };

export class HranaSocket {
  readonly #socket: WebSocket;
  readonly #where: string;
  readonly #waiting = new Map<number, Waiting>();
  #nextRequestId = 1;
  #closedBy: Error | null = null;
  #ready: {
    readonly resolve: (maxRole: Role | undefined) => void;
    readonly reject: (error: Error) => void;
  } | null = null;

  private constructor(socket: WebSocket, where: string) {
    this.#socket = socket;
    this.#where = where;
  }

  /** With `maxRole`, rejects unless the compute node limits the connection to that role on its volume. */
  static async open(target: Target, { maxRole, signal }: SocketOptions = {}): Promise<HranaSocket> {
    // Most commands and the storage nodes use only HTTP, and start sooner without this package.
    const { WebSocket } = await import('ws');
    signal?.throwIfAborted();
    const path = target.mayBeOfHost === true ? '/' : `/${encodeURIComponent(target.volume)}`;
    const origin =
      target.domain === undefined ? target.wsOrigin : originFor(target, target.volume).replace('http', 'ws');
    const socket = new WebSocket(`${origin}${path}`, ['hrana3'], {
      agent: agentOf(target),
      perMessageDeflate: false,
      maxPayload: MAX_RESPONSE_BYTES,
      handshakeTimeout: CONNECT_TIMEOUT_MS,
      ...(target.authToken === null ? {} : { headers: { authorization: `Bearer ${target.authToken}` } }),
    });
    const opened = new HranaSocket(socket, target.httpOrigin);
    signal?.addEventListener('abort', () => opened.abort(signal.reason), { once: true });
    const confirmed = await opened.#handshake(target.authToken, maxRole);
    if (confirmed === maxRole) return opened;
    opened.close();
    throw new TidemarkError(
      'UNSUPPORTED',
      `the compute node at ${target.httpOrigin} cannot limit a connection to the role '${maxRole}', so no SQL was sent`,
      { nextStep: 'Check that the URL points to a Tidemark compute node.' },
    );
  }

  get isOpen(): boolean {
    return this.#closedBy === null;
  }

  /**
   * Sends a request immediately; several may be in flight. Rejects with HranaResponseError, or with the
   * reason why the connection ended.
   */
  request(request: Readonly<Record<string, unknown>>): Promise<Record<string, unknown>> {
    if (this.#closedBy !== null) return Promise.reject(this.#closedBy);
    const requestId = this.#nextRequestId++;
    return new Promise((resolve, reject) => {
      this.#waiting.set(requestId, { resolve, reject });
      this.#socket.send(JSON.stringify({ type: 'request', request_id: requestId, request }));
    });
  }

  close(): void {
    this.#end(new TidemarkError('UNAVAILABLE', 'the connection is closed'));
    this.#socket.close(1000);
  }

  /** Terminates the connection, which makes the server stop the running statement and roll back. */
  abort(reason: Error): void {
    this.#end(reason);
    this.#socket.terminate();
  }

  /** Returns the `max_role` that the compute node has confirmed. */
  async #handshake(authToken: string | null, maxRole: Role | undefined): Promise<Role | undefined> {
    const socket = this.#socket;
    const timer = setTimeout(
      () => this.abort(this.#unreachable(`no response within ${CONNECT_TIMEOUT_MS / 1000} s`)),
      CONNECT_TIMEOUT_MS,
    );
    using _ = deferred(() => clearTimeout(timer));
    return await new Promise((resolve, reject) => {
      this.#ready = { resolve, reject };
      socket.on('upgrade', (response) => watchSocket(response.socket, CONNECT_TIMEOUT_MS));
      socket.on('open', () =>
        socket.send(JSON.stringify({ type: 'hello', jwt: authToken, max_role: maxRole })),
      );
      socket.on('message', (data) => this.#onMessage(data));
      socket.on('error', (error) => this.#end(this.#unreachable(error.message, error)));
      socket.on('unexpected-response', (_request, response) => void this.#onRefused(response));
      socket.on('close', (code, reason) => this.#end(this.#lost(code, reason.toString('utf8'))));
    });
  }

  #onMessage(data: RawData): void {
    let message: ServerMessage;
    try {
      message = JSON.parse(String(data)) as ServerMessage;
    } catch (cause) {
      this.abort(badRequest(`${this.#where} sent a message that is not valid Hrana`, { cause }));
      return;
    }
    switch (message.type) {
      case 'hello_ok':
        this.#ready?.resolve(message.max_role);
        this.#ready = null;
        return;
      case 'hello_error':
        this.abort(toError(message.error, 'UNAVAILABLE'));
        return;
      case 'response_ok':
        this.#take(message.request_id)?.resolve(message.response);
        return;
      case 'response_error':
        this.#take(message.request_id)?.reject(new HranaResponseError(message.error));
        return;
    }
  }

  #take(requestId: number): Waiting | undefined {
    const waiting = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    return waiting;
  }

  /** Handles a plain HTTP response to the WebSocket upgrade. Its body explains the rejection. */
  async #onRefused(response: NodeJS.ReadableStream & { statusCode?: number }): Promise<void> {
    let body = '';
    try {
      for await (const chunk of response) body += String(chunk);
    } catch {
      // The body is unreadable, so only the status is reported.
    }
    this.abort(refusalFromHttp(response.statusCode ?? 0, body, this.#where));
  }

  #end(reason: Error): void {
    if (this.#closedBy !== null) return;
    this.#closedBy = reason;
    this.#ready?.reject(reason);
    this.#ready = null;
    for (const { reject } of this.#waiting.values()) reject(reason);
    this.#waiting.clear();
  }

  #unreachable(why: string, cause?: unknown): TidemarkError {
    return unreachable(this.#where, why, cause);
  }

  #lost(code: number, reason: string): TidemarkError {
    const output = reason === '' ? `code ${code}` : `${reason}, code ${code}`;
    return new TidemarkError('UNAVAILABLE', `the connection to ${this.#where} was closed (${output})`, {
      nextStep: `The outcome of any running write is unknown. ${RETRY_ONLY_IF_HARMLESS}`,
    });
  }
}

/** Converts an HTTP error response to an error. A Tidemark server sends `{code, message, nextStep}`. */
export function refusalFromHttp(status: number, body: string, where: string): TidemarkError {
  try {
    const parsed: unknown = JSON.parse(body);
    if (typeof parsed === 'object' && parsed !== null && 'message' in parsed)
      return toError(parsed as HranaError, 'UNAVAILABLE');
  } catch {
    // The body is not from Tidemark, so only the status is reported.
  }
  return new TidemarkError('UNAVAILABLE', `${where} responded with HTTP status ${status}`, {
    nextStep: 'Check that the URL points to a Tidemark compute node.',
  });
}

/** Converts a Hrana error to a TidemarkError. `code` is the fallback if the server sent none. */
export function toError(error: HranaError, code: ErrorCode): TidemarkError {
  const { nextStep } = error;
  return new TidemarkError((error.code ?? code) as ErrorCode, messageAlone(error.message, nextStep), {
    ...(nextStep === undefined ? {} : { nextStep }),
  });
}
