/**
 * What the clients of one volume did and saw, in the form that all checkers read, whether it comes from a
 * simulation or from real processes.
 *
 * The volume has three kinds of objects: lists that only grow (`append`), registers (`write`), and the
 * accounts of one bank (`transfer`). Everything that a client does is a transaction on them, and an
 * autocommit statement is a transaction of one operation. A history must follow these rules, some of which
 * indexing asserts:
 *
 * 1. No element is appended twice, and no value is written twice to one register, so every read identifies
 *    its writer.
 * 2. A process does one thing at a time. A session belongs to one process and may outlive its connections.
 * 3. All times come from one clock (virtual, or one process's monotonic clock), in any unit.
 * 4. Operations are recorded in the order performed. A read without a response is omitted, but a write that
 *    may have been sent is included.
 * 5. `failed` means that the transaction certainly has no effect, now or later. Otherwise use `unknown`.
 * 6. The operations of one transaction read and write atomically. Statements with their own read points are
 *    separate transactions.
 * 7. The history is settled when everything in flight has ended, even with an unknown outcome. After that
 *    nothing is written, and strong transactions read every list, register and account: the final read.
 *
 * The micro-operations and many of the checks follow Elle (Kingsbury and Alvaro, VLDB 2020).
 */

export type Isolation = 'strong' | 'session' | 'snapshot';

export type Outcome = 'ok' | 'failed' | 'unknown';

export type MicroOperation =
  | { readonly kind: 'append'; readonly key: string; readonly element: number }
  | { readonly kind: 'read-list'; readonly key: string; readonly elements: readonly number[] }
  | { readonly kind: 'write'; readonly key: string; readonly value: number }
  /** The value is null if the register was never written. */
  | { readonly kind: 'read-register'; readonly key: string; readonly value: number | null }
  | { readonly kind: 'transfer'; readonly from: string; readonly to: string; readonly amount: number }
  /** An atomic read of all accounts. */
  | { readonly kind: 'read-accounts'; readonly balances: Readonly<Record<string, number>> };

export interface Transaction {
  readonly process: string;
  readonly session: string;
  readonly isolation: Isolation;
  readonly invokedAt: number;
  /** When the response arrived or the client stopped waiting. Infinity if it is still waiting. */
  readonly completedAt: number;
  readonly outcome: Outcome;
  readonly operations: readonly MicroOperation[];
  /**
   * For a write, the CPL of its MTR (even with an `unknown` outcome, if the recorder knows it). Otherwise the
   * LSN of its reads. Null if unknown.
   */
  readonly lsn: number | null;
}

export interface History {
  readonly transactions: readonly Transaction[];
  /** Each account's balance before the first transaction. Lists start empty, and registers unwritten. */
  readonly openingBalances: Readonly<Record<string, number>>;
  /** The time after which no earlier transaction can take effect. Infinity if the history never settled. */
  readonly settledAt: number;
}

export function isWrite(operation: MicroOperation): boolean {
  return operation.kind === 'append' || operation.kind === 'write' || operation.kind === 'transfer';
}

export interface TransactionStart {
  readonly process: string;
  readonly session: string;
  readonly isolation: Isolation;
  readonly invokedAt: number;
}

/**
 * A transaction in flight. Operations are recorded as they are performed, so one that never ends has them
 * too.
 */
export class OpenTransaction {
  readonly #start: TransactionStart;
  readonly #operations: MicroOperation[] = [];
  #lsn: number | null = null;
  #end: { readonly outcome: Outcome; readonly completedAt: number } | null = null;

  constructor(start: TransactionStart) {
    this.#start = start;
  }

  did(operation: MicroOperation): void {
    this.#operations.push(operation);
  }

  /**
   * May be called before the end, because a submitted commit has an LSN whether or not a response arrives.
   */
  at(lsn: number): void {
    this.#lsn = lsn;
  }

  end(outcome: Outcome, completedAt: number): void {
    if (this.#end !== null) throw new Error('a transaction ends once');
    this.#end = { outcome, completedAt };
  }

  /** Returns the current state. A transaction that has not ended is `unknown`. */
  record(): Transaction {
    const { outcome, completedAt } = this.#end ?? {
      outcome: 'unknown',
      completedAt: Number.POSITIVE_INFINITY,
    };
    return { ...this.#start, completedAt, outcome, operations: [...this.#operations], lsn: this.#lsn };
  }
}

/** Collects a history. */
export class HistoryRecorder {
  readonly #transactions: OpenTransaction[] = [];
  readonly #openingBalances: Readonly<Record<string, number>>;
  #settledAt = Number.POSITIVE_INFINITY;

  constructor(openingBalances: Readonly<Record<string, number>> = {}) {
    this.#openingBalances = openingBalances;
  }

  begin(start: TransactionStart): OpenTransaction {
    const transaction = new OpenTransaction(start);
    this.#transactions.push(transaction);
    return transaction;
  }

  /** Transactions that begin from this time on belong to the final read. */
  settle(at: number): void {
    this.#settledAt = at;
  }

  history(): History {
    return {
      transactions: this.#transactions.map((transaction) => transaction.record()),
      openingBalances: this.#openingBalances,
      settledAt: this.#settledAt,
    };
  }
}
