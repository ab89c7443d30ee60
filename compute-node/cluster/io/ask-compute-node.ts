/** One compute node asks another through its administration interface (admin.ts). JSON carries both ways. */
import type { IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { type ErrorCode, messageAlone, TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeHolder } from './holder.ts';
import type { PeerAgents } from '../../../src/adapters/tls/agents.ts';

/** Whom the request is meant for, percent-encoded. */
export const MEANT_HEADER = 'tidemark-compute-id';

/**
 * How a question shows that it comes from a compute node of the same cluster.
 * What a client may ask was judged where it came in.
 */
export interface Credentials {
  /** For that life of the one who is asked. */
  headersFor(life: string): Promise<Readonly<Record<string, string>>>;
  readonly agents: PeerAgents;
}

export interface Question {
  /** Begins with `/-/`. */
  readonly path: string;
  readonly body: object | null;
  /** Absent: POST, or GET without a body. */
  readonly method?: 'DELETE';
  readonly credentials: Credentials;
  readonly timeoutMs: number;
}

/** Rejects with what the other says, UNAVAILABLE when it says nothing. */
export async function askComputeNode(
  { computeId, url }: Pick<VolumeHolder, 'computeId' | 'url'>,
  { path, body, method, credentials, timeoutMs }: Question,
): Promise<unknown> {
  let response: IncomingMessage;
  let answer: unknown;
  try {
    const signal = AbortSignal.timeout(timeoutMs);
    const request = credentials.agents.request(new URL(`${url}${path}`), {
      method: method ?? (body === null ? 'GET' : 'POST'),
      headers: {
        [MEANT_HEADER]: encodeURIComponent(computeId),
        ...(body === null ? {} : { 'content-type': 'application/json' }),
        ...(await inTime(credentials.headersFor(computeId), signal)),
      },
      signal,
    });
    const answered = new Promise<IncomingMessage>((resolve, reject) => {
      request.on('response', resolve).on('error', reject);
    });
    request.end(body === null ? undefined : JSON.stringify(body));
    response = await inTime(answered, signal);
    answer = await json(response);
  } catch (cause) {
    throw new TidemarkError(
      'UNAVAILABLE',
      `compute node ${computeId}, which holds the volume, does not answer at ${url}`,
      { cause, nextStep: 'Start it with --advertise-url URL, where the other compute nodes reach it.' },
    );
  }
  if ((response.statusCode ?? 500) < 300) return answer;
  const { code, message, nextStep } = answer as {
    code: ErrorCode;
    message: string;
    nextStep?: string | null;
  };
  throw new TidemarkError(code, messageAlone(message, nextStep), nextStep == null ? {} : { nextStep });
}

/** Without a quorum nobody can tell the cluster's secret, and a request heeds no signal during a handshake. */
function inTime<T>(wanted: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
    wanted.then(resolve, reject);
  });
}

/**
 * Who was reached instead of another would ask that one too, and so itself, over and over. Throws
 * UNAVAILABLE.
 */
export function refuseUnlessMeant({ headers }: IncomingMessage, computeId: string): void {
  const meant = headers[MEANT_HEADER];
  if (meant === undefined || meant === encodeURIComponent(computeId)) return;
  throw new TidemarkError(
    'UNAVAILABLE',
    `at ${headers.host}, where compute node ${decodeURIComponent(String(meant))} is said to be, compute node ${computeId} answers`,
    { nextStep: 'Start each with --advertise-url URL, where the other compute nodes reach it.' },
  );
}
