/**
 * Makes single requests to an endpoint with OpenAI's API for embeddings and chat completions.
 *
 * Invariants
 * 1. A request goes only to the declared address: redirects are refused.
 * 2. An error contains neither the address nor any part of the key, even if the endpoint echoes it.
 * 3. A response is accepted only if it is complete and has the declared form.
 */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import * as v from 'valibot';
import { unlessThrown } from '../../../src/base/errors.ts';
import { KIB, MIB, sizeText } from '../../../src/base/limits.ts';
import type { ModelDeclaration } from './declarations.ts';
import { watchRequest } from '../../../src/adapters/network/lost-machines.ts';

const MAX_COMPLETION_BYTES = 4 * MIB;
const MAX_ERROR_BYTES = 64 * KIB;
/** The space for one number of a vector in indented JSON, and for the rest of each result. */
const JSON_NUMBER_BYTES = 48;
const JSON_RESULT_BYTES = KIB;
const MAX_QUOTED_CHARACTERS = 300;
/** An endpoint's message is not quoted if it shares this many consecutive characters with the key. */
const KEY_PART_CHARACTERS = 6;
const FLOAT_BYTES = 4;
/** The values of `finish_reason` with which endpoints say that the model ended its text itself. */
const COMPLETE_ENDINGS = new Set(['stop', 'stop_sequence', 'eos', 'eos_token', 'end_turn']);
const EXPLAINED_ENDINGS = new Map([
  ['length', 'reached its token limit before the completion was finished'],
  ['content_filter', 'withheld the completion because of its content filter'],
  ['error', 'failed in the middle of the completion'],
]);
const QUOTABLE_ENDING = /^[a-z_]{1,40}$/i;

const EMBEDDINGS = v.object({
  data: v.array(v.object({ index: v.optional(v.number()), embedding: v.array(v.number()) })),
});
const COMPLETION = v.object({
  choices: v.array(
    v.object({ finish_reason: v.nullish(v.string()), message: v.object({ content: v.nullish(v.string()) }) }),
  ),
});
const MESSAGE = v.object({ message: v.string() });
const ERROR_BODY = v.union([v.object({ error: v.union([v.string(), MESSAGE]) }), MESSAGE]);

/** A failed request. The message is worded to follow the model's name. */
export class EndpointFailure extends Error {
  override readonly name = 'EndpointFailure';
  /** The message without the endpoint's own words, which may quote the input. */
  readonly summary: string;

  constructor(summary: string, quote: string | null = null) {
    super(quote === null ? summary : `${summary}: ${quote}`);
    this.summary = summary;
  }
}

/** A statement's own limit may be an hour, which is too long to wait for a machine that is gone. */
const CONNECT_TIMEOUT_MS = 10_000;

export interface EndpointCall {
  readonly declaration: ModelDeclaration;
  readonly key: string | null;
  readonly signal: AbortSignal;
}

/** Returns a vector of little-endian float32 values for each text. */
export async function embed(call: EndpointCall, texts: readonly string[]): Promise<Uint8Array[]> {
  const { dimensions = 0 } = call.declaration;
  const limitBytes = MAX_ERROR_BYTES + texts.length * (dimensions * JSON_NUMBER_BYTES + JSON_RESULT_BYTES);
  const body = await post(call, 'embeddings', { input: texts, encoding_format: 'float' }, limitBytes);
  const parsed = v.safeParse(EMBEDDINGS, body, { abortEarly: true });
  if (!parsed.success) throw new EndpointFailure('returned a response that is not a list of embeddings');
  const { data } = parsed.output;
  const byIndex = new Map(data.map(({ index, embedding }, position) => [index ?? position, embedding]));
  return texts.map((_text, index) => {
    const numbers = byIndex.get(index);
    if (numbers !== undefined && data.length === texts.length) return vectorOf(numbers, dimensions);
    throw new EndpointFailure(`did not return exactly one embedding for each of ${texts.length} inputs`);
  });
}

export async function complete(call: EndpointCall, prompt: string): Promise<string> {
  const messages = [{ role: 'user', content: prompt }];
  const body = await post(call, 'chat/completions', { messages }, MAX_COMPLETION_BYTES);
  const parsed = v.safeParse(COMPLETION, body, { abortEarly: true });
  const choice = parsed.success ? parsed.output.choices[0] : undefined;
  if (choice === undefined) throw new EndpointFailure('returned a response that is not a chat completion');
  requireCompleteEnding(call, choice.finish_reason ?? '');
  const { content } = choice.message;
  if (typeof content !== 'string') throw new EndpointFailure('refused the prompt or returned no text');
  return content;
}

/** Every vendor has its own words for a cut completion, so an unknown ending fails. Some report none at all. */
function requireCompleteEnding({ declaration, key }: EndpointCall, ending: string): void {
  if (ending === '' || COMPLETE_ENDINGS.has(ending.toLowerCase())) return;
  const isQuoted = QUOTABLE_ENDING.test(ending) && !showsSecret(ending, key, new URL(declaration.url));
  const explained = EXPLAINED_ENDINGS.get(ending.toLowerCase());
  if (explained !== undefined) throw new EndpointFailure(explained);
  throw new EndpointFailure(
    'did not finish the completion',
    isQuoted ? `its finish_reason is '${ending}'` : null,
  );
}

function vectorOf(numbers: readonly number[], dimensions: number): Uint8Array {
  if (numbers.length !== dimensions)
    throw new EndpointFailure(`returned ${numbers.length} dimensions, but is declared with ${dimensions}`);
  const view = new DataView(new ArrayBuffer(dimensions * FLOAT_BYTES));
  for (const [i, number] of numbers.entries()) {
    if (!Number.isFinite(Math.fround(number)))
      throw new EndpointFailure('returned a number outside the range of float32');
    view.setFloat32(i * FLOAT_BYTES, number, true);
  }
  return new Uint8Array(view.buffer);
}

/** Returns the JSON body of a successful response, or undefined if the body is not JSON. */
async function post(call: EndpointCall, path: string, fields: object, limitBytes: number): Promise<unknown> {
  const { declaration, key } = call;
  const url = urlOf(declaration.url, path);
  const body = JSON.stringify({ ...declaration.parameters, model: declaration.model, ...fields });
  try {
    const response = await send(call, url, body);
    const { statusCode: status = 0 } = response;
    const isOk = status >= 200 && status < 300;
    const text = await readUpTo(response, isOk ? limitBytes : MAX_ERROR_BYTES);
    if (!isOk) throw statusFailure(status, parseJson(text ?? ''), key, url);
    if (text === null) throw new EndpointFailure(`returned a response of more than ${sizeText(limitBytes)}`);
    return parseJson(text);
  } catch (error) {
    if (error instanceof EndpointFailure) throw error;
    // The messages of network errors contain the address.
    const code = (error as NodeJS.ErrnoException).code;
    throw new EndpointFailure(`is unreachable, or closed the connection${code ? ` (${code})` : ''}`);
  }
}

/** Only the call's signal limits the wait for a live endpoint. `fetch` would give up after five minutes, whatever `timeoutMs` is. */
function send({ key, signal }: EndpointCall, url: URL, body: string): Promise<IncomingMessage> {
  const headers = {
    'content-type': 'application/json',
    accept: 'application/json',
    'accept-encoding': 'identity',
    'user-agent': 'tidemark',
    ...(key === null ? {} : { authorization: `Bearer ${key}` }),
  };
  const request = url.protocol === 'https:' ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    watchRequest(request(url, { method: 'POST', headers, signal }, resolve), CONNECT_TIMEOUT_MS)
      .on('error', reject)
      .end(body);
  });
}

/** Appends `path` to a base URL. A URL without a path gets the API's usual `/v1`. */
function urlOf(base: string, path: string): URL {
  const url = new URL(base);
  url.pathname = `${url.pathname.replace(/\/+$/, '') || '/v1'}/${path}`;
  return url;
}

/** Returns the body, or null as soon as it exceeds the limit. */
async function readUpTo(response: IncomingMessage, limitBytes: number): Promise<string | null> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > limitBytes) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function parseJson(text: string): unknown {
  return unlessThrown(() => JSON.parse(text), undefined);
}

function statusFailure(status: number, body: unknown, key: string | null, url: URL): EndpointFailure {
  if (status >= 300 && status < 400)
    return new EndpointFailure(`responded with a redirect (HTTP ${status}), which is not followed`);
  // The bodies of these responses often show the ends of the key.
  if (status === 401 || status === 403)
    return new EndpointFailure(`rejected the compute node's credentials (HTTP ${status})`);
  const message = messageOf(body)
    .replace(/\p{C}/gu, ' ')
    .slice(0, MAX_QUOTED_CHARACTERS + KEY_PART_CHARACTERS);
  const isQuoted = message !== '' && !showsSecret(message, key, url);
  return new EndpointFailure(
    `responded with HTTP ${status}`,
    isQuoted ? message.slice(0, MAX_QUOTED_CHARACTERS) : null,
  );
}

function messageOf(body: unknown): string {
  if (!v.is(ERROR_BODY, body)) return '';
  const error = v.is(MESSAGE, body) ? body : body.error;
  return typeof error === 'string' ? error : error.message;
}

function showsSecret(message: string, key: string | null, url: URL): boolean {
  // Some endpoints take their key in the query.
  const secrets = [key ?? '', ...url.searchParams.values()].filter((secret) => secret !== '');
  return message.includes(url.host) || secrets.some((secret) => showsKey(message, secret));
}

/** Returns true if the message has a part of the key, as it is or in a common encoding. */
function showsKey(message: string, key: string): boolean {
  const base64 = [key, `Bearer ${key}`].map((text) => Buffer.from(text).toString('base64'));
  const lowerCase = message.toLowerCase();
  return [key, encodeURIComponent(key), ...base64].some((form) => {
    const length = Math.min(form.length, KEY_PART_CHARACTERS);
    for (let at = 0; at + length <= form.length; at += 1)
      if (lowerCase.includes(form.slice(at, at + length).toLowerCase())) return true;
    return false;
  });
}
