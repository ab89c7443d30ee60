/**
 * Tracks all streams of the process, across protocols and volumes, to share them fairly and close them.
 */
import { holderOf, Shares } from '../../src/base/fair-shares.ts';
import { SessionError } from './errors.ts';
import type { SessionLimits } from './limits.ts';
import type { IdleTimers } from './idle-timers.ts';
import { SessionStream } from './session-stream.ts';
import type { StoredSqlTotal } from './stored-sql.ts';
import type { StreamSettings } from './stream-settings.ts';
import type { Connect } from './volume-sessions.ts';

/** The interval between checks for open transactions. */
const DRAIN_POLL_MS = 5;

export class Sessions {
  readonly limits: SessionLimits;
  readonly timers: IdleTimers;
  readonly storedSql: StoredSqlTotal = { bytes: 0 };
  readonly #streams = new Shares<SessionStream>();
  /**
   * Expires a chosen stream that is idle outside a transaction, or returns false if there is none. HttpStreams sets
   * it, because its clients may be gone without notice. No client notices the loss of a replaceable stream.
   */
  makeRoom: (isChosen?: (stream: SessionStream, isReplaceable: boolean) => boolean) => boolean = () => false;
  /** Once it is set, no stream begins a transaction. */
  isStopping = false;
  readonly #isStopping = (): boolean => this.isStopping;

  constructor(limits: SessionLimits, timers: IdleTimers) {
    this.limits = limits;
    this.timers = timers;
  }

  get count(): number {
    return this.#streams.total;
  }

  /** Streams with a request running or waiting. */
  get busyCount(): number {
    return [...this.#streams.items()].filter(({ isBusy }) => isBusy).length;
  }

  /** Opens a stream. Throws OVERLOADED at `maxStreams` if no stream can be evicted. */
  open(connect: Connect, settings: StreamSettings | null = null, volume = ''): SessionStream {
    const holder = holderOf(volume);
    if (this.#streams.total >= this.limits.maxStreams && !this.#makeRoomFor(holder)) {
      throw new SessionError(
        'OVERLOADED',
        `this compute node has reached its limit of ${this.limits.maxStreams} open streams`,
        'close unused streams, or retry later',
      );
    }
    const stream: SessionStream = new SessionStream({
      connect,
      isStopping: this.#isStopping,
      settings,
      limits: this.limits,
      timers: this.timers,
      onClosed: () => this.#streams.delete(stream),
    });
    this.#streams.set(stream, holder);
    return stream;
  }

  /** Ends the stream whose loss matters least, and nothing that a smaller holder would miss. */
  #makeRoomFor(holder: string): boolean {
    const streams = this.#streams;
    const expireFrom = (amount: number): boolean =>
      this.makeRoom((stream) => (streams.holdingOf(stream)?.amount ?? 0) >= amount);
    if (expireFrom(streams.largest()?.amount ?? 0) || this.makeRoom((_, isReplaceable) => isReplaceable))
      return true;
    const victims = streams.victimsFor(holder).filter(({ isOpen }) => isOpen);
    const victim =
      victims.find(({ hasNothingToLose }) => hasNothingToLose) ??
      victims.find(({ canBeSpared }) => canBeSpared) ??
      victims.find(({ isBusy }) => !isBusy) ??
      victims.at(-1);
    victim?.evict();
    return victim !== undefined || expireFrom(streams.heldBy(holder));
  }

  /** Resolves when no stream has a transaction that can still commit, or after `timeoutMs`. */
  async drain(timeoutMs: number): Promise<void> {
    let isLate = false;
    const deadline = this.timers.after(timeoutMs, () => {
      isLate = true;
    });
    while (!isLate && [...this.#streams.items()].some((stream) => stream.needsNode)) {
      await new Promise<void>((resolve) => this.timers.after(DRAIN_POLL_MS, resolve));
    }
    deadline.cancel();
  }

  async closeAll(): Promise<void> {
    await Promise.all([...this.#streams.items()].map((stream) => stream.close()));
  }
}
