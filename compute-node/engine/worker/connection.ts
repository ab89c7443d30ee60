/**
 * A client's connection in the worker: its SQLite handle while it has one, its transaction's state, and its
 * programs, which run one after another.
 */
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { SqlFailure, SqlRole } from '../api.ts';
import type { ClientMemory } from '../client-memory.ts';
import type { OffloadedRead, ProgramSource } from '../worker-messages.ts';
import type { Offload } from './offloading.ts';
import type { Program } from './program.ts';
import type { ReadClock } from './read-clock.ts';
import type { Task } from './scheduler.ts';
import { failure } from './sql-errors.ts';
import type { HandleUser, SqlHandle } from './sql-handle.ts';
import type { WriterLock } from './writer-lock.ts';

export interface QueuedProgram {
  readonly run: number;
  readonly source: ProgramSource | ReadSource;
}

/** A read of a program that runs in another thread. */
export interface ReadSource {
  readonly kind: 'read';
  readonly read: OffloadedRead;
}

/** How long a read may keep this thread where others could run it. Long enough for all that an index finds. */
const PATIENCE_MS = 10;

/** Not for clients: the read goes on in another thread. */
export const OUTLASTED = failure('SQLITE_INTERRUPT', 'takes longer than others should wait for it');

export interface ConnectionEnvironment {
  readonly writerLock: WriterLock<Connection>;
  readonly openTransactions: Set<Connection>;
  nowMs(): number;
  isInterrupted(slot: number, run: number): boolean;
  leaseHandle(connection: Connection): SqlHandle;
  /** Called with every look SQLite gives us while a statement runs long. */
  duringStatement(): void;
  /** … and SQLite is free for small things on other connections. */
  duringStep(): void;
}

export class Connection implements HandleUser {
  readonly id: number;
  readonly slot: number;
  readonly readonly: boolean;
  readonly role: SqlRole;
  readonly queue: QueuedProgram[] = [];
  readonly #env: ConnectionEnvironment;
  #handle: SqlHandle | null = null;
  #memory: ClientMemory | null = null;
  /** Of the handle that it had. */
  #hadState = false;
  task: Task | null = null;
  program: Program | null = null;
  isClosing = false;
  /** Set while a transaction is open. */
  transactionSinceMs: number | null = null;
  /** When it is rolled back, whatever it is doing. */
  transactionDeadlineMs: number | null = null;
  isReadonlyTransaction = false;
  /** Who opened the transaction; see library-transactions.ts. */
  openedBy: 'sql' | 'lone-begin' | 'library' = 'sql';
  /** Why the client's transaction is gone although the client did not end it. */
  lost: SqlFailure | null = null;
  /** Of the running statement. */
  statementDeadlineMs: number | null = null;
  /** Of the running read, which goes to another thread when it takes long; null: it stays. */
  patience: ReadClock | null = null;
  /** Of the running program, in another thread. */
  offload: Offload | null = null;
  /** Another thread's read that is run here is read there. */
  givenReadPoint: Lsn | null = null;

  constructor(
    env: ConnectionEnvironment,
    id: number,
    slot: number,
    { readonly, role }: { readonly readonly: boolean; readonly role: SqlRole },
  ) {
    this.#env = env;
    this.id = id;
    this.slot = slot;
    this.readonly = readonly;
    this.role = role;
  }

  /** Opened at the first use. May throw SqlFailure. */
  handle(): SqlHandle {
    if (this.#handle === null) {
      this.#handle = this.#env.leaseHandle(this);
      this.#handle.lendTo(this, this.#memory);
    }
    this.#handle.followSettings();
    return this.#handle;
  }

  get openHandle(): SqlHandle | null {
    return this.#handle;
  }

  takeHandle(): SqlHandle | null {
    const handle = this.#handle;
    this.#memory = handle?.memory ?? this.#memory;
    this.#hadState = handle?.hasState ?? this.#hadState;
    this.#handle = null;
    return handle;
  }

  /** Of a program that runs in another thread, whose client it stands in for. */
  serve({ client, readPoint, timeLeftMs }: OffloadedRead): void {
    this.#memory = client;
    this.givenReadPoint = readPoint;
    this.transactionDeadlineMs = timeLeftMs === null ? null : this.#env.nowMs() + timeLeftMs;
  }

  /** Another client has it from now on. */
  renew(): void {
    this.#memory = null;
    this.#hadState = false;
    this.#handle?.lendTo(this, null);
  }

  get hasState(): boolean {
    return this.#handle?.hasState ?? this.#hadState;
  }

  /** Highest CPL that the client has written or seen here. */
  get seenLsn(): Lsn {
    return this.#handle?.seenLsn ?? this.#memory?.seenLsn ?? NO_LSN;
  }

  /** What its client was told so far is durable once this is. */
  get shownLsn(): Lsn {
    return this.#handle?.shownLsn ?? this.seenLsn;
  }

  get isAutocommit(): boolean {
    return this.#handle?.isAutocommit ?? true;
  }

  holdsWriterLock(): boolean {
    return this.#env.writerLock.owner === this;
  }

  stopReason(): SqlFailure | null {
    const { program } = this;
    this.#env.duringStatement();
    if (
      this.isClosing ||
      (program !== null && (program.isCancelled || this.#env.isInterrupted(this.slot, program.run)))
    ) {
      return failure('SQLITE_INTERRUPT', 'interrupted');
    }
    const nowMs = this.#env.nowMs();
    if (this.transactionDeadlineMs !== null && nowMs >= this.transactionDeadlineMs) {
      return failure('TRANSACTION_TIMEOUT', 'the transaction was open for too long');
    }
    if (this.statementDeadlineMs !== null && nowMs >= this.statementDeadlineMs) {
      return failure('SQLITE_INTERRUPT', 'interrupted: the statement ran longer than its time limit');
    }
    return this.patience !== null && this.patience.ms >= PATIENCE_MS ? OUTLASTED : null;
  }

  duringStep(): void {
    this.#env.duringStep();
  }

  /**
   * After every statement and rollback: the writer lock is held exactly as long as SQLite holds its RESERVED
   * lock, and the transaction's clock runs exactly while one is open.
   */
  settle(transactionTimeoutMs: number): void {
    const handle = this.#handle;
    const nowMs = this.#env.nowMs();
    if (handle === null || handle.isAutocommit) {
      this.transactionSinceMs = null;
      this.transactionDeadlineMs = null;
      this.isReadonlyTransaction = false;
      this.openedBy = 'sql';
      this.#env.openTransactions.delete(this);
    } else if (this.transactionSinceMs === null) {
      this.transactionSinceMs = nowMs;
      this.transactionDeadlineMs = nowMs + transactionTimeoutMs;
      this.#env.openTransactions.add(this);
    }
    if (handle === null || !handle.isWriting) this.#env.writerLock.release(this, nowMs);
  }
}
