/**
 * A WebSocket cursor. Its batch runs ahead of the client's fetches by a bounded number of bytes and then
 * waits. If the client stops fetching, the cursor times out, and sooner if it holds the writer lock. Its rows count
 * against the node's budget for results: it runs less far ahead while that is crowded, and fails if it is exhausted.
 */
import { KIB } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { BatchEvent, Step } from '../../engine/api.ts';
import { maxUndeliveredBytes } from '../../engine/worker-messages.ts';
import type { Consistency } from '../../session/consistency.ts';
import { reportError, SessionError } from '../../session/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import type { BufferHold } from '../hrana/buffer-budget.ts';
import { failureOf } from '../hrana/collect-result.ts';
import type { Part, ResultEncoding } from '../hrana/encoding.ts';
import type { WaitingEntries } from '../hrana/waiting-entries.ts';

/** A cursor may always buffer this much, so that an ordinary batch ends without waiting for its client. */
const LEAST_BUFFER_BYTES = 16 * KIB;

interface WsCursorOptions<T extends Part> {
  readonly encoding: ResultEncoding<T>;
  readonly stream: SessionStream;
  readonly bufferBytes: number;
  readonly hold: BufferHold;
  readonly onBug: (error: unknown) => void;
}

interface Fetched<T> {
  readonly entries: readonly T[];
  readonly done: boolean;
  readonly lsn: Lsn;
}

export class WsCursor<T extends Part> {
  readonly #options: WsCursorOptions<T>;
  readonly #stopper = new AbortController();
  /** The entries not yet fetched, grouped by event. */
  #waiting: WaitingEntries<T>[] = [];
  #bufferedBytes = 0;
  #status: 'running' | 'ended' | 'closed' = 'running';
  #lsn: Lsn = NO_LSN;
  #stall: SessionError | null = null;
  #stallTimer: Timer | null = null;
  #fetches: Promise<unknown> = Promise.resolve();
  /** These wake the fetch that waits for entries, and the batch that waits for fetches. */
  #wakeFetch: (() => void) | null = null;
  #wakeBatch: (() => void) | null = null;

  constructor(options: WsCursorOptions<T>) {
    this.#options = options;
  }

  /**
   * Resolves when the batch starts. The stream is occupied until the batch ends, not until `close`, so that a
   * client that forgets to close the cursor does not keep its transaction open.
   */
  open(steps: readonly Step[], consistency: Consistency): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#options.stream
        .exclusively(async () => {
          resolve();
          await this.#run(steps, consistency);
        })
        .catch(reject);
    });
  }

  /** Fetches are served in their order. */
  fetch(maxCount: number): Promise<Fetched<T>> {
    const result = this.#fetches.then(() => this.#fetch(maxCount));
    const over = (): void => {};
    this.#fetches = result.then(over, over);
    return result;
  }

  close(): void {
    if (this.#status === 'closed') return;
    this.#status = 'closed';
    this.#stopper.abort();
    this.#waiting = [];
    this.#options.hold.release();
    this.#wakeBatch?.();
    this.#wakeFetch?.();
  }

  async #run(steps: readonly Step[], consistency: Consistency): Promise<void> {
    if (this.#status === 'closed') return;
    try {
      const { lsn } = await this.#options.stream.runNow({
        steps,
        consistency,
        onEvent: (event) => this.#take(event),
        signal: this.#stopper.signal,
      });
      this.#lsn = lsn;
    } catch (error) {
      this.#options.onBug(error);
      this.#push([this.#options.encoding.lastEntry(reportError(failureOf(this.#stall, error)))]);
    }
    if (this.#status === 'running') this.#status = 'ended';
    this.#charge();
    this.#wakeFetch?.();
  }

  #take(event: BatchEvent): void | Promise<void> {
    if (this.#status === 'closed') return;
    const entries: T[] = [];
    this.#options.encoding.entries(event, (entry) => entries.push(entry));
    this.#push(entries);
    const isAwaited = this.#wakeFetch !== null;
    this.#wakeFetch?.();
    this.#charge();
    if (this.#bufferedBytes <= this.#aheadBytes) return;
    if (isAwaited || !this.#options.hold.refuses()) return this.#untilFetched();
    this.#stall = new SessionError(
      'RESPONSE_TOO_LARGE',
      'this compute node has reached its memory limit for results that clients have not fetched',
      'keep fewer cursors open at a time, or fetch from them sooner',
    );
    this.#waiting = [];
    this.#bufferedBytes = 0;
    this.#stopper.abort();
  }

  /** How far the batch may run ahead of the fetches. */
  get #aheadBytes(): number {
    const { bufferBytes, hold } = this.#options;
    return hold.isCrowded ? Math.min(bufferBytes, LEAST_BUFFER_BYTES) : bufferBytes;
  }

  /** A batch with a large result also has rows that are on their way from its thread. */
  #charge(): void {
    if (this.#status === 'closed') return;
    const isLarge = this.#status === 'running' && this.#bufferedBytes > LEAST_BUFFER_BYTES;
    this.#options.hold.set(this.#bufferedBytes + (isLarge ? maxUndeliveredBytes() : 0));
  }

  #push(entries: readonly T[]): void {
    if (entries.length === 0) return;
    const waiting = this.#options.encoding.waiting(entries);
    this.#waiting.push(waiting);
    this.#bufferedBytes += waiting.length;
  }

  #untilFetched(): Promise<void> {
    this.#watchStall();
    return new Promise((resolve) => {
      this.#wakeBatch = () => {
        this.#stallTimer?.cancel();
        this.#wakeBatch = null;
        resolve();
      };
    });
  }

  #watchStall(): void {
    this.#stallTimer?.cancel();
    const onStalled = (limitMs: number): void => {
      this.#stall = new SessionError(
        'TIMEOUT',
        `the cursor expired: nothing was fetched from it for ${limitMs} ms`,
        'fetch more often, or read in parts with LIMIT',
      );
      this.#stopper.abort();
      this.#wakeBatch?.();
    };
    this.#stallTimer = this.#options.stream.watchStall({ onStalled });
  }

  async #fetch(maxCount: number): Promise<Fetched<T>> {
    while (this.#status === 'running' && this.#waiting.length === 0 && maxCount > 0) {
      await new Promise<void>((resolve) => {
        this.#wakeFetch = resolve;
      });
      this.#wakeFetch = null;
    }
    if (this.#status === 'closed') {
      throw new SessionError('STREAM_CLOSED', 'the cursor was closed during a fetch');
    }
    const entries: T[] = [];
    const before = this.#bufferedBytes;
    let wanted = maxCount;
    // One response may take a full buffer, but not more.
    while (wanted > 0 && before - this.#bufferedBytes <= this.#options.bufferBytes) {
      const next = this.#waiting[0];
      if (next === undefined) break;
      const { count, length } = next;
      entries.push(...next.take(wanted));
      wanted -= count - next.count;
      this.#bufferedBytes -= length - next.length;
      if (next.count === 0) this.#waiting.shift();
    }
    this.#charge();
    if (this.#bufferedBytes <= this.#aheadBytes / 2) this.#wakeBatch?.();
    else if (this.#wakeBatch !== null) this.#watchStall();
    this.#options.stream.keepAwake();
    const done = this.#status === 'ended' && this.#waiting.length === 0;
    return { entries, done, lsn: done ? this.#lsn : NO_LSN };
  }
}
