/**
 * Serves the engines' requests for model results. It groups a statement's inputs into HTTP requests, limits
 * how many run at once, and ends all of them at the first failure, at the deadline or when the statement is
 * cancelled. A request is never retried, so each input is sent once.
 */
import { setMaxListeners } from 'node:events';
import pLimit, { type LimitFunction } from 'p-limit';
import { covers, matchesVolume, type Role } from '../../../src/access/roles.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { KIB, sizeText } from '../../../src/base/limits.ts';
import {
  MAX_MODEL_BYTES,
  mentionsModel,
  type ModelAccess,
  type ModelInput,
  type ModelProvider,
  type ModelRequest,
  type ModelResponse,
  type ModelResult,
} from './calls.ts';
import { keyOf, loadDeclarations, type ModelDeclaration } from './declarations.ts';
import { complete, EndpointFailure, embed } from './endpoint.ts';

/** OpenAI allows 300,000 tokens per request, and a token is at least one byte. */
const MAX_GROUP_BYTES = 256 * KIB;
/** Each waiting statement keeps a SQLite connection and its inputs in memory. */
const MAX_WAITING_STATEMENTS = 256;
const MAX_WAITING_BYTES = 4 * MAX_MODEL_BYTES;

interface Model {
  readonly declaration: ModelDeclaration;
  readonly slots: LimitFunction;
}

/** The inputs of one HTTP request, with their positions among the statement's inputs. */
interface Group {
  readonly positions: number[];
  readonly texts: string[];
  bytes: number;
}

/** One round of requests for a statement. */
interface Round {
  readonly request: ModelRequest;
  readonly signal: AbortSignal;
  readonly results: ModelResult[];
  resultBytes: number;
  /** Ends the round's other requests. Only the first failure counts. */
  fail(model: string, why: EndpointFailure): void;
}

/** Returns the models that `source` declares, or undefined if it declares none. Throws BAD_REQUEST. */
export async function openModels(
  source: string | object | undefined,
  logger: Logger,
): Promise<ModelProvider | undefined> {
  const declarations = source === undefined || source === '' ? [] : await loadDeclarations(source);
  return declarations.length === 0 ? undefined : new Models(declarations, logger);
}

class Models implements ModelProvider {
  readonly mayCall = mentionsModel;
  readonly #models: readonly Model[];
  readonly #logger: Logger;
  #waitingStatements = 0;
  #waitingBytes = 0;

  constructor(declarations: readonly ModelDeclaration[], logger: Logger) {
    this.#models = declarations.map((declaration) => ({
      declaration,
      slots: pLimit(declaration.concurrency),
    }));
    this.#logger = logger;
  }

  accessFor(volume: string, role: Role): readonly ModelAccess[] {
    const [volumeName = ''] = volume.split('@');
    return this.#models.map(({ declaration }) => {
      const { name, dimensions = null, maxInputs } = declaration;
      return { name, dimensions, maxInputs, denial: denialOf(declaration, volumeName, role) };
    });
  }

  async call(request: ModelRequest, signal: AbortSignal): Promise<ModelResponse> {
    const bytes = request.inputs.reduce((sum, { text }) => sum + text.length, 0);
    if (this.#waitingStatements >= MAX_WAITING_STATEMENTS || this.#waitingBytes + bytes > MAX_WAITING_BYTES)
      return failed('OVERLOADED', 'too many statements are waiting for models', 'Retry later.');
    this.#waitingStatements += 1;
    this.#waitingBytes += bytes;
    try {
      return await this.#runRound(request, signal);
    } finally {
      this.#waitingStatements -= 1;
      this.#waitingBytes -= bytes;
    }
  }

  async #runRound(request: ModelRequest, cancellation: AbortSignal): Promise<ModelResponse> {
    const controller = new AbortController();
    const { signal } = controller;
    // Every running or queued request of the round listens.
    setMaxListeners(0, signal);
    const cancel = (): void => controller.abort(failed('SQLITE_INTERRUPT', 'interrupted'));
    const fail = (model: string, why: EndpointFailure): void => {
      if (signal.aborted) return;
      // An endpoint's own message may quote the input, and the log holds no values.
      this.#logger.log('warn', `the model '${model}' ${why.summary}`);
      const nextStep =
        "The statement changed nothing. Retry it, or check the model's endpoint and declaration.";
      controller.abort(failed('MODEL_FAILED', `the model '${model}' ${why.message}`, nextStep));
    };
    const round: Round = { request, signal, results: [], resultBytes: 0, fail };
    cancellation.addEventListener('abort', cancel);
    await Promise.all(this.#models.map((model) => callModel(model, round)));
    cancellation.removeEventListener('abort', cancel);
    return signal.aborted ? (signal.reason as ModelResponse) : { kind: 'results', results: round.results };
  }
}

/** Obtains the results of the round's inputs for one model. It reports failures to the round. */
async function callModel({ declaration, slots }: Model, round: Round): Promise<void> {
  const { name, timeoutMs, concurrency, dimensions } = declaration;
  const { request, signal } = round;
  const groups = groupsOf(declaration, request.inputs);
  if (groups.length === 0) return;
  const timer = setTimeout(
    () =>
      round.fail(
        name,
        new EndpointFailure(`did not respond within the statement's limit of ${timeoutMs} ms`),
      ),
    Math.max(0, timeoutMs - request.waitedMs),
  );
  try {
    const key = await keyOf(declaration).catch(() => {
      throw new EndpointFailure('has a key file that is unreadable or does not contain a key');
    });
    const call = { declaration, key, signal };
    const send = async ({ texts, positions }: Group): Promise<void> => {
      const results =
        dimensions === undefined ? [await complete(call, texts[0] ?? '')] : await embed(call, texts);
      for (const [i, result] of results.entries()) {
        round.results[positions[i] as number] = result;
        round.resultBytes += result.length;
      }
      if (round.resultBytes > MAX_MODEL_BYTES)
        throw new EndpointFailure(`returned more than ${sizeText(MAX_MODEL_BYTES)} for one statement`);
    };
    // A statement queues no more requests than can run, so a large one does not delay others until its end.
    const remaining = groups.values();
    const sendRemaining = async (): Promise<void> => {
      for (const group of remaining) await inSlot(slots, () => send(group), signal);
    };
    await Promise.all(Array.from({ length: Math.min(concurrency, groups.length) }, sendRemaining));
  } catch (error) {
    round.fail(name, error instanceof EndpointFailure ? error : new EndpointFailure('could not be called'));
  } finally {
    clearTimeout(timer);
  }
}

/** Runs a request in its turn. If the signal aborts before that, it rejects at once, and the queue lets go of the inputs. */
function inSlot(
  slots: LimitFunction,
  request: (() => Promise<void>) | null,
  signal: AbortSignal,
): Promise<void> {
  signal.throwIfAborted();
  return new Promise((resolve, reject) => {
    const leave = (): void => {
      request = null;
      reject(signal.reason);
    };
    signal.addEventListener('abort', leave);
    slots(() => {
      signal.removeEventListener('abort', leave);
      return request?.();
    }).then(resolve, reject);
  });
}

function groupsOf({ name, dimensions, batchSize }: ModelDeclaration, inputs: readonly ModelInput[]): Group[] {
  const maxTexts = dimensions === undefined ? 1 : batchSize;
  const groups: Group[] = [];
  for (const [position, { model, text }] of inputs.entries()) {
    if (model !== name) continue;
    const bytes = Buffer.byteLength(text);
    let group = groups.at(-1);
    if (group === undefined || group.texts.length === maxTexts || group.bytes + bytes > MAX_GROUP_BYTES) {
      group = { positions: [], texts: [], bytes: 0 };
      groups.push(group);
    }
    group.positions.push(position);
    group.texts.push(text);
    group.bytes += bytes;
  }
  return groups;
}

function denialOf(
  { name, volumes, role: needed }: ModelDeclaration,
  volume: string,
  role: Role,
): string | null {
  if (!volumes.some((pattern) => matchesVolume(pattern, volume)))
    return `the model '${name}' is not allowed on the volume '${volume}'`;
  if (covers(role, needed)) return null;
  return `the model '${name}' requires the role '${needed}' on the volume, but the client has '${role}'`;
}

function failed(code: string, message: string, nextStep?: string): ModelResponse {
  return { kind: 'failed', error: { code, extendedCode: null, message, offset: null, nextStep } };
}
