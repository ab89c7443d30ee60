/**
 * The network into a region: a TCP load balancer that delays both directions, and that can be cut. While it is
 * cut, it drops everything without a reset, as a broken cable does.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class LongDistance {
  /** The ports on loopback to which new connections go in turn. */
  ports: readonly number[] = [];
  readonly delayMs: number;
  readonly #server: Server = createServer((client) => this.#accept(client));
  readonly #sockets = new Set<Socket>();
  #isCut = false;
  #connections = 0;

  static async start(delayMs = 0): Promise<LongDistance> {
    const network = new LongDistance(delayMs);
    await once(network.#server.listen(0, '127.0.0.1'), 'listening');
    return network;
  }

  private constructor(delayMs: number) {
    this.delayMs = delayMs;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  cut(): void {
    this.#isCut = true;
  }

  /** Resets the connections, which have lost data. */
  heal(): void {
    if (this.#isCut) for (const socket of this.#sockets) socket.destroy();
    this.#isCut = false;
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    if (this.#server.listening) await once(this.#server.close(), 'close');
  }

  #accept(client: Socket): void {
    this.#connections += 1;
    const port = this.ports[this.#connections % this.ports.length];
    if (port === undefined) return void client.destroy();
    const server = connect(port, '127.0.0.1');
    this.#relay(client, server);
    this.#relay(server, client);
  }

  #relay(from: Socket, to: Socket): void {
    const later = (act: () => void): void => {
      if (!this.#isCut) setTimeout(act, this.delayMs);
    };
    this.#sockets.add(from.setNoDelay());
    from.on('error', () => undefined);
    from.on('data', (chunk: Buffer) => later(() => to.write(chunk)));
    from.on('close', () => {
      this.#sockets.delete(from);
      later(() => to.destroySoon());
    });
  }
}
