/**
 * Finds out whether a client has received the response that opened its transaction. If it has not, it sends
 * its next write as a transaction of its own, in the same bytes, and takes the acknowledgement for a commit.
 *
 * The receipt is another request on the client's socket (client-socket.ts), which proves that the response
 * arrived. Behind an HTTP proxy, it is the sync with which the client follows every response. A sync has no
 * client id, so the volume, the token's subject and the time have to identify it. That is only a guess, which
 * is why transactions need the operator's consent there (behind-proxy.ts).
 */
import type { IdleTimers } from '../../../session/idle-timers.ts';
import type { ReplicaCall } from './call.ts';

/** The client syncs at once. The limit keeps a later sync, or that of another replica, from being counted. */
export const SYNC_WITHIN_MS = 5_000;

export interface Receipt {
  readonly hasArrived: boolean;
  /** Stops waiting for it. */
  cancel(): void;
}

export class BeginReceipts {
  readonly #timers: IdleTimers;
  readonly #awaited = new Map<string, Set<() => void>>();

  constructor(timers: IdleTimers) {
    this.#timers = timers;
  }

  /** Starts waiting for the receipt for this call's response. */
  expect(call: ReplicaCall): Receipt {
    const key = keyOf(call);
    const waiting = this.#awaited.get(key) ?? new Set();
    const cancel = (): void => {
      timer?.cancel();
      if (waiting.delete(onArrival) && waiting.size === 0) this.#awaited.delete(key);
    };
    const receipt = { hasArrived: false, cancel };
    const onArrival = (): void => {
      receipt.hasArrived = true;
      cancel();
    };
    const timer = call.socketId === null ? this.#timers.after(SYNC_WITHIN_MS, cancel) : null;
    this.#awaited.set(key, waiting.add(onArrival));
    return receipt;
  }

  /** Call this for every request. */
  note(call: ReplicaCall): void {
    if (call.socketId === null && !call.path.startsWith('wal_log.')) return;
    for (const onArrival of this.#awaited.get(keyOf(call)) ?? []) onArrival();
  }
}

function keyOf({ socketId, name, caller }: ReplicaCall): string {
  return socketId ?? `${name} ${caller.subject}`;
}
