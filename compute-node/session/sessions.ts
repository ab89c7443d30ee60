/**
 * Tracks all streams of the process, across protocols and volumes, to limit them and close them.
 */
import type { EngineConnection } from '../engine/api.ts';
import { SessionError } from './errors.ts';
import type { SessionLimits } from './limits.ts';
import type { IdleTimers } from './idle-timers.ts';
import { SessionStream } from './session-stream.ts';
import type { LostSettings, StreamSettings } from './stream-settings.ts';

/** The interval between checks for open transactions. */
const DRAIN_POLL_MS = 5;

export class Sessions {
  readonly limits: SessionLimits;
  readonly timers: IdleTimers;
  readonly lostSettings: LostSettings = new Map();
  readonly #streams = new Set<SessionStream>();
  /**
   * Evicts an idle stream, or returns false if there is none. HttpStreams sets it, because its clients may be
   * gone without notice.
   */
  makeRoom: () => boolean = () => false;

  constructor(limits: SessionLimits, timers: IdleTimers) {
    this.limits = limits;
    this.timers = timers;
  }

  get count(): number {
    return this.#streams.size;
  }

  /** Streams with a request running or waiting. */
  get busyCount(): number {
    let count = 0;
    for (const stream of this.#streams) if (stream.isBusy) count += 1;
    return count;
  }

  /** Opens a stream. Throws OVERLOADED at `maxStreams` if no stream can be evicted. */
  open(connect: () => Promise<EngineConnection>, settings: StreamSettings | null = null): SessionStream {
    if (this.#streams.size >= this.limits.maxStreams && !this.makeRoom()) {
      throw new SessionError(
        'OVERLOADED',
        `this compute node has reached its limit of ${this.limits.maxStreams} open streams`,
        'close unused streams, or retry later',
      );
    }
    const stream: SessionStream = new SessionStream({
      connect,
      settings,
      limits: this.limits,
      timers: this.timers,
      onClosed: () => this.#streams.delete(stream),
    });
    this.#streams.add(stream);
    return stream;
  }

  /** Resolves when no stream has a transaction that can still commit, or after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    let isLate = false;
    const deadline = this.timers.after(timeoutMs, () => {
      isLate = true;
    });
    while (!isLate && [...this.#streams].some((stream) => stream.hasLiveTransaction)) {
      await new Promise<void>((resolve) => this.timers.after(DRAIN_POLL_MS, resolve));
    }
    deadline.cancel();
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#streams].map((stream) => stream.close()));
  }
}
