/**
 * The server's request class. It honors only upgrades to WebSocket. A request for any other protocol
 * (`Upgrade: h2c`, as Java's client and `curl --http2` send) gets an ordinary HTTP/1.1 response (RFC 9110,
 * section 7.8).
 */
import { IncomingMessage, type ServerResponse } from 'node:http';
import type { BufferAccount, BufferBudget } from '../hrana/buffer-budget.ts';
import type { ChargedRequest } from '../hrana/http-body.ts';

export class ServerRequest extends IncomingMessage implements ChargedRequest {
  /** The volume that the body counts for. It is empty unless the client has a role on one. */
  holder = '';
  #memory: { readonly account: BufferAccount; readonly response: ServerResponse } | null = null;

  /** Makes `reserve` count the body against `budget` until the response has ended. */
  chargeTo(budget: BufferBudget, response: ServerResponse): void {
    this.#memory = { account: budget.account(() => this.holder, response), response };
  }

  reserve(bodyBytes: number): boolean {
    if (this.#memory === null || this.#memory.response.closed) return true;
    const { account, response } = this.#memory;
    const wasCharged = account.isCharged;
    if (!account.grow(bodyBytes)) {
      account.release();
      return false;
    }
    if (!wasCharged && account.isCharged) {
      // A response that still waits behind another one on its socket does not close with the socket.
      const { socket } = this;
      const release = (): void => {
        account.release();
        socket.off('close', release);
      };
      response.once('close', release);
      socket.once('close', release);
    }
    return true;
  }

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
