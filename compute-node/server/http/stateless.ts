/**
 * The endpoints that open a new stream for every request: `POST v1/execute`, `POST v1/batch`, and the legacy
 * `POST /`.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { REPEATED_HEADER } from '../../../src/access/proxy-protocol.ts';
import { NO_LSN } from '../../../src/log/lsn.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { StoredSql } from '../../session/stored-sql.ts';
import { failureOf } from '../hrana/collect-result.ts';
import { decodeBatch, decodeStmt } from '../hrana/decode-stmt.ts';
import { parseExactJson } from '../hrana/exact-json.ts';
import { readJsonBody } from '../hrana/http-body.ts';
import { JSON_ENCODING } from '../hrana/json-encoding.ts';
import { decodeLegacyStatements, LegacyCollector, legacySteps } from '../hrana/legacy.ts';
import { text } from '../hrana/long-text.ts';
import { performStreamRequest, type StreamRequest, textsOf } from '../hrana/stream-request.ts';
import { replyJson } from '../transport/http-reply.ts';
import { releaseWhenTaken } from './account.ts';
import { consistencyOf } from './consistency.ts';
import { isJdbcDriver } from './known-clients.ts';
import { noteIfBug, type ServerContext } from './server-context.ts';
import { noteLastRequests } from './stream-end.ts';
import { openStream } from './take-stream.ts';
import type { VolumeCall } from './volume-call.ts';

export async function handleV1(
  context: ServerContext,
  endpoint: 'execute' | 'batch',
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const body = await readJsonBody(request, context.limits.maxRequestBytes);
  const consistency = consistencyOf(request, call, context.defaultConsistency);
  const decode = {
    version: 1 as const,
    sqls: new StoredSql(context.sessions.limits),
    maxConditionDepth: context.limits.maxConditionDepth,
  };
  const requested: StreamRequest =
    endpoint === 'execute'
      ? { kind: 'execute', statement: decodeStmt(body.stmt, decode) }
      : { kind: 'batch', steps: decodeBatch(body.batch, decode) };
  const account = context.budget.account(call.volume, response);
  try {
    const { answer, lsn } = await onFreshStream(context, call, response, async (stream) => {
      noteLastRequests(stream, textsOf(requested));
      return performStreamRequest(stream, requested, {
        encoding: JSON_ENCODING,
        consistency,
        account,
        maxResponseBytes: context.limits.maxResponseBytes,
      });
    });
    if (lsn !== NO_LSN) response.setHeader('tidemark-lsn', lsn);
    releaseWhenTaken(context, response, account);
    replyJson(response, 200, 'result' in answer ? text`{"result":${answer.result}}` : '{}');
  } catch (error) {
    account.release();
    throw error;
  }
}

export async function handleLegacy(
  context: ServerContext,
  call: VolumeCall,
  request: IncomingMessage,
  response: ServerResponse,
  hasTextErrors = isJdbcDriver(request),
): Promise<void> {
  const body = await readJsonBody(request, context.limits.maxRequestBytes, parseExactJson);
  const consistency = consistencyOf(request, call, context.defaultConsistency);
  const statements = decodeLegacyStatements(body.statements);
  if (statements.length === 0) return replyJson(response, 200, '[]');
  const account = context.budget.account(call.volume, response);
  const stopper = new AbortController();
  const collector = new LegacyCollector(
    {
      account,
      maxBytes: context.limits.maxResponseBytes,
      stop: () => stopper.abort(),
    },
    hasTextErrors,
  );
  try {
    const lsn = await onFreshStream(context, call, response, async (stream) => {
      const steps = legacySteps(statements);
      // The last step only rolls back after a failure.
      noteLastRequests(stream, [steps.slice(0, -1)]);
      const result = await stream.run({
        steps,
        onEvent: collector.onEvent,
        onRestart: collector.onRestart,
        consistency,
        signal: stopper.signal,
      });
      return result.lsn;
    });
    if (lsn !== NO_LSN) response.setHeader('tidemark-lsn', lsn);
    releaseWhenTaken(context, response, account);
    replyJson(response, 200, collector.body(statements.length));
  } catch (error) {
    account.release();
    throw failureOf(collector.refusal, error);
  }
}

/** Returns whether a new connection of the client enforces foreign keys. */
export function enforcesForeignKeys(
  context: ServerContext,
  call: VolumeCall,
  response: ServerResponse,
): Promise<boolean> {
  return onFreshStream(context, { ...call, isRepeated: false }, response, (fresh) =>
    fresh.setting('foreign_keys'),
  );
}

export async function onFreshStream<T>(
  context: ServerContext,
  call: VolumeCall,
  response: ServerResponse,
  work: (stream: SessionStream) => Promise<T>,
): Promise<T> {
  const stream = openStream(context, call);
  const close = () => {
    stream.close().catch((error: unknown) => noteIfBug(context, error, 'closing a stream'));
  };
  const onGone = () => {
    if (!response.writableFinished) close();
  };
  response.once('close', onGone);
  if (response.destroyed) onGone();
  try {
    if (call.isRepeated !== true) return await work(stream);
    await stream.repeat('with-others');
    const result = await work(stream);
    if (!response.headersSent) response.setHeader(REPEATED_HEADER, 'yes');
    return result;
  } finally {
    response.off('close', onGone);
    close();
  }
}
