/**
 * The loop of a SQL thread. The thread has a core for each of its seats, all on one instance of SQLite, and serves one
 * of them until that is at rest. Invited seats take turns with it. The thread takes new messages between turns, without
 * returning to the event loop.
 *
 * Invariants
 * 1. A seat is claimed beside another only by invitation, because all claimed volumes are lost with the thread.
 * 2. A volume's output is posted before another volume runs, because that one may never return.
 * 3. Taking posts only sorts them by seat, so it is safe in the middle of a statement.
 * 4. Turns never nest, so what SQLite's instance keeps for a running statement belongs to one volume.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import {
  ACTIVITY,
  type DirectMessage,
  type FromThread,
  type SeatReport,
  type ThreadSetup,
  type ToThread,
} from '../thread-messages.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { failThread } from './thread/fail-thread.ts';
import type { HeapRenewal } from './thread/heap-renewal.ts';
import type { ThreadServices } from './thread/seat-host.ts';
import { SeatedCore } from './seated-core.ts';

/** How often the thread looks for resting volumes whose commits have become durable. */
const TIDY_INTERVAL_MS = 20;
/** How often a long turn looks for claimed volumes that are waiting for it. */
const STALL_LOOK_MS = 100;
const ACTIVITY_NUMBERS = 0x4000_0000;
const NEVER = Number.POSITIVE_INFINITY;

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
  /** The claimed seats, each with the time at which it needs a turn even without a message. */
  readonly #claimed = new Map<SeatedCore, number>();
  /** The claimed and the invited seats that need a turn, in order. */
  readonly #ready = new Set<SeatedCore>();
  #running: SeatedCore | null = null;
  #previous: SeatedCore | null = null;
  #claims = 0;
  #turns = 0;
  /** No claimed seat's deadline is earlier than this. */
  #dueMs = NEVER;
  /** The time since which another claimed volume has been waiting for the current turn to end. */
  #stalledSinceMs = NEVER;
  #stallLookMs = 0;
  #isSlow = false;
  /** True once a volume has failed or its seat was condemned. The thread then does nothing more. */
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
    // The volume's next request must not find the thread claimed, and take that for a neighbour.
    if (this.#running !== null && (messages.at(-1) as SeatReport).rest !== null) this.#unclaim(this.#running);
    postMessages(this.#port, messages);
  }

  setSlow(isSlow: boolean): void {
    if (isSlow !== this.#isSlow) Atomics.store(this.#setup.activity, ACTIVITY.isSlow, Number(isSlow));
    this.#isSlow = isSlow;
  }

  setDraining(isDraining: boolean): void {
    Atomics.store(this.#setup.activity, ACTIVITY.isDraining, Number(isDraining));
  }

  stallsOthers(nowMs: number): boolean {
    if (this.#claimed.size < 2) return false;
    if (this.#stalledSinceMs === NEVER && nowMs >= this.#stallLookMs) {
      this.#stallLookMs = nowMs + STALL_LOOK_MS;
      this.takePosts();
      for (const seat of this.#claimed.keys())
        if (seat !== this.#running && seat.hasWaitingClient) this.#stalledSinceMs = nowMs;
    }
    return nowMs - this.#stalledSinceMs >= this.#setup.maxStallMs;
  }

  /** Moves all cores to another instance of SQLite, or none. Only the claimed ones can refuse. */
  replaceLibrary(lib: SqliteLibrary): boolean {
    if (this.#isBroken) return false;
    for (const { core } of this.#claimed.keys()) if (core?.closeHandles() === false) return false;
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
        if (addressed !== undefined)
          (this.#claimed.has(addressed) ? this.#ready : this.#waiting).add(addressed);
      } else if (message.kind === 'invite') {
        const seat = this.#seats.get(message.seat);
        if (seat !== undefined && this.#waiting.has(seat)) this.#ready.add(seat);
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
      (this.#claimed.has(seat) ? this.#ready : this.#untidy).add(seat);
    }
  }

  #pump(): void {
    do {
      while (this.#left.length > 0 && !this.#isBroken) this.#discard(this.#left.pop() as SeatedCore);
      if (this.#dueMs !== NEVER && performance.now() >= this.#dueMs) this.#wakeLate();
      const seat = this.#next();
      if (seat !== null) this.#serve(seat);
      if (this.#isBroken) return;
      this.takePosts();
    } while (this.#left.length > 0 || this.#queue.size > 0);
    this.setSlow(this.#claimed.size > 0);
    this.#heap.consider(this);
    this.#tidyLater();
  }

  get #queue(): Set<SeatedCore> {
    return this.#claimed.size === 0 ? this.#waiting : this.#ready;
  }

  #next(): SeatedCore | null {
    if (this.#isBroken) return null;
    for (const seat of this.#queue) if (this.#claimed.has(seat) || this.#claim(seat)) return seat;
    return null;
  }

  #claim(seat: SeatedCore): boolean {
    this.#forget(seat);
    if (seat !== this.#previous) this.#makeWay();
    if (this.#isBroken || !seat.claim()) return false;
    this.#claims = (this.#claims % ACTIVITY_NUMBERS) + 1;
    this.#claimed.set(seat, NEVER);
    this.#previous = seat;
    Atomics.store(this.#setup.activity, ACTIVITY.claim, this.#claims);
    Atomics.store(this.#setup.activity, ACTIVITY.claims, this.#claimed.size);
    return true;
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
    const { activity, role } = this.#setup;
    this.#turns = (this.#turns % ACTIVITY_NUMBERS) + 1;
    this.#running = seat;
    this.#stalledSinceMs = NEVER;
    Atomics.store(activity, ACTIVITY.seat, seat.id);
    Atomics.store(activity, ACTIVITY.turn, this.#turns);
    const outcome = seat.turn(this.#heap.library, role, takesMessages);
    this.#running = null;
    this.#ready.delete(seat);
    if (outcome === 'broken') {
      this.#break();
      return;
    }
    Atomics.store(activity, ACTIVITY.turn, 0);
    if (outcome === 'busy') this.#keep(seat);
    else if (outcome === 'ended') this.#unclaim(seat);
    if (outcome !== 'rested') return;
    this.#warm.add(seat);
    if (seat.core?.isTidy === false || seat.host.pageResponses.length > 0) this.#untidy.add(seat);
    if (seat.inbox.length > 0) this.#waiting.add(seat);
  }

  #keep(seat: SeatedCore): void {
    // A deadline can stay in the past while a statement waits for a page.
    const deadlineMs = Math.max(seat.core?.nextDeadlineMs ?? NEVER, performance.now() + 1);
    this.#claimed.set(seat, deadlineMs);
    this.#wakeAt(deadlineMs);
    if (seat.inbox.length > 0 || seat.host.pageResponses.length > 0 || seat.core?.hasReady === true)
      this.#ready.add(seat);
  }

  #unclaim(seat: SeatedCore): void {
    this.#claimed.delete(seat);
    Atomics.store(this.#setup.activity, ACTIVITY.claims, this.#claimed.size);
    if (this.#claimed.size > 0) return;
    Atomics.store(this.#setup.activity, ACTIVITY.claim, 0);
    this.setSlow(false);
  }

  #wakeAt(deadlineMs: number): void {
    if (deadlineMs >= this.#dueMs) return;
    this.#dueMs = deadlineMs;
    clearTimeout(this.#deadlineTimer);
    this.#deadlineTimer = setTimeout(
      () => {
        this.#wakeLate();
        this.#pump();
      },
      Math.max(1, deadlineMs - performance.now()),
    );
  }

  #wakeLate(): void {
    const nowMs = performance.now();
    this.#dueMs = NEVER;
    for (const [seat, deadlineMs] of this.#claimed) {
      if (deadlineMs <= nowMs) this.#ready.add(seat);
      else this.#wakeAt(deadlineMs);
    }
  }

  /** The failed volume has been told the cause, which the others must not learn. */
  #break(): void {
    this.#isBroken = true;
    failThread(new Error('another volume has stopped the shared SQL thread'));
  }

  #tidy(): void {
    for (const seat of this.#untidy) {
      const outcome = this.#isBroken ? 'early' : seat.tidy();
      if (outcome === 'done') this.#untidy.delete(seat);
      else if (outcome === 'broken') this.#break();
    }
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
    if (this.#claimed.has(seat)) this.#serve(seat);
    if (seat === this.#previous) this.#previous = null;
    this.#forget(seat);
    if (!this.#isBroken) seat.close();
  }

  #forget(seat: SeatedCore): void {
    for (const seats of [this.#waiting, this.#ready, this.#untidy, this.#warm]) seats.delete(seat);
  }
}
