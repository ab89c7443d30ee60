/**
 * Carries messages between compute nodes over a WebSocket, batching those of one event loop iteration.
 *
 * Messages use V8's serialization, so every SQL value arrives unchanged. A newer Node.js can read what an
 * older one wrote. The reverse may fail, and then the link closes with the reason.
 */
import type { Socket } from 'node:net';
import { deserialize, serialize } from 'node:v8';
import { WebSocket } from 'ws';
import type { Logger } from '../../../src/adapters/logger.ts';
import { noteRequestBug } from '../../../src/adapters/request-bugs.ts';
import type { PeerChannel } from '../../peers/messages.ts';

/** The size limit of one message, which holds a row or a request plus its envelope. */
export const MAX_PEER_MESSAGE_BYTES = 128 * 1024 * 1024;

export class SocketChannel<Sent, Received> implements PeerChannel<Sent, Received> {
  readonly #socket: WebSocket;
  readonly #logger: Logger;
  #outbox: Sent[] = [];
  #isFlushDue = false;
  #closed: string | null = null;
  /** Messages that arrived before a listener was set. */
  #early: Received[][] = [];
  #listener: ((messages: readonly Received[]) => void) | null = null;
  onClosed: (why: string) => void = () => {};
  /** The socket under the WebSocket, or null until it is connected. */
  transport: Pick<Socket, 'bytesRead'> | null = null;

  constructor(socket: WebSocket, logger: Logger) {
    this.#socket = socket;
    this.#logger = logger;
    socket.on('message', (data) => this.#guarded(() => this.#receive(data as Buffer)));
    socket.on('close', (code, reason) =>
      this.#onClosed(reason.toString() || `the connection ended (${code})`),
    );
    socket.on('error', (error) => this.#onClosed(error.message));
  }

  set onMessages(listener: (messages: readonly Received[]) => void) {
    this.#listener = listener;
    for (const messages of this.#early.splice(0)) listener(messages);
  }

  get waitingBytes(): number {
    return this.#socket.bufferedAmount;
  }

  get receivedBytes(): number {
    return this.transport?.bytesRead ?? 0;
  }

  send(message: Sent): void {
    if (this.#closed !== null) return;
    this.#outbox.push(message);
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    setImmediate(() => this.#flush());
  }

  close(): void {
    this.#flush();
    this.#socket.close();
    // If the peer is unreachable, the socket would keep waiting for the closing handshake.
    setTimeout(() => this.#socket.terminate(), CLOSE_MS).unref();
  }

  #flush(): void {
    this.#isFlushDue = false;
    const messages = this.#outbox;
    this.#outbox = [];
    if (messages.length > 0 && this.#socket.readyState === WebSocket.OPEN)
      this.#guarded(() => this.#transmit(messages));
  }

  /** Several large values in one turn may exceed what the other side accepts in one piece. */
  #transmit(messages: readonly Sent[]): void {
    const bytes = serialize(messages);
    if (bytes.length <= MAX_PEER_MESSAGE_BYTES || messages.length === 1) this.#socket.send(bytes);
    else for (const message of messages) this.#transmit([message]);
  }

  /**
   * After an exception, messages are missing from the sequence, so the link ends. The next request opens
   * another.
   */
  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      noteRequestBug(this.#logger, error, 'a message between compute nodes');
      this.#socket.terminate();
      this.#onClosed('an internal error ended the link');
    }
  }

  #receive(data: Buffer): void {
    if (this.#closed !== null) return;
    let messages: Received[];
    try {
      messages = deserialize(data) as Received[];
    } catch (error) {
      this.#onClosed(`a message from the other compute node cannot be decoded: ${(error as Error).message}`);
      this.#socket.terminate();
      return;
    }
    if (this.#listener === null) this.#early.push(messages);
    else this.#listener(messages);
  }

  #onClosed(why: string): void {
    if (this.#closed !== null) return;
    this.#closed = why;
    this.onClosed(why);
  }
}

const CLOSE_MS = 1_000;
