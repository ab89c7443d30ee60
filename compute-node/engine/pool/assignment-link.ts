/** Connects a volume to its assignment in one thread: it exchanges messages, serves page requests and shares the page cache. */
import type { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import type { CacheUpdate, VolumeCache } from '../cache/volume-cache.ts';
import { brokenError } from '../outcome.ts';
import { fetchPages } from '../page-service.ts';
import type { SharedState } from '../shared-state.ts';
import type { FromWorker, ToWorker } from '../worker-messages.ts';
import { Assignment } from './assignment.ts';
import type { Occupant, SqlThread } from './sql-thread.ts';
import type { Rest, Restoration, AssignmentReport, VolumeSetup } from '../thread-messages.ts';

const NOTHING_TO_RESTORE: Restoration = { messages: [], clients: [], memory: null };

/** What any assignment needs from its volume's engine. */
export interface AssignedVolume {
  readonly log: VolumeLog;
  readonly shared: SharedState;
  cache(): VolumeCache;
  setup(): VolumeSetup;
  /** Receives the messages that the thread posted together. */
  onMessages(messages: readonly FromWorker[]): void;
  /** Called when the thread has failed. Its messages can no longer be trusted. */
  onBroken(reason: TidemarkError): void;
}

export interface AssignmentHolder {
  isIdle(): boolean;
  /** The assignment is gone, and its thread never takes these messages. */
  onEvicted(untaken: readonly ToWorker[]): void;
  onTaken?(messages: readonly ToWorker[]): void;
  onRest?(rest: Rest): void;
}

export class AssignmentLink implements Occupant {
  readonly thread: SqlThread;
  readonly shared: SharedState;
  readonly assignment = new Assignment<ToWorker>();
  readonly #id: number;
  readonly #volume: AssignedVolume;
  readonly #holder: AssignmentHolder;
  readonly #cache: VolumeCache;
  readonly #postUpdate = (update: CacheUpdate): void =>
    this.thread.postNow({ kind: 'chunks', assignment: this.#id, update });
  #isOver = false;

  constructor(
    thread: SqlThread,
    volume: AssignedVolume,
    holder: AssignmentHolder,
    restoration = NOTHING_TO_RESTORE,
  ) {
    this.thread = thread;
    this.shared = volume.shared;
    this.#volume = volume;
    this.#holder = holder;
    this.#id = thread.admit(this);
    this.#cache = volume.cache();
    thread.postNow({
      kind: 'setup',
      assignment: this.#id,
      cell: this.assignment.cell,
      shared: this.shared.buffers,
      cache: this.#cache.attach(this.#postUpdate),
      volume: volume.setup(),
      restoration,
    });
  }

  send(message: ToWorker): void {
    if (this.#isOver) return;
    // A batch must see every commit that was acknowledged before it was called.
    this.shared.vdl = this.#volume.log.vdl;
    this.assignment.add(message);
    this.thread.send(this.#id, message);
  }

  /** Tells other volumes whether this one is expected to keep the thread. */
  setReserved(isReserved: boolean, isExclusive: boolean): void {
    if (isExclusive) this.thread.exclusiveAssignments.add(this.#id);
    else if (!isReserved) this.thread.exclusiveAssignments.delete(this.#id);
    if (isReserved) this.thread.reservations.add(this.#id);
    else this.thread.reservations.delete(this.#id);
  }

  get isInvited(): boolean {
    return this.thread.guests.has(this.#id);
  }

  invite(): void {
    this.thread.invite(this.#id);
  }

  isIdle(): boolean {
    return this.#holder.isIdle();
  }

  evict(): boolean {
    if (!this.assignment.revoke()) return this.#isOver;
    this.#leave();
    this.#holder.onEvicted(this.assignment.unconfirmed);
    return true;
  }

  /** Gives up the assignment of an engine that has ended. Resolves when the thread no longer touches the page cache. */
  async end(): Promise<void> {
    if (this.#isOver) return;
    const use = this.assignment.end();
    this.shared.setFlag('closed', 1);
    this.shared.announcePageResponse();
    this.#leave();
    if (use !== 'free') await this.thread.whenReleased(this.#id, this.assignment, use);
  }

  receive(messages: readonly FromWorker[], { taken, rest }: AssignmentReport): void {
    const confirmed = this.assignment.confirm(taken);
    this.#holder.onTaken?.(confirmed);
    let failure: TidemarkError | null = null;
    for (const message of messages) {
      if (message.kind === 'fetch') void this.#serve(message);
      else if (message.kind === 'failed') failure = brokenBy(message);
    }
    // Messages posted before the failure are still valid.
    this.#volume.onMessages(messages);
    if (failure !== null) this.#volume.onBroken(failure);
    if (rest === null || this.#isOver) return;
    this.assignment.acknowledge(rest.number);
    this.#holder.onRest?.(rest);
  }

  onLost(cause: unknown): void {
    this.#volume.onBroken(brokenError(cause));
  }

  async #serve({ request, at, pages }: Extract<FromWorker, { readonly kind: 'fetch' }>): Promise<void> {
    const response = await fetchPages(this.#volume.log, request, at, pages);
    if (this.#isOver) return;
    const transfers = response.error === null ? [response.data.buffer] : [];
    this.thread.postNow({ kind: 'pages', assignment: this.#id, response }, transfers);
    this.shared.announcePageResponse();
  }

  #leave(): void {
    this.#isOver = true;
    this.#cache.detach(this.#postUpdate);
    this.thread.remove(this.#id);
  }
}

function brokenBy({ message, stack }: Extract<FromWorker, { readonly kind: 'failed' }>): TidemarkError {
  const cause = new Error(message);
  if (stack !== null) cause.stack = stack;
  return brokenError(cause);
}
