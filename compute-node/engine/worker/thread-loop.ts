/**
 * The loop of a SQL thread. The thread has a core for each of its seats, all on one instance of SQLite, and serves one
 * of them until that is at rest. It takes new messages between time slices, without returning to the event loop.
 *
 * Invariants
 * 1. At most one seat is claimed, so only that volume is lost with the thread.
 * 2. A volume's output is posted before another volume runs, because that one may never return.
 * 3. Taking posts only sorts them by seat, so it is safe in the middle of a statement.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import {
  ACTIVITY,
  type DirectMessage,
  type FromThread,
  type ThreadSetup,
  type ToThread,
} from '../thread-messages.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import type { HeapRenewal } from './thread/heap-renewal.ts';
import type { ThreadServices } from './thread/seat-host.ts';
import { SeatedCore } from './seated-core.ts';

/** How often the thread looks for resting volumes whose commits have become durable. */
const TIDY_INTERVAL_MS = 20;
const CLAIM_NUMBERS = 0x4000_0000;

export type ThreadPost = DirectMessage | Posted<ToThread>;

export class ThreadLoop implements ThreadServices {
  readonly #heap: HeapRenewal;
  readonly #port: MessagePort;
  readonly #setup: ThreadSetup;
  readonly #seats = new Map<number, SeatedCore>();
  /** The unclaimed seats that have messages, in the order of their arrival. */
  readonly #waiting = new Set<SeatedCore>();
  readonly #untidy = new Set<SeatedCore>();
  /** The unclaimed seats that may have SQLite connections, least recently used first. */
  readonly #warm = new Set<SeatedCore>();
  readonly #left: SeatedCore[] = [];
  #claimed: SeatedCore | null = null;
  #previous: SeatedCore | null = null;
  #claims = 0;
  #isSlow = false;
  /** True once the claimed volume has failed or ended. The main thread then terminates this one. */
  #isBroken = false;
  #deadlineTimer: NodeJS.Timeout | undefined;
  #tidyTimer: NodeJS.Timeout | null = null;

  constructor(heap: HeapRenewal, port: MessagePort, setup: ThreadSetup) {
    this.#heap = heap;
    this.#port = port;
    this.#setup = setup;
  }

  onPost(post: ThreadPost): void {
    this.#sort(post);
    this.#pump();
  }

  takePosts(): void {
    for (;;) {
      const next = receiveMessageOnPort(this.#port);
      if (next === undefined) return;
      this.#sort(next.message as ThreadPost);
    }
  }

  post(messages: readonly FromThread[]): void {
    postMessages(this.#port, messages);
  }

  setSlow(isSlow: boolean): void {
    if (isSlow !== this.#isSlow) Atomics.store(this.#setup.activity, ACTIVITY.isSlow, Number(isSlow));
    this.#isSlow = isSlow;
  }

  /** Moves all cores to another instance of SQLite, or none. Only the claimed one can refuse. */
  replaceLibrary(lib: SqliteLibrary): boolean {
    if (this.#isBroken || this.#claimed?.core?.closeHandles() === false) return false;
    for (const { core } of this.#seats.values()) core?.replaceLibrary(lib);
    return true;
  }

  #sort(post: ThreadPost): void {
    if ('kind' in post) {
      this.#takeDirect(post);
      return;
    }
    let addressed: SeatedCore | undefined;
    for (const message of receivedMessages(post)) {
      if (message.kind === 'to') {
        addressed = this.#seats.get(message.seat);
        if (addressed !== undefined && addressed !== this.#claimed) this.#waiting.add(addressed);
      } else if (message.kind === 'leave') {
        this.#left.push(this.#seats.get(message.seat) as SeatedCore);
        this.#seats.delete(message.seat);
      } else {
        addressed?.inbox.push(message);
      }
    }
  }

  #takeDirect(message: DirectMessage): void {
    const seat = this.#seats.get(message.seat);
    if (message.kind === 'setup') this.#seats.set(message.seat, new SeatedCore(message, this));
    else if (message.kind === 'chunks') seat?.cache.apply(message.update);
    else if (seat !== undefined) {
      seat.host.pageResponses.push(message.response);
      if (seat !== this.#claimed) this.#untidy.add(seat);
    }
  }

  #pump(): void {
    clearTimeout(this.#deadlineTimer);
    do {
      while (this.#left.length > 0) this.#discard(this.#left.pop() as SeatedCore);
      if (this.#isBroken) return;
      const seat = this.#claimed ?? this.#claimNext();
      if (seat !== null) this.#serve(seat);
      if (this.#isBroken) return;
      this.takePosts();
    } while (this.#hasWork);
    this.setSlow(this.#claimed !== null);
    this.#heap.consider(this);
    this.#tidyLater();
    const deadlineMs = this.#claimed?.core?.nextDeadlineMs ?? null;
    if (deadlineMs !== null)
      this.#deadlineTimer = setTimeout(() => this.#pump(), Math.max(1, deadlineMs - performance.now()));
  }

  get #hasWork(): boolean {
    const seat = this.#claimed;
    if (this.#left.length > 0) return true;
    if (seat === null) return this.#waiting.size > 0;
    return seat.inbox.length > 0 || seat.host.pageResponses.length > 0 || seat.core?.hasReady === true;
  }

  #claimNext(): SeatedCore | null {
    for (const seat of this.#waiting) {
      this.#waiting.delete(seat);
      this.#untidy.delete(seat);
      this.#warm.delete(seat);
      if (seat !== this.#previous) this.#makeWay();
      if (!seat.claim()) continue;
      this.#claims = (this.#claims % CLAIM_NUMBERS) + 1;
      Atomics.store(this.#setup.activity, ACTIVITY.claim, this.#claims);
      this.#claimed = seat;
      this.#previous = seat;
      return seat;
    }
    return null;
  }

  /** Prepares for a volume that may need much memory, or may never return. */
  #makeWay(): void {
    this.#tidy();
    for (const seat of this.#warm) {
      if (!this.#heap.isCrowded) return;
      this.#warm.delete(seat);
      seat.core?.closeHandles();
    }
  }

  #serve(seat: SeatedCore): void {
    // A steady stream of short batches must not keep a volume from resting while others wait.
    const takesMessages = this.#waiting.size === 0 || this.#isSlow || seat.core?.hasReady !== true;
    const outcome = seat.turn(this.#heap.library, this.#setup.role, takesMessages);
    this.#isBroken = outcome === 'broken';
    if (outcome !== 'rested') return;
    this.#claimed = null;
    Atomics.store(this.#setup.activity, ACTIVITY.claim, 0);
    this.setSlow(false);
    this.#warm.add(seat);
    if (seat.core?.isTidy === false || seat.host.pageResponses.length > 0) this.#untidy.add(seat);
    if (seat.inbox.length > 0) this.#waiting.add(seat);
  }

  #tidy(): void {
    for (const seat of this.#untidy) if (seat.tidy()) this.#untidy.delete(seat);
  }

  #tidyLater(): void {
    if (this.#untidy.size === 0) return;
    this.#tidyTimer ??= setTimeout(() => {
      this.#tidyTimer = null;
      if (this.#isBroken) return;
      this.#tidy();
      this.#pump();
    }, TIDY_INTERVAL_MS);
  }

  #discard(seat: SeatedCore): void {
    this.#isBroken ||= seat === this.#claimed;
    if (seat === this.#previous) this.#previous = null;
    for (const seats of [this.#waiting, this.#untidy, this.#warm]) seats.delete(seat);
    if (!this.#isBroken) seat.close();
  }
}
