/**
 * Sends the page's requests to the compute node that served it, with the user's token. The token is kept only
 * in this module's memory. Failures become an `ApiError`, which says what happened and what to do.
 */
import type { HranaErrorBody } from '../../compute-node/server/hrana/encode-result.ts';

/** Returns the base path. The page is served at `…/-/`, and a proxy may add any prefix. */
export const root = (): string => location.pathname.replace(/-\/.*$/, '');

let token: string | null = null;
let onRefused: Renewal | null = null;

/** Asks for a new token, and resolves to true if its owner is the same. */
type Renewal = (error: ApiError) => Promise<boolean>;

/** A request that is refused because of this token has done nothing, so it is sent again after `renew`. */
export function setToken(given: string | null, renew: Renewal | null): void {
  token = given;
  onRefused = renew;
}

/** The headers that authenticate a request. Empty if the compute node needs no token. */
export function tokenHeaders(shown = token): Record<string, string> {
  return shown === null ? {} : { authorization: `Bearer ${shown}` };
}

const START_NODES = 'start those that the Cluster screen shows as unreachable, then try again';

/** Leaves out each node's error and the votes of a register. The Cluster screen says what is wrong with which node. */
export function withoutQuorumDetails(message: string): string {
  return message.replace(/^(too few storage nodes are available): .*/s, '$1');
}

export class ApiError extends Error {
  readonly code: string;
  readonly status: number;
  readonly nextStep: string | null;
  /** The position of the error in the statement, in UTF-8 bytes. */
  readonly offset: number | null;

  constructor(status: number, body: ErrorBody) {
    const nextStep = body.nextStep ?? null;
    const message = withoutNextStep(
      body.message ?? `the compute node responded with status ${status}`,
      nextStep,
    );
    super(withoutQuorumDetails(message));
    this.name = 'ApiError';
    this.status = status;
    this.code = body.extended_code ?? body.code ?? 'UNAVAILABLE';
    this.nextStep = nextStep?.startsWith('Start the storage nodes that did not respond')
      ? START_NODES
      : nextStep;
    this.offset = body.offset ?? null;
  }
}

/** The compute node itself sent no response. */
class NoResponse extends ApiError {}

export type ErrorBody = Partial<HranaErrorBody>;

export interface RequestOptions {
  readonly method?: 'GET' | 'POST' | 'PUT' | 'DELETE';
  /** The request body, which is sent as JSON. */
  readonly body?: unknown;
  readonly signal?: AbortSignal;
  /** By default the request has no timeout. */
  readonly timeoutMs?: number;
  /** A token to try in place of the session's. */
  readonly token?: string | null;
}

/** Rejects with ApiError, or with AbortError if `signal` aborts. */
export async function sendRequest(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', body, signal, timeoutMs } = options;
  const signals = [signal, timeoutMs === undefined ? undefined : AbortSignal.timeout(timeoutMs)];
  const headers: Record<string, string> = { accept: 'application/json', ...tokenHeaders(options.token) };
  if (body !== undefined) headers['content-type'] = 'application/json';
  const shown = token;
  let response: Response;
  try {
    response = await fetch(root() + path, {
      method,
      headers,
      body: body === undefined ? undefined : JSON.stringify(body),
      signal: AbortSignal.any(signals.filter((one) => one !== undefined)),
      cache: 'no-store',
      credentials: 'same-origin',
    });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new NoResponse(0, isTimeout(error) ? SILENT : UNREACHABLE);
  }
  if (response.ok) return response;
  const reported = await errorIn(response);
  // An error without a code comes from a proxy.
  const error = new (reported.code === undefined ? NoResponse : ApiError)(response.status, reported);
  const mayRenew = error.status === 401 && options.token === undefined && shown === token;
  if (mayRenew && (await onRefused?.(error))) return sendRequest(path, options);
  throw error;
}

/** Wraps a request that commits. Rejects with OUTCOME_UNKNOWN if the response is lost. */
export async function committing<T>(request: Promise<T>): Promise<T> {
  try {
    return await request;
  } catch (error) {
    throw error instanceof ApiError && !(error instanceof NoResponse)
      ? error
      : new ApiError(0, RESPONSE_LOST);
  }
}

/** Returns OUTCOME_UNKNOWN for a lost response, and any other error as it is. */
export function orUnknownOutcome(error: unknown): unknown {
  return error instanceof NoResponse ? new ApiError(0, RESPONSE_LOST) : error;
}

export async function requestJson<T>(path: string, options?: RequestOptions): Promise<T> {
  const response = await sendRequest(path, options);
  return (await response.json().catch(brokenOff(options))) as T;
}

/** Handles the failure of reading a response's body. */
export function brokenOff(options?: RequestOptions): (error: unknown) => never {
  return (error) => {
    throw options?.signal?.aborted ? error : new NoResponse(0, BROKEN_OFF);
  };
}

/** Yields one JSON object per line as the lines arrive. Throws if a line reports an error. */
export async function* requestLines<T>(path: string, options?: RequestOptions): AsyncGenerator<T> {
  const response = await sendRequest(path, options);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(brokenOff(options));
      const lines = (rest + (value ?? '')).split('\n');
      rest = done ? '' : (lines.pop() ?? '');
      for (const line of lines) {
        if (line === '') continue;
        const message = JSON.parse(line) as Awaited<T>;
        const { error, type } = message as { readonly error?: ErrorBody; readonly type?: string };
        if (type === undefined && error != null) throw new ApiError(0, error);
        yield message;
      }
      if (done) return;
    }
  } finally {
    // A caller that stops early cancels the request, which also stops the work on the server.
    reader.cancel().catch(() => undefined);
  }
}

const RESPONSE_LOST: ErrorBody = {
  code: 'OUTCOME_UNKNOWN',
  message: 'the request ended without a response, so the write may or may not have been committed',
  nextStep: 'it may still be applied later, so retry only if a repetition is harmless',
};

const BROKEN_OFF: ErrorBody = {
  code: 'UNAVAILABLE',
  message: 'the connection to the compute node ended before its response was complete',
  nextStep: 'try again when it is reachable',
};

const SILENT: ErrorBody = {
  code: 'UNAVAILABLE',
  message: 'the compute node did not respond in time',
  nextStep: 'try again; the Cluster screen shows which nodes are reachable',
};

const UNREACHABLE: ErrorBody = {
  code: 'UNAVAILABLE',
  message: 'the compute node cannot be reached',
  nextStep: 'try again when it is reachable',
};

function isTimeout(error: unknown): boolean {
  return error instanceof DOMException && error.name === 'TimeoutError';
}

async function errorIn(response: Response): Promise<ErrorBody> {
  const text = await response.text().catch(() => '');
  try {
    return JSON.parse(text) as ErrorBody;
  } catch {
    return { message: text.slice(0, 500) || undefined };
  }
}

/** Removes the next step and the offset, which the server appends for clients that show only the message. */
function withoutNextStep(message: string, nextStep: string | null): string {
  const end = `; ${nextStep}`;
  const output = message.endsWith(end) ? message.slice(0, -end.length) : message;
  return output.replace(/ \(at offset \d+\)$/, '');
}
