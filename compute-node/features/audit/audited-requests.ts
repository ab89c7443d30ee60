/**
 * Writes audit records for refused HTTP requests and for admin actions. SQL statements are audited in
 * audited-connection.ts.
 */
import type { IncomingMessage } from 'node:http';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { RouteTable } from '../../server/admin/route-table.ts';
import type { Requested, RequestObserver } from '../../server/http/request-observer.ts';
import type { AuditLog } from './audit-log.ts';
import { fieldOf } from '../../server/admin/body.ts';
import type { AdminCall } from '../../server/admin/call.ts';
import { cachedJson } from '../../server/admin/http.ts';
import { HttpError } from '../../server/hrana/protocol-error.ts';

const REFUSALS: ReadonlySet<string> = new Set(['UNAUTHORIZED', 'FORBIDDEN']);

export function auditObserver(audit: AuditLog, table: RouteTable): RequestObserver {
  return {
    onRequest: (request, requested) => recordRequest(audit, table, request, requested),
    onAct: (act) => audit.record(act),
  };
}

async function recordRequest(
  audit: AuditLog,
  table: RouteTable,
  request: IncomingMessage,
  { client, isAdmin, volume, outcome }: Requested,
): Promise<void> {
  // The node that proxied the request audits it.
  if (client?.isProxied === true) return;
  const call = isAdmin ? tryReadCall(table, request) : null;
  // A GET usually only inspects the cluster, and some are polled every second.
  const isAct = call !== null && (call.declaration.audit ?? request.method !== 'GET');
  if (!isAct && !REFUSALS.has(outcome)) return;
  audit.record({
    client: client?.name ?? null,
    from: client?.from ?? request.socket?.remoteAddress ?? null,
    volumes: call !== null ? await volumesOf(call, request) : volume === null ? [] : [volume],
    act: `${request.method} ${(request.url ?? '').replace(/\?.*$/s, '')}`,
    outcome,
  });
}

function tryReadCall(table: RouteTable, request: IncomingMessage): AdminCall | null {
  try {
    return table.readCall(request);
  } catch (error) {
    if (isTidemarkError(error) || error instanceof HttpError) return null;
    throw error;
  }
}

async function volumesOf(
  { declaration: { need }, name, search }: AdminCall,
  request: IncomingMessage,
): Promise<readonly string[]> {
  if ('volume' in need) return [name];
  if ('query' in need) return Object.keys(need.query).flatMap((field) => search.getAll(field));
  if (!('body' in need)) return [];
  const body = await cachedJson(request)?.catch(() => null);
  const fields = Object.keys({ ...need.body, ...need.optional });
  return fields.map((field) => fieldOf(body, field)).filter((volume) => typeof volume === 'string');
}
