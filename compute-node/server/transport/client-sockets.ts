/**
 * The clients' connections, which a stopping server waits for. Each counts for the volume of its latest request, and
 * those without one count together. A new connection's volume is unknown, so the largest holder always makes room.
 */
import type { Socket } from 'node:net';
import { hasSpareMemory } from '../../../src/adapters/process-memory.ts';
import { Shares } from '../../../src/base/fair-shares.ts';

/** Further connections borrow their memory, so the node has room for them only while it has some to lend. */
export const ASSURED_SOCKETS = 1_024;

export class ClientSockets {
  readonly #open = new Shares<Socket>();
  readonly #onEmpty: (() => void)[] = [];
  readonly limit: number;
  readonly #evict: (socket: Socket) => void;

  constructor(limit: number, evict: (socket: Socket) => void) {
    this.#evict = evict;
    this.limit = limit;
  }

  get count(): number {
    return this.#open.total;
  }

  add(socket: Socket): void {
    const { total } = this.#open;
    const hasRoom = total < this.limit && (total < ASSURED_SOCKETS || hasSpareMemory());
    const [oldest] = hasRoom ? [] : (this.#open.largest()?.items.keys() ?? []);
    this.#open.set(socket, '');
    socket.once('close', () => this.delete(socket));
    if (oldest === undefined) return;
    this.delete(oldest);
    this.#evict(oldest);
  }

  assign(socket: Socket, holder: string): void {
    const holding = this.#open.holdingOf(socket);
    if (holding !== undefined && holding.holder !== holder) this.#open.set(socket, holder);
  }

  delete(socket: Socket): void {
    this.#open.delete(socket);
    if (this.#open.total === 0) for (const resolve of this.#onEmpty.splice(0)) resolve();
  }

  whenEmpty(): Promise<void> {
    return this.#open.total === 0 ? Promise.resolve() : new Promise((resolve) => this.#onEmpty.push(resolve));
  }
}
