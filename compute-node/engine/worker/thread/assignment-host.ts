/**
 * Connects a core to its thread's port and its volume's shared state. While a statement is blocked on a page, the
 * thread sleeps. It is woken through shared memory, and takes the response from the port.
 */
// The global of this name is a getter, and a statement reads the clock many times.
import { performance } from 'node:perf_hooks';
import { freeNow } from '../../../../src/adapters/garbage.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { KIB } from '../../../../src/base/limits.ts';
import type { FromThread, Rest } from '../../thread-messages.ts';
import type { SharedState } from '../../shared-state.ts';
import type { FromWorker, PageResponse } from '../../worker-messages.ts';
import type { Host } from '../vfs/host.ts';

/** The buffer is flushed immediately once it holds this many messages. */
const MAX_COLLECTED = 64;
/** The main thread keeps each message until it is reported as taken, so this many are reported even without output. */
const MAX_UNREPORTED = 64;
/** A statement checks for an interrupt every few tens of microseconds, so this is about 10 ms of work. */
const SLOW_CHECKS = 300;
const FEW_CHECKS = 20;
/** Fetching this much counts as a check, because a scan that is offloaded late may have to fetch it again. */
const FETCHED_BYTES_PER_CHECK = 32 * KIB;

export interface ThreadServices {
  post(messages: readonly FromThread[]): void;
  /** Sorts the posts that have arrived into their assignments. */
  takePosts(): void;
  setSlow(isSlow: boolean): void;
  stallsOthers(nowMs: number): boolean;
}

export class AssignmentHost implements Host {
  readonly pageResponses: PageResponse[] = [];
  /** The number of messages that the core has been given. */
  taken = 0;
  /** The checks for an interrupt since the assignment was claimed. */
  checks = 0;
  readonly #assignment: number;
  readonly #thread: ThreadServices;
  readonly #deliver: () => void;
  readonly #shared: SharedState;
  #collected: FromThread[] = [];
  #reportedTaken = 0;
  /** The start of the time that has not been counted yet. */
  #sinceMs = performance.now();
  /** True if that time includes a commit or a transaction. */
  isWriting = false;

  /** `deliver` gives the core its waiting messages. */
  constructor(assignment: number, shared: SharedState, thread: ThreadServices, deliver: () => void) {
    this.#assignment = assignment;
    this.#shared = shared;
    this.#thread = thread;
    this.#deliver = deliver;
  }

  takeMessages(): void {
    this.#thread.takePosts();
    this.#deliver();
  }

  nowMs(): number {
    return performance.now();
  }

  vdl(): number {
    return this.#shared.vdl;
  }

  isWritable(): boolean {
    return this.#shared.flag('writable') === 1;
  }

  mtrBytesTaken(): number {
    return this.#shared.get('mtrBytesTaken');
  }

  wantUpdates(): void {
    this.#shared.setFlag('wantsNews', 1);
  }

  isInterrupted(slot: number, run: number): boolean {
    this.checks += 1;
    if (this.checks >= SLOW_CHECKS) this.#thread.setSlow(true);
    const isInterrupted = this.#shared.isInterrupted(slot, run) || this.#shared.flag('closed') === 1;
    this.#shared.setFlag('uninterruptedRun', isInterrupted ? 0 : run);
    return isInterrupted;
  }

  stallsOthers(nowMs: number): boolean {
    return this.#thread.stallsOthers(nowMs);
  }

  hasBarelyWorked(): boolean {
    return this.checks < FEW_CHECKS;
  }

  showProgress(run: number, changedPages: number): void {
    this.#shared.set('changedPages', changedPages);
    this.#shared.set('writingRun', run);
  }

  post(message: FromWorker): void {
    this.#collected.push(message);
    this.isWriting ||= message.kind === 'mtr';
    if (this.#collected.length >= MAX_COLLECTED) this.flush();
  }

  flush(): void {
    if (this.#collected.length > 0 || this.taken - this.#reportedTaken >= MAX_UNREPORTED) this.report(null);
    this.countWork();
  }

  /** Posts the buffered messages. It does not touch the shared state. */
  report(rest: Rest | null): void {
    const messages = this.#collected;
    this.#collected = [];
    this.#reportedTaken = this.taken;
    messages.push({ kind: 'from', assignment: this.#assignment, taken: this.taken, rest });
    this.#thread.post(messages);
  }

  /** Returns the time since the previous call. Call it when the thread wakes up, so that its sleep is not work. */
  lap(): number {
    const sinceMs = this.#sinceMs;
    this.#sinceMs = performance.now();
    return this.#sinceMs - sinceMs;
  }

  countWork(): void {
    const workMs = this.lap();
    this.#shared.addTime('work', workMs);
    if (this.isWriting) this.#shared.addTime('write', workMs);
    this.isWriting = false;
  }

  /** A thread that scans would otherwise hold tens of MiB of used responses. */
  release({ buffer }: Uint8Array<ArrayBuffer>): void {
    this.checks += Math.floor(buffer.byteLength / FETCHED_BYTES_PER_CHECK);
    freeNow(buffer);
  }

  nextPageResponse(timeoutMs: number): PageResponse | null {
    // Read the count before polling the port, so that a response in between ends the wait immediately.
    const seen = this.#shared.flag('pageResponses');
    const arrived = this.#arrivedResponse();
    if (arrived !== null || timeoutMs === 0) return arrived;
    this.#thread.setSlow(true);
    this.countWork();
    this.#shared.waitForPageResponse(seen, timeoutMs);
    this.#shared.addTime('pageWait', this.lap());
    if (this.#shared.flag('closed') === 1)
      throw new TidemarkError('UNAVAILABLE', 'the SQL engine was closed');
    return this.#arrivedResponse();
  }

  #arrivedResponse(): PageResponse | null {
    if (this.pageResponses.length === 0) this.#thread.takePosts();
    return this.pageResponses.shift() ?? null;
  }
}
