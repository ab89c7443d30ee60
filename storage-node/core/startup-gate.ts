/**
 * Decides which requests are served in each startup phase. Early requests wait in a queue, and are refused
 * once it is full.
 */
import { assertNever } from '../../src/base/assert.ts';
import type { NodeRequest, ReplyTo } from './api/effects.ts';

/**
 * In phase `loaded`, the store is read and the journal replayed. The node then waits briefly for its peers'
 * responses before it serves all requests.
 */
export type Phase = 'new' | 'starting' | 'loaded' | 'ready';

/** Peers wait for these methods during their own start. */
const NEED_NO_STORE: ReadonlySet<NodeRequest['method']> = new Set(['identify', 'exchangeMemory']);
/** These methods promise and acknowledge nothing, so they need not wait for the peers' responses. */
const NEED_NO_REPLIES: ReadonlySet<NodeRequest['method']> = new Set([
  'status',
  'readPages',
  'pullRecords',
  'salvage',
]);

interface Visit {
  readonly to: ReplyTo;
  readonly request: NodeRequest;
}

export class StartupGate {
  readonly #serve: (visit: Visit) => void;
  readonly #refuse: (visit: Visit) => void;
  readonly #maxWaiting: number;
  #phase: Phase = 'new';
  #waiting: Visit[] = [];

  constructor(serve: (visit: Visit) => void, refuse: (visit: Visit) => void, maxWaiting: number) {
    this.#serve = serve;
    this.#refuse = refuse;
    this.#maxWaiting = maxWaiting;
  }

  get phase(): Phase {
    return this.#phase;
  }

  /** Enters `phase` and serves the queued requests that it allows. */
  enter(phase: Phase): void {
    this.#phase = phase;
    const visits = this.#waiting;
    this.#waiting = visits.filter(({ request }) => !this.#isServed(request));
    for (const visit of visits) if (this.#isServed(visit.request)) this.#serve(visit);
  }

  receive(visit: Visit): void {
    if (this.#isServed(visit.request)) this.#serve(visit);
    else if (this.#waiting.length < this.#maxWaiting) this.#waiting.push(visit);
    else this.#refuse(visit);
  }

  /** Discards the queued request of a requester that has disconnected. */
  abandon(to: ReplyTo): void {
    this.#waiting = this.#waiting.filter((visit) => visit.to !== to);
  }

  #isServed({ method }: NodeRequest): boolean {
    switch (this.#phase) {
      case 'new':
        return false;
      case 'starting':
        return NEED_NO_STORE.has(method);
      case 'loaded':
        return NEED_NO_STORE.has(method) || NEED_NO_REPLIES.has(method);
      case 'ready':
        return true;
      default:
        return assertNever(this.#phase, 'phase');
    }
  }
}
