/** Proxies requests for `/VOLUME~LABEL/` to a compute node that has the label. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { REPEATED_HEADER } from '../../../src/access/proxy-protocol.ts';
import { readOnlyGrants } from '../../../src/access/roles.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { isReadOnly } from '../access/require.ts';
import { readBody } from '../hrana/http-body.ts';
import type { ClusterMember } from '../peers/member.ts';
import { NodeGone } from '../peers/proxy-request.ts';
import { proxySocket } from '../peers/proxy-socket.ts';
import { NEARBY } from './routes.ts';
import type { FindLabelled, ServerContext } from './server-context.ts';
import type { VolumeCall } from './volume-call.ts';

/**
 * Proxies a request to a labeled node, or returns false if this node should handle it. `body` is null if it
 * has not been read yet. Rejects with UNAVAILABLE if no node with the label responds, or with
 * OUTCOME_UNKNOWN.
 */
export async function passToLabel(
  { findLabelled, requestProxy, limits }: ServerContext,
  { place, caller, isRepeated }: VolumeCall,
  body: Uint8Array | null,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<boolean> {
  if (place === null || place === NEARBY || caller.isProxied) return false;
  const nodes = await findLabelled(place);
  if (nodes === null) return false;
  // Buffer the whole body, because the first node may not respond.
  const whole = body ?? (await readBody(request, limits.maxRequestBytes));
  const mayWrite = request.method !== 'GET' && !isReadOnly(caller);
  // A node of the previous release would ignore the header.
  const client = isRepeated ? { ...caller, grants: readOnlyGrants(caller.grants) } : caller;
  if (isRepeated) request.headers[REPEATED_HEADER] = 'yes';
  return atOneOf(place, nodes, mayWrite, (to) =>
    requestProxy.pass({ to, client, body: whole, request, response }),
  );
}

/** Works like `passToLabel`, for a WebSocket upgrade. */
export async function passSocketToLabel(
  { findLabelled, member, tls }: ServerContext,
  label: string,
  request: IncomingMessage,
  socket: Socket,
  head: Buffer,
): Promise<boolean> {
  const { secret } = await member();
  return atOneOf(label, await findLabelled(label), false, (to) =>
    proxySocket(to, secret, tls, request, socket, head),
  );
}

async function atOneOf(
  label: string,
  nodes: Awaited<ReturnType<FindLabelled>>,
  mayWrite: boolean,
  pass: (to: Pick<ClusterMember, 'incarnation' | 'url'>) => Promise<void>,
): Promise<boolean> {
  if (nodes === null) return false;
  const first = Math.floor(Math.random() * nodes.length);
  for (const to of [...nodes.slice(first), ...nodes.slice(0, first)]) {
    try {
      await pass(to);
      return true;
    } catch (error) {
      if (!(error instanceof NodeGone)) throw error;
      if (error.mayHaveBegun && mayWrite) throw error.asUnknown();
    }
  }
  throw new TidemarkError('UNAVAILABLE', `no compute node with the label '${label}' responds`, {
    nextStep: `Start one with --label ${label}, or use /VOLUME~read/ to read from any compute node.`,
  });
}
