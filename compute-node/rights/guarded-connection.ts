/**
 * A client's connection, which checks its bound token and its volume's block before every batch, whichever protocol
 * brought the batch and however long it has waited.
 *
 * Invariants
 * 1. The connection closes when its token ends, which rolls back its transaction. While the token cannot be confirmed,
 *    batches and rows wait.
 * 2. While reads are blocked, it runs nothing but ROLLBACK. It stays open, so its temporary tables and settings outlast
 *    the block.
 * 3. A block's refusal rolls back the open transaction, which could otherwise commit later without the refused
 *    statement. The session then refuses the rest of it (session/lost-transaction.ts).
 */
import type { Binding } from '../../src/access/binding.ts';
import { isTidemarkError, RETRY_ONLY_IF_HARMLESS, TidemarkError } from '../../src/base/errors.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import {
  type BatchEvent,
  type BatchResult,
  type EngineConnection,
  type RunOptions,
  type SqlError,
  SqlFailure,
  type StatementDescription,
  type Step,
} from '../engine/api.ts';
import { transactionEffect } from '../engine/sql/transaction-statement.ts';
import { isReadRequest } from '../engine/classify-batch.ts';
import { mayHaveCommitted } from '../session/errors.ts';
import { type RequestText, statementsOf } from '../session/transaction-effect.ts';
import { WrappedConnection } from '../volumes/wrapped-engine.ts';
import type { BoundTokens } from './tokens/bound-tokens.ts';

export interface ReadWatcher {
  readonly name: string;
  stop(refusal: TidemarkError): void;
}

interface ReadBlocks {
  readonly watchers: Set<ReadWatcher>;
  refusal(name: string, access: 'read'): TidemarkError | null;
  catchUp(): Promise<void> | null;
}

/** A bound token, with the tenant that its check has just returned. */
interface CheckedToken {
  readonly tokens: BoundTokens;
  readonly binding: Binding;
  readonly tenant: VolumeId;
}

const ROLLBACK: Step = {
  statement: { sql: 'ROLLBACK', args: [], namedArgs: [], wantRows: false },
  condition: null,
};

export function sqlErrorOf({ code, message, nextStep }: TidemarkError): SqlError {
  return { code, message, nextStep, extendedCode: null, offset: null };
}

export class GuardedConnection extends WrappedConnection implements ReadWatcher {
  readonly name: string;
  readonly #blocks: ReadBlocks;
  readonly #token: CheckedToken | undefined;
  readonly #stopWatchingToken: (() => void) | undefined;
  /** The block, or the token's end, that has interrupted the running request. */
  #stoppedBy: TidemarkError | null = null;
  /** The session must learn what it has lost with its token, so its transaction and its state outlast the connection. */
  #ended: { readonly error: Error; isAutocommit: boolean; readonly hasState: boolean } | null = null;
  #closed: Promise<void> | null = null;

  constructor(blocks: ReadBlocks, name: string, connection: EngineConnection, token?: CheckedToken) {
    super(connection);
    this.#blocks = blocks;
    this.name = name;
    this.#token = token;
    this.#stopWatchingToken = token?.tokens.watch(
      token.binding,
      token.tenant,
      (error) => this.#end(error),
      'sql',
    );
  }

  override get isAutocommit(): boolean {
    return this.#ended?.isAutocommit ?? super.isAutocommit;
  }

  override get hasState(): boolean {
    return this.#ended?.hasState ?? super.hasState;
  }

  override get hasEnded(): boolean {
    return this.#ended !== null || super.hasEnded;
  }

  override run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const isRelaxed = options.consistency !== 'strong' || options.maxStalenessMs !== undefined;
    const onEvent = (event: BatchEvent): void | Promise<void> => {
      if (event.kind === 'step-error')
        return options.onEvent({ ...event, error: this.#explain(event.error) });
      const checking = event.kind === 'rows' ? this.#checkToken() : undefined;
      return checking instanceof Promise
        ? checking.then(() => options.onEvent(event))
        : options.onEvent(event);
    };
    return this.#guarded(steps, () => this.#outcomeOf(super.run(steps, { ...options, onEvent })), isRelaxed);
  }

  override runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    return this.#guarded(sql, () => this.#outcomeOf(super.runScript(sql, options)));
  }

  override describe(sql: string): Promise<StatementDescription> {
    return this.#guarded(sql, () => super.describe(sql));
  }

  override close(): Promise<void> {
    this.#stopWatchingToken?.();
    this.#closed ??= super.close();
    return this.#closed;
  }

  stop(refusal: TidemarkError): void {
    this.#stoppedBy = refusal;
    this.interrupt();
  }

  async #guarded<T>(request: RequestText, call: () => Promise<T>, isRelaxed = false): Promise<T> {
    const checking = this.#checkToken();
    if (checking instanceof Promise) await checking;
    const wait = this.#blocks.catchUp();
    if (wait !== null && !(isRelaxed && typeof request !== 'string' && isReadRequest(request))) await wait;
    if (this.#ended !== null) throw this.#ended.error;
    if (this.#closed !== null && this.#token !== undefined)
      throw new TidemarkError('INTERRUPTED', 'the connection was closed');
    const refusal = this.#blocks.refusal(this.name, 'read');
    if (refusal !== null && !statementsOf(request).every((sql) => transactionEffect(sql) === 'rollback')) {
      if (!this.isAutocommit) await super.run([ROLLBACK], { consistency: 'snapshot', onEvent: () => {} });
      throw refusal;
    }
    this.#stoppedBy = null;
    this.#blocks.watchers.add(this);
    try {
      return await call();
    } catch (error) {
      throw error instanceof SqlFailure
        ? new SqlFailure(this.#explain(error.error), error.isUncommitted)
        : error;
    } finally {
      this.#blocks.watchers.delete(this);
    }
  }

  #checkToken(): VolumeId | Promise<VolumeId> | undefined {
    return this.#token?.tokens.check(this.#token.binding);
  }

  #outcomeOf(running: Promise<BatchResult>): Promise<BatchResult> {
    if (this.#token === undefined) return running;
    return running.then(
      (result) => {
        if (this.#ended !== null) this.#ended.isAutocommit &&= result.isAutocommit;
        return result;
      },
      (error: unknown) => {
        if (this.#ended === null || isTidemarkError(error, 'UNAUTHORIZED')) throw error;
        const cause = this.#ended.error;
        if (!mayHaveCommitted(error)) throw cause;
        throw new TidemarkError('OUTCOME_UNKNOWN', `the request was stopped, because ${cause.message}`, {
          cause,
          nextStep: RETRY_ONLY_IF_HARMLESS,
        });
      },
    );
  }

  #end(error: Error): void {
    this.#ended = { error, isAutocommit: this.isAutocommit, hasState: this.hasState };
    if (isTidemarkError(error)) this.#stoppedBy = error;
    this.interrupt();
    // The session gets any failure when it closes the connection too.
    this.close().catch(() => undefined);
  }

  #explain(error: SqlError): SqlError {
    return this.#stoppedBy !== null && error.code === 'SQLITE_INTERRUPT'
      ? sqlErrorOf(this.#stoppedBy)
      : error;
  }
}
