/**
 * Serves the administration requests that other compute nodes forward to a program that uses `open()`. Such a
 * program can be a volume's primary, and only the primary can export the volume, back it up or hand it over.
 * Clients are refused: a request must carry the cluster's secret.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { noteRequestBug } from '../../src/adapters/request-bugs.ts';
import type { ComputeNode } from '../node.ts';
import { isExpected } from '../session/errors.ts';
import { adminHandler } from '../server/admin/handler.ts';
import type { Identity } from '../server/admin/route.ts';
import { authenticatePeer } from '../server/peers/authenticate.ts';
import { replyError } from '../server/transport/http-reply.ts';
import { ROUTE_TABLE } from './route-table.ts';

export async function servePeerAdmin(
  node: ComputeNode,
  identity: Identity,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { incarnation, secret, logger } = node.linkAcceptor;
  try {
    const client = authenticatePeer({ incarnation, secret: await secret() }, request, response);
    await adminHandler(ROUTE_TABLE, node, identity)(request, response, null, client);
  } catch (error) {
    if (!isExpected(error) && !response.destroyed)
      noteRequestBug(logger, error, `${request.method} ${request.url}`);
    replyError(response, error);
  }
}
