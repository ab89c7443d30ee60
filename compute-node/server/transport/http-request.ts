/**
 * The server's request class. It honors only upgrades to WebSocket. A request for any other protocol
 * (`Upgrade: h2c`, as Java's client and `curl --http2` send) gets an ordinary HTTP/1.1 response (RFC 9110,
 * section 7.8).
 */
import { IncomingMessage } from 'node:http';

export class ServerRequest extends IncomingMessage {
  /**
   * Node.js emits 'upgrade' if this is true after the headers are parsed. The value that its parser assigns,
   * which is true for any protocol, is ignored.
   */
  get upgrade(): boolean {
    const { connection, upgrade } = this.headers;
    return this.method === 'GET' && lists(connection, 'upgrade') && lists(upgrade, 'websocket');
  }

  set upgrade(_requested: boolean | null) {}
}

function lists(header: string | undefined, name: string): boolean {
  return header?.split(',').some((word) => word.trim().toLowerCase() === name) ?? false;
}
