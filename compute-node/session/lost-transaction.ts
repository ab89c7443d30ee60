/**
 * Decides what a stream may run after the server has rolled back its transaction (it was idle for too long,
 * or its engine ended).
 *
 * The client may have queued more statements of that transaction, and each would commit on its own. Nothing
 * distinguishes them from new work, not even a baton: client libraries send the next queued request as soon
 * as the previous response arrives. So writes are refused until the client ends the transaction.
 *
 * 1. ROLLBACK succeeds and COMMIT fails. Both end the transaction. A ROLLBACK directly after that COMMIT
 *    succeeds too, so that it does not hide the COMMIT's error.
 * 2. BEGIN ends it once the loss was reported. SAVEPOINT does not: ORMs use it for nested transactions.
 * 3. Reads run once the client has received the error.
 */
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { SessionError, type SessionErrorCode } from './errors.ts';
import { isOneStatement, onlyReads, type RequestText } from './transaction-effect.ts';

type LostVerdict = 'run' | 'pretend' | 'refuse';

export class LostTransaction {
  readonly #code: SessionErrorCode;
  readonly #reason: string;
  #status: 'unreported' | 'reported' | 'received' | 'commit-refused' | 'over' = 'unreported';

  constructor(code: SessionErrorCode, reason: string) {
    this.#code = code;
    this.#reason = reason;
  }

  /** The client has not ended the transaction yet. */
  get isOpen(): boolean {
    return this.#status !== 'commit-refused' && this.#status !== 'over';
  }

  get isOver(): boolean {
    return this.#status === 'over';
  }

  /** The client has received every earlier response. */
  acknowledge(): void {
    if (this.#status === 'reported') this.#status = 'received';
  }

  judge(request: RequestText): LostVerdict {
    const status = this.#status;
    const word = transactionEffect(typeof request === 'string' ? request : (request[0]?.statement.sql ?? ''));
    if (word === 'rollback' && isOneStatement(request)) {
      this.#status = 'over';
      return 'pretend';
    }
    if (status === 'commit-refused' || (status !== 'unreported' && word === 'begin')) {
      this.#status = 'over';
      return 'run';
    }
    if (status === 'received' && onlyReads(request)) return 'run';
    if (word === 'commit' && isOneStatement(request)) this.#status = 'commit-refused';
    else if (status === 'unreported') this.#status = 'reported';
    return 'refuse';
  }

  /** The error for a request that is refused, or that failed when the transaction was lost. */
  report(code = this.#code): SessionError {
    if (this.#status === 'unreported') this.#status = 'reported';
    return new SessionError(
      code,
      this.#reason,
      "none of the transaction's changes were saved; send ROLLBACK, then retry the transaction",
    );
  }
}
