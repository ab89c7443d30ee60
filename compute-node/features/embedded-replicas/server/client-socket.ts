/**
 * Identifies the client's own TCP connection. The client sends one request at a time on a connection, reuses
 * the one that became idle last, and abandons one that has failed. Its choice of connection is therefore the
 * only sign of which responses it has received.
 */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { PROXY_HEADER } from '../../../../src/access/proxy-protocol.ts';
import type { Caller } from '../../../server/access/caller.ts';
import { queryOf } from '../../../server/transport/request-target.ts';

/** The query parameter of a proxied request that holds the id. */
export const SOCKET = 'socket';
/** The client sends none of these. */
const PROXY_HEADERS = ['connection', 'forwarded', 'via', 'x-forwarded-for', 'x-forwarded-proto', 'x-real-ip'];

const ids = new WeakMap<object, string>();

/** Returns null if the request came through an HTTP proxy, whose connections show nothing about the client. */
export function socketIdOf({ url = '', headers, socket }: IncomingMessage, caller: Caller): string | null {
  if (caller.isProxied) return queryOf(url).get(SOCKET);
  // The client sends `TE`, which most proxies remove.
  if (headers.te === undefined) return null;
  const ofProxy = headers[PROXY_HEADER];
  const signs = PROXY_HEADERS.filter((name) => name in headers);
  // `tidemark proxy` passes the id on. It sends `Connection` itself, and no `TE` if it has received one.
  if (typeof ofProxy === 'string') return signs.every((name) => name === 'connection') ? ofProxy : null;
  if (signs.length > 0) return null;
  return ids.getOrInsertComputed(socket, () => randomUUID());
}
