/**
 * The main thread's side of one SQL thread. It posts the messages of all its seats once per event loop iteration, and
 * hands each incoming post to its seat.
 */
import type { EventLoopUtilization } from 'node:perf_hooks';
import type { Transferable, Worker } from 'node:worker_threads';
import { isGuest } from '../../../src/adapters/guest.ts';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import type { FromWorker, ThreadRole, ToWorker } from '../worker-messages.ts';
import type { StartedThread } from './engine-workers.ts';
import {
  ACTIVITY,
  type DirectMessage,
  type FromThread,
  type SeatReport,
  type ThreadSetup,
  type ToThread,
} from '../thread-messages.ts';

/** How often a thread that is to end tries again to evict its volumes. */
const EVICT_RETRY_MS = 2;

export interface Occupant {
  /** True if the volume is at rest, has no work, and could have another seat at once. */
  isIdle(): boolean;
  /** Gives up the seat, or returns false if the thread is using it. */
  evict(): boolean;
  receive(messages: readonly FromWorker[], report: SeatReport): void;
  /** The thread has stopped while it was using the seat. */
  onLost(cause: unknown): void;
}

export class SqlThread {
  /** Resolves with the cause. */
  readonly exited: Promise<unknown>;
  /** The seats that have been sent the start of an interactive transaction, and have not rested since. */
  readonly reservations = new Set<number>();
  /** The share of the latest interval in which the thread was not waiting for messages. */
  load = 0;
  /** The last time at which the other threads would not have been enough. */
  neededAtMs = performance.now();
  readonly #worker: Worker;
  readonly #isForOneVolume: boolean;
  readonly #activity = new Int32Array(new SharedArrayBuffer(4 * Object.keys(ACTIVITY).length));
  readonly #occupants = new Map<number, Occupant>();
  #state: 'starting' | 'ready' | 'ending' = 'starting';
  #outbox: ToThread[] = [];
  #addressedSeat = 0;
  #lastSeat = 0;
  #seenClaim = 0;
  #seenAtMs = 0;
  #utilization: EventLoopUtilization | undefined;

  constructor({ worker, loaded }: StartedThread, role: ThreadRole, isForOneVolume: boolean) {
    this.#worker = worker;
    this.#isForOneVolume = isForOneVolume;
    let cause: unknown = new Error('the SQL worker has stopped');
    worker.on('message', (posted: Posted<FromThread>) => this.#receive(receivedMessages(posted)));
    worker.on('error', (error) => {
      cause = error;
    });
    this.exited = new Promise((resolve) => {
      // Node.js delivers all of a thread's messages before this event.
      worker.once('exit', () => {
        this.#state = 'ending';
        for (const occupant of [...this.#occupants.values()]) if (!occupant.evict()) occupant.onLost(cause);
        resolve(cause);
      });
    });
    // A writer thread already keeps the process alive while a client waits for a read.
    if (isGuest() || role === 'reader') worker.unref();
    else worker.ref();
    void loaded.then(() => {
      if (this.#state === 'starting') this.#state = 'ready';
    });
    worker.postMessage({ kind: 'thread', role, activity: this.#activity } satisfies ThreadSetup);
  }

  get state(): 'starting' | 'ready' | 'ending' {
    return this.#state;
  }

  get seats(): number {
    return this.#occupants.size;
  }

  get hasHadSeat(): boolean {
    return this.#lastSeat > 0;
  }

  get takesSeats(): boolean {
    return this.#state === 'ready' && !(this.#isForOneVolume && this.hasHadSeat);
  }

  get isClaimed(): boolean {
    return Atomics.load(this.#activity, ACTIVITY.claim) !== 0;
  }

  get isSlow(): boolean {
    return Atomics.load(this.#activity, ACTIVITY.isSlow) === 1;
  }

  get isIdle(): boolean {
    for (const occupant of this.#occupants.values()) if (!occupant.isIdle()) return false;
    return true;
  }

  /** Returns the time since this method first saw the current claim, or 0 if there is none. */
  heldMs(nowMs: number): number {
    const claim = Atomics.load(this.#activity, ACTIVITY.claim);
    if (claim === 0 || claim !== this.#seenClaim) this.#seenAtMs = nowMs;
    this.#seenClaim = claim;
    return nowMs - this.#seenAtMs;
  }

  measureLoad(): void {
    const before = this.#utilization;
    const now = this.#worker.performance.eventLoopUtilization();
    this.#utilization = now;
    if (before === undefined) return;
    const activeMs = now.active - before.active;
    this.load = activeMs / Math.max(1, activeMs + now.idle - before.idle);
  }

  /** Returns the new seat's number, which this thread never uses again. */
  admit(occupant: Occupant): number {
    this.#lastSeat += 1;
    this.#occupants.set(this.#lastSeat, occupant);
    return this.#lastSeat;
  }

  remove(seat: number): void {
    this.#occupants.delete(seat);
    this.reservations.delete(seat);
    this.#queue({ kind: 'leave', seat });
    if (this.#isForOneVolume) this.end();
  }

  send(seat: number, message: ToWorker): void {
    if (seat !== this.#addressedSeat) this.#queue({ kind: 'to', seat });
    this.#addressedSeat = seat;
    this.#queue(message);
  }

  postNow(message: DirectMessage, transfers: readonly Transferable[] = []): void {
    this.#worker.postMessage(message, transfers);
  }

  /** Returns true if no volume is left. */
  evictAll(): boolean {
    for (const occupant of [...this.#occupants.values()]) occupant.evict();
    return this.#occupants.size === 0;
  }

  /** Terminates the thread once its volumes have left, so that it holds no lock on any of their caches. */
  end(): void {
    if (this.#state === 'ending') return;
    this.#state = 'ending';
    const attempt = (): void => {
      if (this.evictAll()) this.terminate();
      else setTimeout(attempt, EVICT_RETRY_MS).unref();
    };
    attempt();
  }

  /** A volume that the thread is using fails. */
  terminate(): void {
    this.#state = 'ending';
    void this.#worker.terminate();
  }

  #queue(message: ToThread): void {
    if (this.#outbox.push(message) === 1) setImmediate(() => this.#flush());
  }

  #flush(): void {
    const messages = this.#outbox;
    this.#outbox = [];
    this.#addressedSeat = 0;
    postMessages(this.#worker, messages);
  }

  #receive(messages: readonly FromThread[]): void {
    const report = messages.at(-1) as SeatReport;
    if (this.#isForOneVolume) this.neededAtMs = performance.now();
    this.#occupants.get(report.seat)?.receive(messages.slice(0, -1) as FromWorker[], report);
  }
}
