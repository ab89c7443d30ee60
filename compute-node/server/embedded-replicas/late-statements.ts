/**
 * Recognizes a statement that the network delivers after its client has given up on it and rolled back. It
 * would commit on its own, or as part of the next transaction. Requests are not numbered, so there are only
 * two signs:
 *
 * 1. It arrives on a socket (client-socket.ts) that the client used last just before a ROLLBACK. A new
 *    statement comes on the socket of that ROLLBACK, or of a later request.
 * 2. The client prepared it directly before a ROLLBACK, did not execute it, and has not prepared it again.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { digestOf } from '../../embedded-replicas/client-register.ts';
import type { Step } from '../../engine/api.ts';
import { transactionEffect } from '../../engine/sql/transaction-statement.ts';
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
}

export class LateStatements {
  #requests = 0;
  /** The number of the last request on each socket. */
  readonly #sockets = new Map<string, number>();
  readonly #clients = new Map<string, ClientHistory>();

  /** Call this for every request that is not an `Execute`. */
  noteRequest({ socketId }: ReplicaCall): void {
    this.#requests += 1;
    if (socketId !== null) remember(this.#sockets, socketId, this.#requests);
  }

  /** Looks for the first sign, at every node that an `Execute` passes. Throws UNAVAILABLE. */
  checkSocket(call: ReplicaCall, clientId: string, steps: readonly Step[]): void {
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
    };
    remember(this.#clients, key, history);
    return history;
  }
}

function isRollback(steps: readonly Step[]): boolean {
  return transactionEffect(steps[0]?.statement.sql ?? '') === 'rollback';
}

function remember<Value>(map: Map<string, Value>, key: string, value: Value): void {
  map.delete(key);
  map.set(key, value);
  if (map.size > MAX_REMEMBERED) map.delete(map.keys().next().value as string);
}

function lateStatement(): TidemarkError {
  return new TidemarkError(
    'UNAVAILABLE',
    'the statement did not run, because it may belong to a transaction that its client has rolled back',
    { nextStep: 'Send it again.' },
  );
}
