/**
 * The engine of a volume that is not writable, as clients and operations see it.
 *
 * Invariants
 * 1. Nothing is written through it: connections are read-only, and merges and imports are refused.
 * 2. A frozen volume runs only reads that accept an old state. Other batches wait until the mode changes,
 *    which ends the engine, and are then retried wherever the name leads.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { Timers } from '../../src/env/env.ts';
import { NO_LSN } from '../../src/log/lsn.ts';
import { modeRefusal, type VolumeMode } from '../../src/register/mode.ts';
import {
  type BatchEvent,
  type BatchResult,
  type ConnectOptions,
  type Engine,
  type EngineConnection,
  type RunOptions,
  type SqlError,
  SqlFailure,
  type Step,
} from '../engine/api.ts';
import { interrupted } from '../engine/outcome.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { isReadRequest } from '../engine/classify-batch.ts';
import { WrappedConnection, WrappedEngine } from './wrapped-engine.ts';

/** How long a batch waits for a frozen volume. A switch that stalls is given up well before. */
export const FROZEN_TIMEOUT_MS = 15_000;

type RestrictedLog = Pick<VolumeLog, 'name' | 'vdl'>;

export class RestrictedEngine extends WrappedEngine {
  readonly log: RestrictedLog;
  readonly mode: VolumeMode;
  readonly #timers: Timers;
  readonly #waiters = new Set<() => void>();
  #isClosed = false;

  constructor(engine: Engine, log: RestrictedLog, mode: VolumeMode, timers: Timers) {
    super(engine);
    this.log = log;
    this.mode = mode;
    this.#timers = timers;
  }

  override get isAtRest(): boolean {
    return this.#waiters.size === 0 && super.isAtRest;
  }

  override async connect(options: ConnectOptions): Promise<EngineConnection> {
    if (options.isInternal === true && !options.readonly) throw this.refusal();
    const connection = await super.connect({ ...options, readonly: true });
    return options.isInternal === true ? connection : new RestrictedConnection(this, connection);
  }

  override async connectToMerge(): Promise<never> {
    throw modeRefusal(this.log.name, this.mode, 'be merged into');
  }

  override async importDatabase(): Promise<never> {
    throw modeRefusal(this.log.name, this.mode, 'be imported into');
  }

  override async erasePages(): Promise<boolean> {
    return false;
  }

  override async close(reason?: TidemarkError): Promise<void> {
    try {
      await super.close(reason);
    } finally {
      this.#isClosed = true;
      for (const wake of this.#waiters) wake();
    }
  }

  refusal(): TidemarkError {
    return modeRefusal(this.log.name, this.mode, 'be written to');
  }

  /** Resolves once the engine has ended, after which its connections run nothing. */
  whenClosed(signal: AbortSignal | undefined): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    if (signal?.aborted === true) return Promise.reject(interrupted());
    return new Promise((resolve, reject) => {
      const end = (error?: TidemarkError): void => {
        timer.cancel();
        signal?.removeEventListener('abort', onAbort);
        this.#waiters.delete(end);
        if (error === undefined) resolve();
        else reject(error);
      };
      const onAbort = (): void => end(interrupted());
      const timer = this.#timers.after(FROZEN_TIMEOUT_MS, () => {
        const { message, nextStep = '' } = modeRefusal(this.log.name, this.mode, 'serve this request now');
        end(new TidemarkError('UNAVAILABLE', message, { nextStep }));
      });
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#waiters.add(end);
    });
  }
}

class RestrictedConnection extends WrappedConnection {
  readonly #engine: RestrictedEngine;

  constructor(engine: RestrictedEngine, connection: EngineConnection) {
    super(connection);
    this.#engine = engine;
  }

  override async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const { mode, log } = this.#engine;
    if (mode.kind === 'frozen') {
      const acceptsOldState = options.consistency !== 'strong' && (options.minLsn ?? NO_LSN) <= log.vdl;
      if (!acceptsOldState || !isReadRequest(steps)) await this.#engine.whenClosed(options.signal);
    }
    const onEvent = (event: BatchEvent): void | Promise<void> =>
      options.onEvent(event.kind === 'step-error' ? { ...event, error: this.#explain(event.error) } : event);
    return super.run(steps, { ...options, onEvent });
  }

  override async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    if (this.#engine.mode.kind === 'frozen') await this.#engine.whenClosed(options.signal);
    try {
      return await super.runScript(sql, options);
    } catch (error) {
      throw error instanceof SqlFailure
        ? new SqlFailure(this.#explain(error.error), error.isUncommitted)
        : error;
    }
  }

  /** Replaces SQLite's message for a refused write with the reason. */
  #explain(error: SqlError): SqlError {
    if (error.code !== 'SQLITE_READONLY') return error;
    const { message, nextStep } = this.#engine.refusal();
    return { ...error, message, nextStep };
  }
}
