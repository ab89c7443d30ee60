/**
 * The loop of a SQL thread. The thread has a core for each of its assignments, all on one instance of SQLite, and serves one
 * of them until that is at rest. Invited assignments take turns with it. The thread takes new messages between turns, without
 * returning to the event loop.
 *
 * Invariants
 * 1. An assignment is claimed beside another only by invitation, because all claimed volumes are lost with the thread.
 * 2. A volume's output is posted before another volume runs, because that one may never return.
 * 3. Taking posts only sorts them by assignment, so it is safe in the middle of a statement.
 * 4. Turns never nest, so what SQLite's instance keeps for a running statement belongs to one volume.
 */
import { type MessagePort, receiveMessageOnPort } from 'node:worker_threads';
import { type Posted, postMessages, receivedMessages } from '../message-packing.ts';
import {
  ACTIVITY,
  type DirectMessage,
  type FromThread,
  type AssignmentReport,
  type ThreadSetup,
  type ToThread,
} from '../thread-messages.ts';
import type { SqliteLibrary } from './sqlite/sqlite-library.ts';
import { failThread } from './thread/fail-thread.ts';
import type { HeapRenewal } from './thread/heap-renewal.ts';
import type { ThreadServices } from './thread/assignment-host.ts';
import { AssignedCore } from './assigned-core.ts';
import type { ThreadFeature } from './thread-feature.ts';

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
  readonly #features: readonly ThreadFeature[];
  readonly #assignments = new Map<number, AssignedCore>();
  /** The unclaimed assignments that have messages, in the order of their arrival. */
  readonly #waiting = new Set<AssignedCore>();
  readonly #untidy = new Set<AssignedCore>();
  /** The unclaimed assignments that may have SQLite connections, least recently used first. */
  readonly #warm = new Set<AssignedCore>();
  readonly #left: AssignedCore[] = [];
  /** The claimed assignments, each with the time at which it needs a turn even without a message. */
  readonly #claimed = new Map<AssignedCore, number>();
  /** The claimed and the invited assignments that need a turn, in order. */
  readonly #ready = new Set<AssignedCore>();
  #running: AssignedCore | null = null;
  #previous: AssignedCore | null = null;
  #claims = 0;
  #turns = 0;
  /** No claimed assignment's deadline is earlier than this. */
  #dueMs = NEVER;
  /** The time since which another claimed volume has been waiting for the current turn to end. */
  #stalledSinceMs = NEVER;
  #stallLookMs = 0;
  #isSlow = false;
  /** True once a volume has failed or its assignment was condemned. The thread then does nothing more. */
  #isBroken = false;
  #deadlineTimer: NodeJS.Timeout | undefined;
  #tidyTimer: NodeJS.Timeout | null = null;

  constructor(heap: HeapRenewal, port: MessagePort, setup: ThreadSetup, features: readonly ThreadFeature[]) {
    this.#heap = heap;
    this.#port = port;
    this.#setup = setup;
    this.#features = features;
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
    if (this.#running !== null && (messages.at(-1) as AssignmentReport).rest !== null)
      this.#unclaim(this.#running);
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
      for (const assignment of this.#claimed.keys())
        if (assignment !== this.#running && assignment.hasWaitingClient) this.#stalledSinceMs = nowMs;
    }
    return nowMs - this.#stalledSinceMs >= this.#setup.maxStallMs;
  }

  /** Moves all cores to another instance of SQLite, or none. Only the claimed ones can refuse. */
  replaceLibrary(lib: SqliteLibrary): boolean {
    if (this.#isBroken) return false;
    for (const { core } of this.#claimed.keys()) if (core?.closeHandles() === false) return false;
    for (const { core } of this.#assignments.values()) core?.replaceLibrary(lib);
    return true;
  }

  #sort(post: ThreadPost): void {
    if ('kind' in post) {
      this.#takeDirect(post);
      return;
    }
    let addressed: AssignedCore | undefined;
    for (const message of receivedMessages(post)) {
      if (message.kind === 'to') {
        addressed = this.#assignments.get(message.assignment);
        if (addressed !== undefined)
          (this.#claimed.has(addressed) ? this.#ready : this.#waiting).add(addressed);
      } else if (message.kind === 'invite') {
        const assignment = this.#assignments.get(message.assignment);
        if (assignment !== undefined && this.#waiting.has(assignment)) this.#ready.add(assignment);
      } else if (message.kind === 'leave') {
        this.#left.push(this.#assignments.get(message.assignment) as AssignedCore);
        this.#assignments.delete(message.assignment);
      } else {
        addressed?.inbox.push(message);
      }
    }
  }

  #takeDirect(message: DirectMessage): void {
    const assignment = this.#assignments.get(message.assignment);
    if (message.kind === 'setup')
      this.#assignments.set(message.assignment, new AssignedCore(message, this, this.#features));
    else if (message.kind === 'chunks') assignment?.cache.apply(message.update);
    else if (assignment !== undefined) {
      assignment.host.pageResponses.push(message.response);
      (this.#claimed.has(assignment) ? this.#ready : this.#untidy).add(assignment);
    }
  }

  #pump(): void {
    do {
      while (this.#left.length > 0 && !this.#isBroken) this.#discard(this.#left.pop() as AssignedCore);
      if (this.#dueMs !== NEVER && performance.now() >= this.#dueMs) this.#wakeLate();
      const assignment = this.#next();
      if (assignment !== null) this.#serve(assignment);
      if (this.#isBroken) return;
      this.takePosts();
    } while (this.#left.length > 0 || this.#queue.size > 0);
    this.setSlow(this.#claimed.size > 0);
    this.#heap.consider(this);
    this.#tidyLater();
  }

  get #queue(): Set<AssignedCore> {
    return this.#claimed.size === 0 ? this.#waiting : this.#ready;
  }

  #next(): AssignedCore | null {
    if (this.#isBroken) return null;
    for (const assignment of this.#queue)
      if (this.#claimed.has(assignment) || this.#claim(assignment)) return assignment;
    return null;
  }

  #claim(assignment: AssignedCore): boolean {
    this.#forget(assignment);
    if (assignment !== this.#previous) this.#makeWay();
    if (this.#isBroken || !assignment.claim()) return false;
    this.#claims = (this.#claims % ACTIVITY_NUMBERS) + 1;
    this.#claimed.set(assignment, NEVER);
    this.#previous = assignment;
    Atomics.store(this.#setup.activity, ACTIVITY.claim, this.#claims);
    Atomics.store(this.#setup.activity, ACTIVITY.claims, this.#claimed.size);
    return true;
  }

  /** Prepares for a volume that may need much memory, or may never return. */
  #makeWay(): void {
    this.#tidy();
    for (const assignment of this.#warm) {
      if (!this.#heap.isCrowded) return;
      this.#warm.delete(assignment);
      assignment.core?.closeHandles();
    }
  }

  #serve(assignment: AssignedCore): void {
    // A steady stream of short batches must not keep a volume from resting while others wait.
    const takesMessages = this.#waiting.size === 0 || this.#isSlow || assignment.core?.hasReady !== true;
    const { activity, role } = this.#setup;
    this.#turns = (this.#turns % ACTIVITY_NUMBERS) + 1;
    this.#running = assignment;
    this.#stalledSinceMs = NEVER;
    Atomics.store(activity, ACTIVITY.assignment, assignment.id);
    Atomics.store(activity, ACTIVITY.turn, this.#turns);
    const outcome = assignment.turn(this.#heap.library, role, takesMessages);
    this.#running = null;
    this.#ready.delete(assignment);
    if (outcome === 'broken') {
      this.#break();
      return;
    }
    Atomics.store(activity, ACTIVITY.turn, 0);
    if (outcome === 'busy') this.#keep(assignment);
    else if (outcome === 'ended') this.#unclaim(assignment);
    if (outcome !== 'rested') return;
    this.#warm.add(assignment);
    if (assignment.core?.isTidy === false || assignment.host.pageResponses.length > 0)
      this.#untidy.add(assignment);
    if (assignment.inbox.length > 0) this.#waiting.add(assignment);
  }

  #keep(assignment: AssignedCore): void {
    // A deadline can stay in the past while a statement waits for a page.
    const deadlineMs = Math.max(assignment.core?.nextDeadlineMs ?? NEVER, performance.now() + 1);
    this.#claimed.set(assignment, deadlineMs);
    this.#wakeAt(deadlineMs);
    if (
      assignment.inbox.length > 0 ||
      assignment.host.pageResponses.length > 0 ||
      assignment.core?.hasReady === true
    )
      this.#ready.add(assignment);
  }

  #unclaim(assignment: AssignedCore): void {
    this.#claimed.delete(assignment);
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
    for (const [assignment, deadlineMs] of this.#claimed) {
      if (deadlineMs <= nowMs) this.#ready.add(assignment);
      else this.#wakeAt(deadlineMs);
    }
  }

  /** The failed volume has been told the cause, which the others must not learn. */
  #break(): void {
    this.#isBroken = true;
    failThread(new Error('another volume has stopped the shared SQL thread'));
  }

  #tidy(): void {
    for (const assignment of this.#untidy) {
      const outcome = this.#isBroken ? 'early' : assignment.tidy();
      if (outcome === 'done') this.#untidy.delete(assignment);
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

  #discard(assignment: AssignedCore): void {
    if (this.#claimed.has(assignment)) this.#serve(assignment);
    if (assignment === this.#previous) this.#previous = null;
    this.#forget(assignment);
    if (!this.#isBroken) assignment.close();
  }

  #forget(assignment: AssignedCore): void {
    for (const assignments of [this.#waiting, this.#ready, this.#untidy, this.#warm])
      assignments.delete(assignment);
  }
}
