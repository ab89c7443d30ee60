/**
 * Recognizes a statement that the network delivers after its client has given up on it and rolled back. It
 * would commit on its own, or as part of the next transaction. Requests are not numbered, so there are only
 * three signs:
 *
 * 1. It arrives on a socket (client-socket.ts) that the client used last just before a ROLLBACK. A new
 *    statement comes on the socket of that ROLLBACK, or of a later request.
 * 2. The client prepared it directly before a ROLLBACK, did not execute it, and has not prepared it again.
 * 3. It arrives soon after a rollback, on a socket that has carried nothing since. The client sends one request
 *    at a time on a socket, so a statement that follows a later request is certainly new. The rollback is in
 *    the client's register, so this sign survives a change of primary. It ends with the keep-alive time: by
 *    then the server has closed the sockets from before the rollback, and an idle client needs a new one.
 */
import { BoundedMap } from '../../../../src/base/bounded-map.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { digestOf, type Rollback } from '../client-register.ts';
import type { Step } from '../../../engine/api.ts';
import { transactionEffect } from '../../../engine/sql/transaction-statement.ts';
import type { ReplicaCall } from './call.ts';

/** Above this many clients or sockets, the one that has been silent longest is forgotten. */
const MAX_REMEMBERED = 10_000;
/** The number of each client's rollbacks that are remembered. */
const MAX_ROLLBACKS = 16;

/** The requests from a client's last statement up to its ROLLBACK, by their order of arrival at this node. */
interface Interval {
  readonly first: number;
  readonly rollback: number;
}

interface ClientHistory {
  lastStatement: number;
  rollbacks: readonly Interval[];
  /** A digest of the statement that the client has prepared and not executed yet. */
  prepared: string | null;
  /** Digests of the statements that were still in that state at a ROLLBACK. */
  missing: readonly string[];
  /** The client's latest rollback, and the first request at this node that certainly followed it. */
  known: { readonly id: string; readonly since: number } | null;
  /** A ROLLBACK with the third sign. Another request on its socket shows that it was not late. */
  doubted: { readonly listingId: string; readonly socketId: string; readonly request: number } | null;
}

export class LateStatements {
  #requests = 0;
  /** The number of the last request on each socket. */
  readonly #sockets = new BoundedMap<string, number>(MAX_REMEMBERED);
  readonly #clients = new BoundedMap<string, ClientHistory>(MAX_REMEMBERED);

  /** Call this for every request that is not an `Execute`. */
  noteRequest({ socketId }: ReplicaCall): void {
    this.#requests += 1;
    if (socketId !== null) this.#sockets.set(socketId, this.#requests);
  }

  /**
   * Looks for the first sign, at every node that an `Execute` passes. Throws UNAVAILABLE. Returns the number of
   * the socket's previous request, or 0.
   */
  checkSocket(call: ReplicaCall, clientId: string, steps: readonly Step[]): number {
    const history = this.#historyOf(call, clientId);
    const lastUse = call.socketId === null ? undefined : this.#sockets.get(call.socketId);
    this.noteRequest(call);
    const isLate =
      lastUse !== undefined &&
      history.rollbacks.some(({ first, rollback }) => first <= lastUse && lastUse < rollback);
    if (isLate) throw lateStatement();
    if (isRollback(steps)) {
      const interval = { first: history.lastStatement, rollback: this.#requests };
      history.rollbacks = [...history.rollbacks, interval].slice(-MAX_ROLLBACKS);
    }
    history.lastStatement = this.#requests;
    return lastUse ?? 0;
  }

  /** Call this when the register has shown or taken a rollback. Returns the first request that follows it. */
  noteRollback(call: ReplicaCall, clientId: string, id: string): number {
    const history = this.#historyOf(call, clientId);
    if (history.known?.id !== id) {
      this.noteRequest(call);
      history.known = { id, since: this.#requests };
    }
    return history.known.since;
  }

  /** Looks for the third sign, at the node that serves the client. `lastUse` comes from `checkSocket`. */
  mayPrecede(call: ReplicaCall, clientId: string, rollback: Rollback | null, lastUse: number): boolean {
    if (rollback === null || call.socketId === null) return false;
    const since = this.noteRollback(call, clientId, rollback.id);
    const ageMs = rollback.ageMs - (performance.now() - call.startedMs);
    return (
      ageMs < call.context.limits.keepAliveMs &&
      lastUse < since &&
      digestOf(call.socketId) !== rollback.socket
    );
  }

  doubtRollback(call: ReplicaCall, clientId: string, listingId: string): void {
    const socketId = call.socketId ?? '';
    this.#historyOf(call, clientId).doubted = {
      listingId,
      socketId,
      request: this.#sockets.get(socketId) ?? 0,
    };
  }

  /** Returns true if the client has received the response to a doubted ROLLBACK of this listing. */
  isRollbackConfirmed(call: ReplicaCall, clientId: string, listingId: string): boolean {
    const { doubted } = this.#historyOf(call, clientId);
    return doubted?.listingId === listingId && (this.#sockets.get(doubted.socketId) ?? 0) > doubted.request;
  }

  notePrepared(call: ReplicaCall, clientId: string, sql: string): void {
    this.#historyOf(call, clientId).prepared = digestOf(sql);
  }

  /** Looks for the second sign, at the node that serves the client. Throws UNAVAILABLE. */
  checkText(call: ReplicaCall, clientId: string, steps: readonly Step[]): void {
    const history = this.#historyOf(call, clientId);
    const { prepared, missing } = history;
    const text = missing.length === 0 ? null : digestOf(steps.at(-1)?.statement.sql ?? '');
    if (text !== null && text !== prepared && missing.includes(text)) {
      history.missing = missing.toSpliced(missing.indexOf(text), 1);
      throw lateStatement();
    }
    if (prepared !== null && isRollback(steps))
      history.missing = [...missing, prepared].slice(-MAX_ROLLBACKS);
    history.prepared = null;
  }

  #historyOf({ name, caller }: ReplicaCall, clientId: string): ClientHistory {
    const key = digestOf(`${name} ${caller.subject} ${clientId}`);
    const history = this.#clients.get(key) ?? {
      lastStatement: 0,
      rollbacks: [],
      prepared: null,
      missing: [],
      known: null,
      doubted: null,
    };
    this.#clients.set(key, history);
    return history;
  }
}

function isRollback(steps: readonly Step[]): boolean {
  return transactionEffect(steps[0]?.statement.sql ?? '') === 'rollback';
}

export function lateStatement(): TidemarkError {
  return new TidemarkError(
    'UNAVAILABLE',
    'the statement did not run, because it may belong to a transaction that its client has rolled back',
    { nextStep: 'Send it again.' },
  );
}
