/**
 * Sends the calls of one takeover attempt. Unary calls each have a deadline, and recovery appends use a
 * dedicated stream per node. The core gets exactly one `answered` or `unanswered` event per call, and none
 * after `close`.
 *
 * A stream reply names the volume and PG, but not the request. That is unambiguous because the core has one
 * append in flight per (node, PG), and a stream is closed when an append on it is abandoned.
 */
import { assertNever } from '../../../../src/base/assert.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Timer, Timers } from '../../../../src/env/env.ts';
import type { ClientStream, StorageNodeClient } from '../../../../src/messages/transport.ts';
import type { NodeId, PgIndex } from '../../../../src/log/lsn.ts';
import type { AppendReply, AppendRequest } from '../../../../src/messages/log.ts';
import type { StorageNodeMethods } from '../../../../src/messages/methods.ts';
import type { CallEvent, OutgoingCall, TakeOverMethod } from '../calls.ts';
import type { StorageNodeClients } from '../../../cluster/io/registers.ts';
import { deadlinesOf } from '../../../../src/base/deadlines.ts';

/**
 * A fence or a register step takes one journal write. A node may delay an install for one lease term, or for
 * two if it has just started.
 */
const TIMEOUT_MS: Readonly<Record<TakeOverMethod, number>> = {
  append: 5_000,
  fence: 3_000,
  install: 5_000,
  inventory: 5_000,
  pullRecords: 5_000,
  registerAccept: 2_000,
  registerPrepare: 2_000,
};

export class TakeOverCalls {
  readonly #clients: StorageNodeClients;
  readonly #timers: Timers;
  readonly #onEvent: (event: CallEvent) => void;
  readonly #lanes = new Map<NodeId, AppendLane>();
  readonly #onWithdrawn: (error: TidemarkError) => void;
  /** The nodes that have voted in this attempt, with the functions that stop watching them. */
  readonly #voters = new Map<NodeId, (() => void) | undefined>();
  #isClosed = false;

  /** `onWithdrawn` must end the attempt, because the core cannot take back a vote that it has counted. */
  constructor(
    clients: StorageNodeClients,
    timers: Timers,
    onEvent: (event: CallEvent) => void,
    onWithdrawn: (error: TidemarkError) => void,
  ) {
    this.#onWithdrawn = onWithdrawn;
    this.#clients = clients;
    this.#timers = timers;
    this.#onEvent = onEvent;
  }

  send(call: OutgoingCall): void {
    const client = this.#clients.get(call.node);
    const onBody = (body: StorageNodeMethods[TakeOverMethod]['reply']) => {
      if ('crashVector' in body) this.#watch(call.node);
      this.#respond({ kind: 'answered', token: call.token, body });
    };
    const onProblem = (problem: unknown) => {
      const message = problem instanceof Error ? problem.message : String(problem);
      this.#respond({ kind: 'unanswered', token: call.token, message });
    };
    if (client === undefined) {
      queueMicrotask(() => onProblem('it is not among the configured storage nodes'));
    } else if (call.method === 'append') {
      this.#laneTo(client).append(call.body, onBody, onProblem);
    } else {
      callUnary(client, call).then(onBody, onProblem);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const lane of this.#lanes.values()) lane.close();
    this.#lanes.clear();
    for (const unwatch of this.#voters.values()) unwatch?.();
  }

  #watch(node: NodeId): void {
    if (this.#isClosed || this.#voters.has(node)) return;
    const why = `storage node ${node} was restarted or replaced during the takeover`;
    const onOutdated = (): void =>
      this.#onWithdrawn(new TidemarkError('NO_QUORUM', why, { nextStep: 'Retry the request.' }));
    this.#voters.set(node, this.#clients.get(node)?.onOutdated?.(onOutdated));
  }

  #respond(event: CallEvent): void {
    if (!this.#isClosed) this.#onEvent(event);
  }

  #laneTo(client: StorageNodeClient): AppendLane {
    const known = this.#lanes.get(client.nodeId);
    if (known !== undefined && !known.isClosed) return known;
    const lane = new AppendLane(client, this.#timers);
    this.#lanes.set(client.nodeId, lane);
    return lane;
  }
}

function callUnary(
  client: StorageNodeClient,
  call: Exclude<OutgoingCall, { method: 'append' }>,
): Promise<StorageNodeMethods[TakeOverMethod]['reply']> {
  const options = { timeoutMs: TIMEOUT_MS[call.method] };
  switch (call.method) {
    case 'fence':
      return client.call('fence', call.body, options);
    case 'install':
      return client.call('install', call.body, options);
    case 'inventory':
      return client.call('inventory', call.body, options);
    case 'pullRecords':
      return client.call('pullRecords', call.body, options);
    case 'registerAccept':
      return client.call('registerAccept', call.body, options);
    case 'registerPrepare':
      return client.call('registerPrepare', call.body, options);
    default:
      return assertNever(call, 'takeover call');
  }
}

interface WaitingAppend {
  readonly request: AppendRequest;
  isSent: boolean;
  readonly timer: Timer;
  readonly onBody: (reply: AppendReply) => void;
  readonly onProblem: (problem: unknown) => void;
}

class AppendLane {
  readonly #stream: ClientStream<'append'>;
  readonly #timers: Timers;
  readonly #waiting = new Map<PgIndex, WaitingAppend>();
  isClosed = false;

  constructor(client: StorageNodeClient, timers: Timers) {
    this.#timers = timers;
    this.#stream = client.openStream('append', {
      onUp: () => this.#sendAll(),
      onReply: (reply) => this.#onReply(reply),
      onDown: (reason) => this.#giveUp(reason),
      // At most one append per PG is in flight, so no backpressure is needed.
      onDrain: () => {},
    });
  }

  append(
    request: AppendRequest,
    onBody: (reply: AppendReply) => void,
    onProblem: (problem: unknown) => void,
  ): void {
    const timeoutMs = TIMEOUT_MS.append * deadlinesOf(this.#timers).factor;
    const late = new TidemarkError('TIMEOUT', `no response within ${timeoutMs} ms`);
    const timer = this.#timers.after(timeoutMs, () => this.#giveUp(late));
    this.#waiting.set(request.pg, { request, isSent: false, timer, onBody, onProblem });
    this.#sendAll();
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    for (const { timer } of this.#waiting.values()) timer.cancel();
    this.#waiting.clear();
    this.#stream.close();
  }

  #sendAll(): void {
    if (!this.#stream.isUp) return;
    for (const append of this.#waiting.values()) {
      if (append.isSent) continue;
      append.isSent = true;
      this.#stream.send(append.request);
    }
  }

  #onReply(reply: AppendReply): void {
    const append = this.#waiting.get(reply.pg);
    if (append === undefined || append.request.volume !== reply.volume) return;
    this.#waiting.delete(reply.pg);
    append.timer.cancel();
    append.onBody(reply);
  }

  /**
   * Fails all waiting appends and closes the stream, so that a late reply cannot be mistaken for the reply to
   * a later append. The appends may or may not have arrived.
   */
  #giveUp(reason: unknown): void {
    const waiting = [...this.#waiting.values()];
    this.close();
    for (const append of waiting) append.onProblem(reason);
  }
}
