/** Copies bodies between a client and the compute node that serves it, for other compute nodes and for `tidemark proxy`. */
import type { ClientRequest, IncomingMessage, ServerResponse } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { LOST_HEADER, PRIMARY_HEADER } from '../../../src/access/proxy-protocol.ts';
import { RESPONDER_HEADER } from '../../peers/peer-key.ts';
import { canSendTrailers } from '../transport/http-response.ts';

/** The inactivity timeout for a client's upload, which may take any time as long as bytes keep arriving. */
const MAX_SILENCE_MS = 60_000;
/** The response headers that are not copied to the client. */
const KEPT_BACK = new Set([
  RESPONDER_HEADER,
  PRIMARY_HEADER,
  LOST_HEADER,
  'connection',
  'keep-alive',
  'transfer-encoding',
  'date',
]);

/** Resolves when the response is sent or one side is gone. `start` is what has been read from `reply` already. */
export async function relayResponse(
  reply: IncomingMessage,
  response: ServerResponse,
  start: readonly Buffer[] = [],
): Promise<void> {
  for (const [name, value] of Object.entries(reply.headers)) {
    if (value !== undefined && !KEPT_BACK.has(name)) response.setHeader(name, value);
  }
  if (!canSendTrailers(response)) response.removeHeader('trailer');
  response.writeHead(reply.statusCode ?? 502);
  for (const chunk of start) response.write(chunk);
  try {
    if (!reply.readableEnded) await pipeline(reply, response, { end: false });
    if (Object.keys(reply.trailers).length > 0)
      response.addTrailers(reply.trailers as Record<string, string>);
    response.end();
  } catch {
    // One side disconnected. The client must see that the response is incomplete.
    response.destroy();
  }
}

/** Sends what is left of the client's body. */
export function relayRequestBody(request: IncomingMessage, requested: ClientRequest): void {
  // A pipeline that fails sets `request.socket` to null.
  const { socket } = request;
  socket.setTimeout(MAX_SILENCE_MS);
  pipeline(request, requested)
    .catch((error: Error) => requested.destroy(error))
    .finally(() => socket.setTimeout(0));
}
