/** Decodes and runs the stream requests that HTTP and WebSocket have in common. */

import { assertNever } from '../../../src/base/assert.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { Statement, Step } from '../../engine/api.ts';
import type { BatchRequest } from '../../session/batch-request.ts';
import type { Consistency } from '../../session/consistency.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import type { RequestText } from '../../session/transaction-effect.ts';
import type { BufferAccount } from './buffer-budget.ts';
import { failureOf, ResultCollector } from './collect-result.ts';
import { type DecodeContext, decodeBatch, decodeSql, decodeStmt } from './decode-stmt.ts';
import type { Part, Reply, ResultEncoding } from './encoding.ts';
import type { JsonObject } from './json-read.ts';
import { requireVersion } from './version.ts';

type StepsRequest =
  | { readonly kind: 'execute'; readonly statement: Statement }
  | { readonly kind: 'batch'; readonly steps: readonly Step[] };

export type StreamRequest =
  | StepsRequest
  | { readonly kind: 'sequence'; readonly sql: string }
  | { readonly kind: 'describe'; readonly sql: string }
  | { readonly kind: 'get_autocommit' };

/** Returns null if `type` is not a stream request. */
export function decodeStreamRequest(
  type: unknown,
  object: JsonObject,
  context: DecodeContext,
): StreamRequest | null {
  switch (type) {
    case 'execute':
      return { kind: 'execute', statement: decodeStmt(object.stmt, context) };
    case 'batch':
      return { kind: 'batch', steps: decodeBatch(object.batch, context) };
    case 'sequence':
      requireVersion(context.version, 2, 'the sequence request');
      return { kind: 'sequence', sql: decodeSql(object, context) };
    case 'describe':
      requireVersion(context.version, 2, 'the describe request');
      return { kind: 'describe', sql: decodeSql(object, context) };
    case 'get_autocommit':
      requireVersion(context.version, 3, 'the get_autocommit request');
      return { kind: 'get_autocommit' };
    default:
      return null;
  }
}

function stepsOf(request: StepsRequest): readonly Step[] {
  return request.kind === 'batch' ? request.steps : [{ statement: request.statement, condition: null }];
}

/** Returns the batch or the script that the request runs, if any. */
export function textsOf(request: StreamRequest): readonly RequestText[] {
  if (request.kind === 'execute' || request.kind === 'batch') return [stepsOf(request)];
  return request.kind === 'sequence' ? [request.sql] : [];
}

/** Returns the SQL texts that the request runs. */
export function scriptsOf(request: StreamRequest): readonly string[] {
  if (request.kind === 'execute') return [request.statement.sql];
  if (request.kind === 'batch') return request.steps.map(({ statement }) => statement.sql);
  return request.kind === 'sequence' ? [request.sql] : [];
}

interface PerformContext<T extends Part> {
  readonly encoding: ResultEncoding<T>;
  readonly consistency: Consistency;
  readonly account: BufferAccount;
  readonly maxResponseBytes: number;
  readonly beforeStart?: BatchRequest['beforeStart'];
}

export interface Performed<T> {
  readonly answer: Reply<T>;
  /** The LSN that the result depends on, or NO_LSN if there is none. */
  readonly lsn: Lsn;
}

export function performStreamRequest<T extends Part>(
  stream: SessionStream,
  request: StreamRequest,
  context: PerformContext<T>,
): Promise<Performed<T>> {
  const hasSteps = request.kind === 'execute' || request.kind === 'batch';
  return hasSteps ? performSteps(stream, request, context) : performOther(stream, request, context);
}

async function performOther<T extends Part>(
  stream: SessionStream,
  request: Exclude<StreamRequest, StepsRequest>,
  context: PerformContext<T>,
): Promise<Performed<T>> {
  switch (request.kind) {
    case 'sequence': {
      const { lsn } = await stream.runScript(request.sql, context.consistency);
      return { answer: { type: 'sequence' }, lsn };
    }
    case 'describe': {
      const description = await stream.describe(request.sql);
      const result = context.encoding.description(description);
      return { answer: { type: 'describe', result }, lsn: NO_LSN };
    }
    case 'get_autocommit': {
      const isAutocommit = await stream.isAutocommit();
      return { answer: { type: 'get_autocommit', isAutocommit }, lsn: NO_LSN };
    }
    default:
      return assertNever(request, 'stream request');
  }
}

async function performSteps<T extends Part>(
  stream: SessionStream,
  request: StepsRequest,
  context: PerformContext<T>,
): Promise<Performed<T>> {
  const steps = stepsOf(request);
  // An interrupt stops only the running statement. It costs much less than a signal.
  const stopper = request.kind === 'batch' ? new AbortController() : null;
  const collector = new ResultCollector(context.encoding, {
    account: context.account,
    maxBytes: context.maxResponseBytes,
    stop: () => (stopper === null ? stream.interrupt() : stopper.abort()),
  });
  const { lsn, isAutocommit } = await stream
    .run({
      steps,
      onEvent: collector.onEvent,
      onRestart: collector.onRestart,
      jsonForm: context.encoding.takesJson ? 'list' : undefined,
      consistency: context.consistency,
      signal: stopper?.signal,
      beforeStart: context.beforeStart,
    })
    .catch((error: unknown) => {
      throw failureOf(collector.refusal, error);
    });
  const result =
    request.kind === 'execute'
      ? collector.stmtResult(isAutocommit)
      : collector.batchResult(steps.length, isAutocommit);
  return { answer: { type: request.kind, result }, lsn };
}
