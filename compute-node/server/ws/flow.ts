/**
 * Sends a WebSocket's messages, and limits the pending requests and the unsent responses. Above the limits the
 * socket is not read, and while too much is unsent no batch starts. The same holds below those limits while the
 * node's budget is crowded. A client that is gone, or reads nothing for too long, is disconnected.
 */
import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { SessionStream } from '../../session/session-stream.ts';
import {
  type BufferAccount,
  type BufferHold,
  COUNTED_FROM_BYTES,
  HOLD_STEP_BYTES,
} from '../hrana/buffer-budget.ts';
import type { Body } from '../hrana/encoding.ts';
import type { HranaLimits } from '../transport/limits.ts';
import { sendQueueOf } from '../transport/send-queue.ts';

/** How many ping intervals may pass while the socket is paused with unsent output. */
const MAX_STALLED_PINGS = 6;
/** How long a request waits for the pong of a client that may not send one. */
const ROUND_TRIP_MS = 1_000;
/** The memory that a pending request uses in addition to its text. */
const REQUEST_OVERHEAD_BYTES = 1024;
/** A larger message is sent as several frames instead of being concatenated. */
const MAX_FRAME_BYTES = 1024 * 1024;

/** The connection's shares of the node's budgets for requests and for results. */
export interface Holds {
  readonly requests: BufferHold;
  readonly results: BufferHold;
}

interface WsFlowOptions extends Holds {
  readonly isBinary: boolean;
  readonly webSocket: WebSocket;
  /** The socket under the WebSocket. */
  readonly socket: Socket;
  readonly limits: HranaLimits;
  /** Returns true if the pending requests, or other clients, may be waiting for a message that is still unread. */
  readonly awaitsClient: () => boolean;
}

export class WsFlow {
  #options: WsFlowOptions;
  readonly #webSocket: WebSocket;
  #outstanding = 0;
  #outstandingBytes = 0;
  /** The part of that which has no account. */
  #heldBytes = 0;
  #hasEnded = false;
  #isDraining = false;
  #isGathering = false;
  #holdsUnsent = false;
  /** The unsent output that has accounts. */
  #accountedBytes = 0;
  #isLeaving = false;
  #untilDrained: (() => void)[] = [];
  #onQuiet: (() => void) | null = null;
  /** The socket's byte count when the last ping was sent, or null if no ping is outstanding. */
  #bytesReadAtPing: number | null = null;
  #stalledPings = 0;
  #roundTrip: Promise<void> | null = null;

  constructor(options: WsFlowOptions) {
    this.#options = options;
    this.#webSocket = options.webSocket;
  }

  /** Returns true if the node has no memory for a small message that has arrived. */
  refuses(bytes: number): boolean {
    return bytes >= HOLD_STEP_BYTES && bytes < COUNTED_FROM_BYTES && this.#options.requests.refuses();
  }

  requestBegins(bytes: number): void {
    this.#outstanding += 1;
    this.#outstandingBytes += bytes + REQUEST_OVERHEAD_BYTES;
    this.#hold(heldBytesOf(bytes));
    if (this.#hasTooMuch()) this.#webSocket.pause();
  }

  requestEnds(bytes: number): void {
    this.#outstanding -= 1;
    this.#outstandingBytes -= bytes + REQUEST_OVERHEAD_BYTES;
    this.#hold(-heldBytesOf(bytes));
    if (this.#outstanding === 0) {
      this.#options.requests.release();
      this.#onQuiet?.();
    }
    this.#readOn();
  }

  #hold(addedBytes: number): void {
    this.#heldBytes += addedBytes;
    this.#options.requests.set(this.#heldBytes);
  }

  send(message: Body, account?: BufferAccount): void {
    if (this.#webSocket.readyState !== WebSocket.OPEN) {
      account?.release();
      return;
    }
    this.#gather();
    const onTaken = account?.isCharged === true ? this.#releaserOf(account) : undefined;
    if (typeof message === 'string' || message instanceof Uint8Array) this.#webSocket.send(message, onTaken);
    else this.#sendPieces(message.pieces, onTaken);
    this.#pauseIfFull();
  }

  #releaserOf(account: BufferAccount): () => void {
    const { chargedBytes } = account;
    this.#accountedBytes += chargedBytes;
    return () => {
      this.#accountedBytes -= chargedBytes;
      account.release();
    };
  }

  /** Sends a large message as several consecutive frames. */
  #sendPieces(parts: readonly (string | Uint8Array)[], onTaken: (() => void) | undefined): void {
    const pieces = parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'latin1') : part));
    const binary = this.#options.isBinary;
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (pieces.length > 1 && bytes <= MAX_FRAME_BYTES) {
      this.#webSocket.send(Buffer.concat(pieces, bytes), { binary }, onTaken);
      return;
    }
    const last = pieces.length - 1;
    for (const [i, piece] of pieces.entries()) {
      this.#webSocket.send(piece, { binary, fin: i === last }, i === last ? onTaken : undefined);
    }
  }

  /** Coalesces the responses of one tick, because the socket write is the main cost of a small response. */
  #gather(): void {
    if (this.#isGathering) return;
    this.#isGathering = true;
    const { socket } = this.#options;
    socket.cork();
    process.nextTick(() => {
      this.#isGathering = false;
      socket.uncork();
      if (socket.writableLength >= COUNTED_FROM_BYTES) this.#holdUnsent();
    });
  }

  /** Counts the output that the system did not take at once. */
  #holdUnsent(): void {
    const { socket, results } = this.#options;
    if (this.#hasEnded || !socket.writableNeedDrain) return;
    if (!this.#holdsUnsent) {
      socket.once('drain', () => {
        this.#holdsUnsent = false;
        results.release();
      });
    }
    this.#holdsUnsent = true;
    // Large results have their own accounts.
    results.set(Math.max(0, socket.writableLength - this.#accountedBytes));
    if (results.refuses()) this.#webSocket.terminate();
    else if (results.isCrowded) this.#beginDraining();
  }

  #pauseIfFull(): void {
    if (this.#webSocket.bufferedAmount > this.#options.limits.maxSocketBufferBytes) this.#beginDraining();
  }

  #beginDraining(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    this.#webSocket.pause();
    this.#options.socket.once('drain', () => this.#endDraining());
  }

  /** Waits for the output to drain, or returns null if there is no need. Disconnects a stalled client. */
  untilTaken(stream: SessionStream): Promise<void> | null {
    if (!this.#isDraining) return null;
    return new Promise((resolve) => {
      const stall = stream.watchStall({
        onStalled: () => this.#webSocket.terminate(),
        progress: () => sendQueueOf(this.#options.socket),
      });
      this.#untilDrained.push(() => {
        stall.cancel();
        resolve();
      });
    });
  }

  /** Stops reading requests. Resolves when none is pending, or when `late` is aborted. */
  async quiet(late: AbortSignal): Promise<void> {
    this.#isLeaving = true;
    this.#webSocket.pause();
    if (this.#outstanding === 0 || late.aborted) return;
    await new Promise<void>((resolve) => {
      this.#onQuiet = resolve;
      late.addEventListener('abort', () => resolve(), { once: true });
    });
  }

  /**
   * Called every `pingIntervalMs`. A client that has sent no bytes since the last ping is considered gone.
   * Any bytes count, because the pong may be queued behind a large message.
   */
  ping(): void {
    if (this.#webSocket.isPaused) {
      // Pongs cannot be seen while the socket is paused.
      this.#bytesReadAtPing = null;
      this.#stalledPings = this.#webSocket.bufferedAmount > 0 ? this.#stalledPings + 1 : 0;
      if (this.#stalledPings > MAX_STALLED_PINGS) this.#webSocket.terminate();
      // The socket's end cannot be seen either, but a write to a client that is gone fails.
      else if (this.#stalledPings === 0) this.#webSocket.ping();
      return;
    }
    this.#stalledPings = 0;
    const { bytesRead } = this.#options.socket;
    if (bytesRead === this.#bytesReadAtPing) {
      this.#webSocket.terminate();
    } else {
      this.#bytesReadAtPing = bytesRead;
      this.#webSocket.ping();
    }
  }

  /** Resolves once the messages that the client has sent so far have arrived. */
  roundTrip(): Promise<void> {
    if (this.#webSocket.readyState !== WebSocket.OPEN) return Promise.resolve();
    this.#roundTrip ??= new Promise((resolve) => {
      const done = (): void => {
        clearTimeout(timer);
        this.#webSocket.off('pong', done);
        this.#roundTrip = null;
        resolve();
      };
      const timer = setTimeout(done, ROUND_TRIP_MS).unref();
      this.#webSocket.on('pong', done).ping();
    });
    return this.#roundTrip;
  }

  /** Drops all further input, and ends the socket once the output, with its close frame, has been sent. */
  discardInput(): void {
    this.#options.socket.removeAllListeners('data').resume().end();
  }

  /** Call it before the first request, while the old holds are empty. */
  replaceHolds(holds: Holds): void {
    this.#options = { ...this.#options, ...holds };
  }

  /** Releases all waiters when the connection has ended. */
  end(): void {
    this.#hasEnded = true;
    this.#options.results.release();
    this.#onQuiet?.();
    this.#endDraining();
  }

  #endDraining(): void {
    this.#isDraining = false;
    const waiting = this.#untilDrained;
    this.#untilDrained = [];
    for (const go of waiting) go();
    this.#readOn();
  }

  #hasTooMuch(): boolean {
    const { maxOutstandingRequestBytes } = this.#options.limits;
    if (this.#isLeaving || this.#isDraining || this.#outstandingBytes >= maxOutstandingRequestBytes)
      return true;
    // A connection with next to nothing pending is always read, so that every client makes progress.
    const { requests, awaitsClient } = this.#options;
    if (this.#outstandingBytes < HOLD_STEP_BYTES || !requests.isCrowded) return false;
    if (awaitsClient() && !requests.isExhausted) return false;
    requests.whenRoom(this.#readOn);
    return true;
  }

  readonly #readOn = (): void => {
    if (this.#webSocket.isPaused && !this.#hasTooMuch()) this.#webSocket.resume();
  };
}

/** A large message has an account for its text. */
function heldBytesOf(messageBytes: number): number {
  return REQUEST_OVERHEAD_BYTES + (messageBytes < COUNTED_FROM_BYTES ? messageBytes : 0);
}
