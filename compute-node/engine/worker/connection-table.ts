/** The connections of one core. It starts their batches in order, ends their late transactions, and closes them. */
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { Restoration } from '../thread-messages.ts';
import type { OffloadedRead, ToWorker } from '../worker-messages.ts';
import { type BatchEnvironment, BatchExecution } from './batch-execution.ts';
import { CONCURRENT_IDLE_MS } from './replay/concurrency.ts';
import { Connection, type ConnectionEnvironment } from './connection.ts';
import type { HandlePool } from './handle-pool.ts';
import { beginImport } from './import-lock.ts';
import { loseTransaction } from './lost-transactions.ts';
import type { RestTracker } from './rest-tracker.ts';
import { LATE_MS } from './scheduling/admission.ts';
import type { BatchScheduler } from './scheduling/scheduler.ts';
import type { VolumeState } from './volume-state.ts';
import { endBlockedTransaction, stopIfBlocked } from './write-block.ts';

const IMPORT_CONNECTION = 0;
const WAS_IDLE = `was idle for ${CONCURRENT_IDLE_MS} ms`;

type ConnectionMessage = Extract<
  ToWorker,
  { connection: number } | { kind: 'read' | 'import-begin' | 'import-end' }
>;

interface CoreParts extends BatchEnvironment, ConnectionEnvironment {
  readonly volume: VolumeState;
  readonly scheduler: BatchScheduler;
  readonly rests: RestTracker;
  /** The pool changes with the SQLite instance. */
  handles(): HandlePool;
}

export class ConnectionTable {
  readonly #core: CoreParts;
  readonly #connections = new Map<number, Connection>();

  constructor(core: CoreParts) {
    this.#core = core;
  }

  get size(): number {
    return this.#connections.size;
  }

  accept(message: ConnectionMessage): void {
    switch (message.kind) {
      case 'connect':
        this.#open(message.connection, message.slot, message.options);
        return;
      case 'run': {
        const connection = this.#connection(message.connection);
        this.#core.rests.noteUse(connection);
        connection.queue.push({ run: message.run, source: message.source });
        this.#startNext(connection);
        return;
      }
      case 'read':
        this.#startRead(message.read);
        return;
      case 'read-ended': {
        const { offload, task } = this.#connection(message.connection);
        assert(offload !== null && task !== null, 'a read finished that no connection is waiting for');
        offload.ended = message;
        this.#core.scheduler.wake(task);
        return;
      }
      // The following messages may arrive after the connection is gone.
      case 'cancel': {
        const connection = this.#connections.get(message.connection);
        if (connection !== undefined) this.#cancel(connection, message.run);
        return;
      }
      case 'unattended': {
        const connection = this.#connections.get(message.connection);
        if (connection?.execution?.run !== message.run) return;
        connection.ticket.isUnattended = true;
        // A client may send its close right behind its request, and still read the answer.
        const hasGivenUp = message.isAbandoned && this.#core.nowMs() - connection.ticket.arrivalMs >= LATE_MS;
        if (hasGivenUp && connection.execution.needsTurn) this.#cancel(connection, message.run);
        return;
      }
      case 'credit': {
        const connection = this.#connections.get(message.connection);
        if (connection?.execution?.run !== message.run) return;
        connection.execution.output.given(message.bytes);
        if (connection.task !== null) this.#core.scheduler.wake(connection.task);
        return;
      }
      case 'external-response': {
        const connection = this.#connections.get(message.connection);
        if (connection?.execution?.run !== message.run) return;
        connection.execution.externalResponse = message.response;
        if (connection.task !== null) this.#core.scheduler.wake(connection.task);
        return;
      }
      case 'resume': {
        const connection = this.#connections.get(message.connection);
        if (connection === undefined) return;
        this.#core.handles().giveBack(connection);
        connection.resume(message.state);
        return;
      }
      case 'disconnect': {
        const connection = this.#connections.get(message.connection);
        if (connection !== undefined) this.#disconnect(connection);
        return;
      }
      case 'import-begin':
        this.#beginImport();
        return;
      case 'import-end':
        this.#endImport(message.headLsn);
        return;
      default:
        message satisfies never;
    }
  }

  restore(clients: Restoration['clients']): void {
    for (const client of clients) this.#connection(client.connection).restore(client);
  }

  disconnectAll(): void {
    for (const connection of this.#connections.values()) this.#disconnect(connection);
  }

  forgetAll(): void {
    for (const connection of this.#connections.values()) this.#forget(connection);
  }

  stopBlocked(): void {
    for (const connection of this.#connections.values()) stopIfBlocked(connection);
  }

  get nextDeadlineMs(): number | null {
    let next = this.#core.scheduler.nextDeadlineMs;
    for (const connection of this.#core.openTransactions) {
      const { transactionDeadlineMs: at, idleDeadlineMs: idleAt, offload } = connection;
      if (connection.blockedBy !== null && connection.execution === null) return this.#core.nowMs();
      // The reader thread watches the deadline of a transaction whose read it runs.
      if (offload !== null) continue;
      if (at !== null && (next === null || at < next)) next = at;
      if (idleAt !== null && (next === null || idleAt < next)) next = idleAt;
    }
    return next;
  }

  /** Rolls back idle transactions that have timed out or are blocked, and wakes tasks whose deadline has passed. */
  expire(nowMs: number): void {
    for (const connection of [...this.#core.openTransactions]) {
      const { transactionDeadlineMs: deadlineMs, idleDeadlineMs } = connection;
      const isIdle = idleDeadlineMs !== null && idleDeadlineMs <= nowMs;
      const isLate = isIdle || (deadlineMs !== null && deadlineMs <= nowMs);
      if (connection.execution !== null || (!isLate && connection.blockedBy === null)) continue;
      if (connection.blockedBy !== null) endBlockedTransaction(connection, this.#core.limits);
      else loseTransaction(connection, this.#core.limits, isIdle ? WAS_IDLE : undefined);
      this.#core.handles().noteIdle(connection);
      this.#core.post({ kind: 'transaction-lost', connection: connection.id });
    }
    this.#core.scheduler.wakeLate(nowMs);
  }

  /** Runs `work` under the writer lock, which must be free. */
  withWriterLock<T>(work: () => T): T {
    const kind = { readonly: false, role: 'schema' } as const;
    const connection = new Connection(this.#core, IMPORT_CONNECTION, 0, kind);
    this.#core.writerLock.acquire(connection, this.#core.nowMs());
    const result = work();
    this.#core.writerLock.release(connection, this.#core.nowMs());
    return result;
  }

  #open(id: number, slot: number, kind: ConstructorParameters<typeof Connection>[3]): Connection {
    const connection = new Connection(this.#core, id, slot, kind);
    this.#connections.set(id, connection);
    return connection;
  }

  #connection(id: number): Connection {
    const connection = this.#connections.get(id);
    if (connection === undefined)
      throw new TidemarkError('INTERNAL', `no connection ${id} in the SQL worker`);
    return connection;
  }

  #startNext(connection: Connection): void {
    if (connection.execution !== null || connection.isClosing) return;
    const next = connection.queue.shift();
    if (next === undefined) return;
    const batch = new BatchExecution(this.#core, connection, next.run, next.source);
    connection.execution = batch;
    connection.idleDeadlineMs = null;
    this.#core.handles().noteBusy(connection);
    const { admission } = this.#core;
    const { ticket } = connection;
    const isCounted = admission.isCounting && batch.needsTurn;
    if (isCounted) admission.noteArrival();
    const onEnd = (): void => {
      const isAnswered = !(
        batch.isRefused ||
        batch.isCancelled ||
        connection.isClosing ||
        ticket.isUnattended
      );
      if (admission.isCounting && isAnswered && (isCounted || ticket.hasLocked)) admission.noteRun();
      connection.execution = null;
      connection.task = null;
      if (connection.givenReadPoint !== null) this.#forget(connection);
      else if (connection.isClosing) this.#finishDisconnect(connection);
      else this.#startNext(connection);
      if (connection.execution === null) this.#core.handles().noteIdle(connection);
    };
    connection.task = this.#core.scheduler.start(batch.work(), onEnd, true);
  }

  /**
   * Runs an offloaded read on a temporary connection. The client's own connection is in the writer thread.
   */
  #startRead(read: OffloadedRead): void {
    this.#core.volume.reportedSchemas.report(read.readPoint, read.schema);
    // Every role may read, so the client's role matters only for the external service.
    const { externalAccess, hasOnlyOwnSql } = read;
    const kind = { readonly: true, role: 'schema', externalAccess, hasOnlyOwnSql } as const;
    const connection = this.#open(read.connection, read.slot, kind);
    connection.serve(read);
    connection.queue.push({ run: read.run, source: { kind: 'read', read } });
    this.#startNext(connection);
  }

  #cancel(connection: Connection, run: number): void {
    const { execution, task, queue } = connection;
    if (execution !== null && execution.run === run) {
      execution.isCancelled = true;
      if (task !== null) this.#core.scheduler.wake(task);
      return;
    }
    const at = queue.findIndex((queued) => queued.run === run);
    if (at < 0) return;
    queue.splice(at, 1);
    this.#core.post({
      kind: 'output',
      connection: connection.id,
      run,
      events: [],
      lsn: connection.seenLsn,
      needsConfirmation: false,
      bytes: 0,
      done: {
        isAutocommit: connection.isAutocommit,
        holdsWriterLock: connection.holdsWriterLock(),
        hasState: connection.hasState,
        ...(connection.lost === null ? null : { isLost: true }),
        error: null,
        description: null,
        changeset: null,
      },
    });
  }

  #disconnect(connection: Connection): void {
    if (connection.isClosing) return;
    connection.isClosing = true;
    connection.queue.length = 0;
    if (connection.task !== null) this.#core.scheduler.wake(connection.task);
    else this.#finishDisconnect(connection);
  }

  #forget(connection: Connection): void {
    this.#giveHandleBack(connection);
    connection.changesets?.close();
    this.#core.rests.forget(connection);
    this.#connections.delete(connection.id);
  }

  #finishDisconnect(connection: Connection): void {
    this.#forget(connection);
    this.#core.post({ kind: 'disconnected', connection: connection.id });
  }

  /** Rolls back any open transaction, and releases the handle and the writer lock. */
  #giveHandleBack(connection: Connection): void {
    connection.endTranscript();
    this.#core.handles().giveBack(connection);
    connection.settle(this.#core.limits.transactionTimeoutMs);
  }

  #beginImport(): void {
    if (this.#connections.has(IMPORT_CONNECTION)) {
      const error = { code: 'OVERLOADED', message: 'another import into the volume is in progress' } as const;
      this.#core.post({ kind: 'import-ready', error, schemaCookie: 0 });
      return;
    }
    const kind = { readonly: false, role: 'schema', isInternal: true } as const;
    const connection = this.#open(IMPORT_CONNECTION, 0, kind);
    const work = beginImport(
      connection,
      this.#core.writerLock,
      () => this.#core.nowMs(),
      (message) => {
        if (message.error === null) this.#core.volume.bypass();
        this.#core.post(message);
        if (message.error === null) return;
        this.#connections.delete(IMPORT_CONNECTION);
        this.#giveHandleBack(connection);
      },
    );
    connection.task = this.#core.scheduler.start(work, () => {
      connection.task = null;
    });
  }

  #endImport(headLsn: Lsn): void {
    const connection = this.#connection(IMPORT_CONNECTION);
    this.#core.volume.replaced(headLsn);
    this.#connections.delete(IMPORT_CONNECTION);
    this.#giveHandleBack(connection);
    this.#core.writerLock.release(connection, this.#core.nowMs());
    this.#core.post({ kind: 'import-ended' });
  }
}
