/**
 * Counts a WebSocket's messages against the budget for requests. The library buffers a message until it is complete,
 * so the bytes are counted as they arrive on the socket.
 */
import type { Socket } from 'node:net';
import { notePassingBuffers } from '../../../src/adapters/process-memory.ts';
import { type BufferAccount, type BufferBudget, COUNTED_FROM_BYTES } from '../hrana/buffer-budget.ts';

/** The header and the mask of a client's control frame. */
const CONTROL_HEADER_BYTES = 6;

export class WsIntake {
  readonly #newAccount: () => BufferAccount;
  #account: BufferAccount;
  #arrivedBytes = 0;

  /** `onExhausted` is called when the node has no memory for the message that is arriving. */
  constructor(socket: Socket, budget: BufferBudget, volume: () => string, onExhausted: () => void) {
    this.#newAccount = () => budget.account(volume, socket);
    this.#account = this.#newAccount();
    const count = (chunk: Buffer): void => {
      // The chunk may also hold later messages, so a small message must not be charged for it.
      const isLarge = this.#arrivedBytes >= COUNTED_FROM_BYTES;
      this.#arrivedBytes += chunk.length;
      notePassingBuffers(chunk.length);
      if (!isLarge || this.#account.grow(this.#arrivedBytes)) return;
      socket.off('data', count);
      this.#account.release();
      onExhausted();
    };
    // This listener must run before the library's, which may complete the message.
    socket.prependListener('data', count);
    socket.once('close', () => this.#account.release());
  }

  /** Keeps the pings and pongs of an idle connection from adding up to a large message. */
  skipControlFrame(payload: Buffer): void {
    this.#arrivedBytes -= CONTROL_HEADER_BYTES + payload.length;
  }

  /** Call it for each complete message. Returns its account, which the caller releases. */
  take(): BufferAccount {
    const account = this.#account;
    this.#account = this.#newAccount();
    this.#arrivedBytes = 0;
    return account;
  }
}
