/**
 * One change stream: it passes what the commit reader finds to a decoder's thread, and yields that thread's
 * lines. The main thread never looks at a row.
 *
 * Invariants
 * 1. Work is done only when the consumer asks for more, apart from one batch of records that is read ahead.
 *    A stalled consumer therefore costs a fixed amount of memory.
 * 2. A heartbeat is sent only between commits, with the cursor of the last line before it or a later one.
 * 3. The stream holds back the GC horizon only while it advances, and at most an hour beyond the window.
 */
import { StepWriter } from '../../../src/backup/steps.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { DurableEnd } from '../../log/read/durable-end.ts';
import type { CommitReader, LogAdvance } from '../../log/read/io/commit-reader.ts';
import type { DecoderOutput, DecoderTask, StreamStart, ToDecoder } from './decoder/messages.ts';
import type { DecoderThread } from './decoder-threads.ts';
import { type ChangeCursor, formatCursor } from './format/cursor.ts';
import { heartbeatEvent } from './format/tidemark.ts';
import { type EndWatcher, isTransient, OUTAGE_TIMEOUT_MS, RETRY_MS } from './live-end.ts';
import { goneError } from './start-position.ts';
import type { StateReader } from './state-reader.ts';

/** The longest silence, which is well below the timeouts of proxies. A cursor that has moved is sent sooner. */
const HEARTBEAT_MS = 5_000;
const MOVED_HEARTBEAT_MS = 1_000;
/** At the end of the log, commits are collected for this long, so that one request serves many. */
const BATCH_MS = 20;
/** A stream that has not advanced for this long no longer holds back the GC horizon. */
const STALL_MS = 15_000;
const MAX_HOLD_BEYOND_WINDOW_MS = 3_600_000;
/** JSON allows whitespace before a value, so this keeps a connection alive where no line may be sent. */
const KEEP_ALIVE = Buffer.from(' ');
/** Kafka partitions by a key's bytes, so nothing may precede a key on its line. */
const KEYED_KEEP_ALIVE = Buffer.from('\n');

export interface StreamParts {
  readonly start: StreamStart;
  readonly isNet: boolean;
  readonly windowMs: number;
  /** The end of the log. Unless `isLive`, it never moves, and the stream ends there. */
  readonly end: { readonly current: DurableEnd; readonly failure: unknown; readonly isSwitched?: boolean };
  readonly isLive: boolean;
  /** True if the stream ends just after a switch, where another one continues. */
  readonly isCrossing?: boolean;
  readonly commits: Pick<CommitReader, 'position' | 'next'>;
  readonly pages: Pick<StateReader, 'read' | 'stop'>;
  readonly thread: Pick<DecoderThread, 'request'>;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Called once, when the stream is closed. */
  readonly onClosed: () => Promise<void>;
}

export class ChangeStream implements AsyncIterable<Uint8Array>, EndWatcher {
  readonly #parts: StreamParts;
  #cursor: ChangeCursor;
  #isInCommit = false;
  #sentCursor: ChangeCursor | null = null;
  #sentAtMs = Number.NEGATIVE_INFINITY;
  #advancedAtMs: number;
  /** The latest known time at which the volume was still in the cursor's state. */
  #currentAtMicros: number;
  #closed: { readonly reason: Error; readonly done: Promise<void> } | null = null;
  #wakeReader: (() => void) | null = null;
  #wakeConsumer: (() => void) | null = null;

  constructor(parts: StreamParts) {
    this.#parts = parts;
    this.#cursor = parts.start.cursor;
    this.#advancedAtMs = this.#nowMs();
    const isAtEnd = this.#cursor.lsn >= parts.end.current.lsn;
    this.#currentAtMicros = isAtEnd ? parts.clock.now().wallMicros : this.#cursor.micros;
  }

  /** The position after the last complete commit. */
  get cursor(): ChangeCursor {
    return this.#cursor;
  }

  /** True if the end of this stream is not the end for its consumer (switches.ts). */
  get isContinued(): boolean {
    return this.#parts.isCrossing === true || this.#parts.end.isSwitched === true;
  }

  /** Reads the schema at the start. Rejects with BAD_REQUEST for an unknown table. */
  async begin(): Promise<void> {
    await this.#request(this.#parts.start);
  }

  /**
   * Yields chunks of whole lines. A chunk may instead be a space, which belongs to the next line, or in a
   * keyed stream an empty line. Leaving the loop closes the stream.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#decode({ kind: 'snapshot' });
      let reading = this.#read(0);
      for (;;) {
        const { advances, readAtMs } = yield* this.#withHeartbeats(reading);
        if (advances === null) return;
        reading = this.#read(readAtMs);
        reading.catch(() => undefined);
        for (const advance of advances) yield* this.#decode(taskOf(advance));
      }
    } catch (error) {
      throw isTidemarkError(error, 'GONE')
        ? goneError(this.#parts.start.volumeName, this.#cursor.lsn)
        : error;
    } finally {
      await this.close();
    }
  }

  /** Releases everything, even if the consumer is not reading. A consumer that reads on gets `reason`. */
  close(reason: Error = new TidemarkError('INTERRUPTED', 'the change stream was closed')): Promise<void> {
    if (this.#closed === null) {
      this.#closed = { reason, done: this.#parts.onClosed() };
      this.#parts.pages.stop();
      this.#wakeReader?.();
      this.#wakeConsumer?.();
    }
    return this.#closed.done;
  }

  onAdvance(): void {
    this.#wakeReader?.();
  }

  heldLsn(): Lsn | null {
    const { clock, windowMs } = this.#parts;
    const { monotonicMs, wallMicros } = clock.now();
    const ageMs = (wallMicros - Math.max(this.#currentAtMicros, this.#cursor.micros)) / 1_000;
    const isHolding =
      monotonicMs - this.#advancedAtMs < STALL_MS && ageMs < windowMs + MAX_HOLD_BEYOND_WINDOW_MS;
    return isHolding ? this.#cursor.lsn : null;
  }

  /** Waits for the next states. `advances` is null at the end of a stream that is not live. */
  async #read(lastReadAtMs: number): Promise<{ advances: readonly LogAdvance[] | null; readAtMs: number }> {
    const { commits, end, isLive, isNet, timers } = this.#parts;
    while (end.current.lsn <= commits.position.lsn) {
      if (!isLive || end.isSwitched === true) return { advances: null, readAtMs: 0 };
      this.#requireOpen();
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
      });
      this.#wakeReader = null;
    }
    const earlyMs = lastReadAtMs + BATCH_MS - this.#nowMs();
    if (lastReadAtMs > 0 && earlyMs > 0) await pause(timers, earlyMs);
    const readAtMs = this.#nowMs();
    const target = end.current.lsn;
    const advances = await this.#retrying(() => commits.next(end.current, isNet));
    // A stream that is still behind reads on without a pause.
    return { advances, readAtMs: commits.position.lsn >= target ? readAtMs : 0 };
  }

  async *#decode(task: DecoderTask): AsyncGenerator<Uint8Array> {
    for (let message: ToDecoder = task; ; message = { kind: 'more' }) {
      const { bytes, cursor, isInCommit, hasMore, problem } = yield* this.#withHeartbeats(
        this.#request(message),
      );
      this.#cursor = cursor;
      this.#isInCommit = isInCommit;
      this.#advancedAtMs = this.#nowMs();
      if (bytes.length > 0) {
        this.#sentAtMs = this.#advancedAtMs;
        yield bytes;
      }
      if (problem !== null) throw unrepresentable(problem, cursor);
      if (!hasMore) return;
    }
  }

  async #request(message: ToDecoder): Promise<DecoderOutput> {
    this.#requireOpen();
    const { thread, pages, end } = this.#parts;
    return thread.request(message, (lsn, numbers) => {
      this.#advancedAtMs = this.#nowMs();
      return this.#retrying(() => pages.read(end.current, lsn, numbers));
    });
  }

  /** Yields the heartbeats that fall due until `work` has settled, and returns its result. */
  async *#withHeartbeats<T>(work: Promise<T>): AsyncGenerator<Uint8Array, T> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
      this.#wakeConsumer?.();
    };
    work.then(settle, settle);
    while (!isSettled) {
      this.#requireOpen();
      const heartbeat = this.#dueHeartbeat();
      if (heartbeat !== null) {
        yield heartbeat;
        continue;
      }
      const timer = this.#parts.timers.after(MOVED_HEARTBEAT_MS, () => this.#wakeConsumer?.());
      await new Promise<void>((resolve) => {
        this.#wakeConsumer = resolve;
      });
      timer.cancel();
    }
    this.#requireOpen();
    return work;
  }

  #dueHeartbeat(): Uint8Array | null {
    const cursor = this.#cursor;
    const hasMoved = cursor.lsn !== this.#sentCursor?.lsn;
    if (this.#nowMs() - this.#sentAtMs < (hasMoved ? MOVED_HEARTBEAT_MS : HEARTBEAT_MS)) return null;
    this.#sentAtMs = this.#nowMs();
    this.#sentCursor = cursor;
    const { format } = this.#parts.start;
    if (this.#isInCommit || (format.kind === 'debezium' && !format.withCursors))
      return format.kind === 'debezium' && format.isKeyed ? KEYED_KEEP_ALIVE : KEEP_ALIVE;
    return Buffer.from(`${JSON.stringify(heartbeatEvent(cursor))}\n`);
  }

  async #retrying<T>(read: () => Promise<T>): Promise<T> {
    const untilMs = this.#nowMs() + OUTAGE_TIMEOUT_MS;
    for (;;) {
      this.#requireOpen();
      try {
        return await read();
      } catch (error) {
        if (!isTransient(error) || this.#nowMs() >= untilMs) throw error;
        await pause(this.#parts.timers, RETRY_MS);
      }
    }
  }

  #requireOpen(): void {
    const reason = this.#closed?.reason ?? this.#parts.end.failure;
    if (reason !== null) throw reason;
  }

  #nowMs(): number {
    return this.#parts.clock.now().monotonicMs;
  }
}

export function taskOf(advance: LogAdvance): DecoderTask {
  if (advance.kind === 'opening') return advance;
  if (advance.kind === 'jump') return { ...advance, pages: Uint32Array.from(advance.pages) };
  const writer = new StepWriter();
  for (const step of advance.steps) writer.add(step);
  return { kind: 'commits', steps: writer.bytes };
}

function unrepresentable(problem: string, cursor: ChangeCursor): TidemarkError {
  return new TidemarkError(
    'UNSUPPORTED',
    `${problem}, which Debezium's format cannot express; the cursor after that commit is ${formatCursor(cursor)}`,
    {
      nextStep:
        'Only those changes of the commit were left out; a stream without the Debezium format lists them. Make them in the target yourself, then resume from that cursor.',
    },
  );
}
