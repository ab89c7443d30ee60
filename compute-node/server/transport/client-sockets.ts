/** The connections that a stopping server waits for. */
import type { Socket } from 'node:net';

export class ClientSockets {
  readonly #open = new Set<Socket>();
  readonly #onEmpty: (() => void)[] = [];

  add(socket: Socket): void {
    this.#open.add(socket);
    socket.once('close', () => this.delete(socket));
  }

  delete(socket: Socket): void {
    this.#open.delete(socket);
    if (this.#open.size === 0) for (const resolve of this.#onEmpty.splice(0)) resolve();
  }

  whenEmpty(): Promise<void> {
    return this.#open.size === 0 ? Promise.resolve() : new Promise((resolve) => this.#onEmpty.push(resolve));
  }
}
