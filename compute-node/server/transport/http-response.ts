/** Responses as this server sends them, also to clients and proxies that speak HTTP/1.0. */
import type { IncomingMessage, OutgoingHttpHeader, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import { TLSSocket } from 'node:tls';
import { http } from '../../../src/adapters/network/lean-http.ts';

/** Trailers need chunked encoding, which HTTP/1.0 lacks. Node.js throws if a response announces one there. */
export function canSendTrailers(response: ServerResponse): boolean {
  return response.useChunkedEncodingByDefault;
}

const ANY_ORIGIN = {
  'access-control-allow-origin': '*',
  'access-control-expose-headers': 'tidemark-lsn, retry-after',
};
const ANY_ORIGIN_LIST = Object.entries(ANY_ORIGIN).flat();

/**
 * Lets any web page read the response, including errors. access/origins.ts decides which pages may send
 * requests. The admin API does not use this, because it is same-origin only.
 */
export function allowAnyOrigin(response: ServerResponse): void {
  (response as AbortableResponse).allowsAnyOrigin = true;
}

export class AbortableResponse<T extends IncomingMessage = IncomingMessage> extends http.ServerResponse<T> {
  allowsAnyOrigin = false;

  /** Node.js writes the headers several times as fast if none was set with `setHeader`. It takes no status message. */
  override writeHead(status: number, given?: string | OutgoingHttpHeaders | OutgoingHttpHeader[]): this {
    const headers = given as OutgoingHttpHeaders | OutgoingHttpHeader[] | undefined;
    if (!this.allowsAnyOrigin) return super.writeHead(status, headers);
    return super.writeHead(
      status,
      Array.isArray(headers) ? [...ANY_ORIGIN_LIST, ...headers] : { ...ANY_ORIGIN, ...headers },
    );
  }

  /**
   * Without chunked encoding, closing the connection marks the end of a streamed body, so a partial body
   * would look complete. A TCP reset makes the client report an error. (With TLS, the missing close_notify
   * does.)
   */
  override destroy(error?: Error): this {
    const { socket } = this;
    const isPartial = this.headersSent && !this.writableFinished && !this.chunkedEncoding;
    if (isPartial && socket !== null && !socket.destroyed && !(socket instanceof TLSSocket))
      socket.resetAndDestroy();
    return super.destroy(error);
  }
}
