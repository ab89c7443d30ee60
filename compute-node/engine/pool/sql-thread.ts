/**
 * The main thread's side of one SQL thread. It posts the messages of all its assignments once per event loop iteration, and
 * hands each incoming post to its assignment.
 */
import type { EventLoopUtilization } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Transferable, Worker } from 'node:worker_threads';
import { isGuest } from '../../../src/adapters/guest.ts';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import type { FromWorker, ThreadRole, ToWorker } from '../worker-messages.ts';
import type { StartedThread } from './engine-workers.ts';
import type { PoolLimits } from './limits.ts';
import type { Assignment } from './assignment.ts';
import {
  ACTIVITY,
  type DirectMessage,
  type FromThread,
  type AssignmentReport,
  type ThreadSetup,
  type ToThread,
} from '../thread-messages.ts';
import { lowerThreadPriority } from '../worker/thread/thread-priority.ts';

/** How often a thread that is to end tries again to evict its volumes. */
const EVICT_RETRY_MS = 2;
/** A thread is terminated when it has been stuck in an ended volume for this long. It gets longer if others would fail. */
const RELEASE_TIMEOUT_MS = { alone: 500, shared: 10_000 };
const RELEASE_LOOK_MS = 10;
/** A thread is settled once it has been kept for this long without a new claim. */
const SETTLED_MS = 30_000;

export interface WriterThreads {
  readonly writers: readonly SqlThread[];
  readonly limits: PoolLimits;
  /** True if a thread is starting, or another may be started. */
  readonly canGrow: boolean;
  /** False while every open volume could have its own thread, or must. */
  readonly mayShare: boolean;
  /** Makes sure that threads are starting for this many volumes, as far as the limits allow. */
  grow(volumes: number): void;
}

export interface Occupant {
  /** True if the volume is at rest, has no work, and could have another assignment at once. */
  isIdle(): boolean;
  /** Gives up the assignment, or returns false if the thread is using it. */
  evict(): boolean;
  receive(messages: readonly FromWorker[], report: AssignmentReport): void;
  /** The thread has stopped while it was using the assignment. */
  onLost(cause: unknown): void;
}

export class SqlThread {
  /** Resolves with the cause. */
  readonly exited: Promise<unknown>;
  /** The assignments that have been sent work that is expected to keep the thread, and have not rested since. */
  readonly reservations = new Set<number>();
  /** Those of them that should have the thread to themselves. */
  readonly exclusiveAssignments = new Set<number>();
  /** The assignments that have been invited to take turns with others, and have not rested since. */
  readonly guests = new Set<number>();
  /** True while the thread is set aside for volumes that cannot rest (shared-turns.ts). */
  isShared = false;
  /** The share of the latest interval in which the thread was not waiting for messages. */
  load = 0;
  /** The last time at which the other threads would not have been enough. */
  neededAtMs = performance.now();
  readonly #worker: Worker;
  #isForOneVolume: boolean;
  readonly #activity = new Int32Array(new SharedArrayBuffer(4 * Object.keys(ACTIVITY).length));
  readonly #occupants = new Map<number, Occupant>();
  readonly #claimAge = new Age();
  readonly #turnAge = new Age();
  /** The age of the claim in real time. The other two are on the dispatcher's clock. */
  readonly #realClaimAge = new Age();
  #state: 'starting' | 'ready' | 'ending' = 'starting';
  #outbox: ToThread[] = [];
  #addressedAssignment = 0;
  #lastAssignment = 0;
  #unreleasedAssignments = 0;
  #keptMs = 0;
  #utilization: EventLoopUtilization | undefined;

  constructor(
    { worker, loaded }: StartedThread,
    role: ThreadRole,
    { threadPerVolume, maxStallMs }: PoolLimits,
  ) {
    this.#worker = worker;
    this.#isForOneVolume = threadPerVolume;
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
    worker.postMessage({ kind: 'thread', role, activity: this.#activity, maxStallMs } satisfies ThreadSetup);
  }

  get state(): 'starting' | 'ready' | 'ending' {
    return this.#state;
  }

  /** Makes a reader thread give way to the others. It then serves no other volume. */
  demote(): void {
    this.#isForOneVolume = true;
    lowerThreadPriority(Atomics.load(this.#activity, ACTIVITY.systemId), 'demoted');
  }

  get assignments(): number {
    return this.#occupants.size;
  }

  get hasHadAssignment(): boolean {
    return this.#lastAssignment > 0;
  }

  get takesAssignments(): boolean {
    return this.#state === 'ready' && !(this.#isForOneVolume && this.hasHadAssignment);
  }

  get isClaimed(): boolean {
    return Atomics.load(this.#activity, ACTIVITY.claim) !== 0;
  }

  get isSlow(): boolean {
    return Atomics.load(this.#activity, ACTIVITY.isSlow) === 1;
  }

  get claims(): number {
    return Atomics.load(this.#activity, ACTIVITY.claims);
  }

  get isDraining(): boolean {
    return Atomics.load(this.#activity, ACTIVITY.isDraining) === 1;
  }

  /** True if the last two measurements have found the same claim. */
  get isKept(): boolean {
    return this.#keptMs > 0;
  }

  get isSettled(): boolean {
    return this.#keptMs >= SETTLED_MS;
  }

  /** True if a volume with a reservation keeps the thread. */
  get isKeptAsExpected(): boolean {
    return this.isSlow && this.reservations.has(Atomics.load(this.#activity, ACTIVITY.assignment));
  }

  get isIdle(): boolean {
    if (this.#unreleasedAssignments > 0) return false;
    return this.#occupants.values().every((occupant) => occupant.isIdle());
  }

  /** Returns the time since this method first saw the current claim, or 0 if there is none. */
  heldMs(nowMs: number): number {
    return this.#claimAge.of(Atomics.load(this.#activity, ACTIVITY.claim), nowMs);
  }

  /** Returns the same for the current turn. */
  turnMs(nowMs: number): number {
    return this.#turnAge.of(Atomics.load(this.#activity, ACTIVITY.turn), nowMs);
  }

  measure(nowMs: number): void {
    this.#keptMs = this.#realClaimAge.of(Atomics.load(this.#activity, ACTIVITY.claim), nowMs);
    const before = this.#utilization;
    const now = this.#worker.performance.eventLoopUtilization();
    this.#utilization = now;
    if (before === undefined) return;
    const activeMs = now.active - before.active;
    this.load = activeMs / Math.max(1, activeMs + now.idle - before.idle);
  }

  /** Returns the new assignment's number, which this thread never uses again. */
  admit(occupant: Occupant): number {
    this.#lastAssignment += 1;
    this.#occupants.set(this.#lastAssignment, occupant);
    return this.#lastAssignment;
  }

  remove(assignment: number): void {
    this.#occupants.delete(assignment);
    this.reservations.delete(assignment);
    this.exclusiveAssignments.delete(assignment);
    this.guests.delete(assignment);
    this.#queue({ kind: 'leave', assignment });
    if (this.#isForOneVolume) this.end();
  }

  send(assignment: number, message: ToWorker): void {
    if (assignment !== this.#addressedAssignment) this.#queue({ kind: 'to', assignment });
    this.#addressedAssignment = assignment;
    this.#queue(message);
  }

  /** Lets the thread claim the assignment beside others, for the messages that have been sent. */
  invite(assignment: number): void {
    this.isShared = true;
    this.neededAtMs = performance.now();
    this.guests.add(assignment);
    this.#queue({ kind: 'invite', assignment });
  }

  /** Resolves when the thread has given back an assignment that ended while in use, or has exited. */
  async whenReleased(
    id: number,
    assignment: Assignment<ToWorker>,
    use: 'claimed' | 'tidying',
  ): Promise<void> {
    this.#unreleasedAssignments += 1;
    const watch = async (): Promise<void> => {
      for (let stuckMs = 0; !assignment.isReleased && this.#state !== 'ending';) {
        await sleep(RELEASE_LOOK_MS, undefined, { ref: false });
        const cell = (index: number): number => Atomics.load(this.#activity, index);
        // Another volume's long statement is no reason to terminate the thread.
        if (use === 'tidying' || (cell(ACTIVITY.turn) !== 0 && cell(ACTIVITY.assignment) === id))
          stuckMs += RELEASE_LOOK_MS;
        const isAlone = use === 'claimed' && this.claims <= 1;
        if (stuckMs >= RELEASE_TIMEOUT_MS[isAlone ? 'alone' : 'shared'] && assignment.condemn())
          this.terminate();
      }
      if (!assignment.isReleased) await this.exited;
    };
    await Promise.race([watch(), this.exited]);
    this.#unreleasedAssignments -= 1;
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

  /** The volumes that the thread has claimed fail. */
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
    this.#addressedAssignment = 0;
    postMessages(this.#worker, messages);
  }

  #receive(messages: readonly FromThread[]): void {
    const report = messages.at(-1) as AssignmentReport;
    if (this.#isForOneVolume) this.neededAtMs = performance.now();
    if (report.rest !== null) this.guests.delete(report.assignment);
    this.#occupants.get(report.assignment)?.receive(messages.slice(0, -1) as FromWorker[], report);
  }
}

/** Measures for how long a number other than 0 has stayed the same. */
class Age {
  #seen = 0;
  #seenAtMs = 0;

  of(value: number, nowMs: number): number {
    if (value === 0 || value !== this.#seen) this.#seenAtMs = nowMs;
    this.#seen = value;
    return nowMs - this.#seenAtMs;
  }
}

export function least(
  threads: readonly SqlThread[],
  measure: (thread: SqlThread) => number,
): SqlThread | undefined {
  let best: SqlThread | undefined;
  for (const thread of threads) if (best === undefined || measure(thread) < measure(best)) best = thread;
  return best;
}
