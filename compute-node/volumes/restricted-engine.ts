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
  type EngineStatus,
  type RunOptions,
  type SqlError,
  SqlFailure,
  type StatementDescription,
  type Step,
  type TransferProgress,
} from '../engine/api.ts';
import { interrupted } from '../engine/outcome.ts';
import type { RunningBatches } from '../engine/running-batches.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { isReadRequest } from '../peers/classify-batch.ts';

/** How long a batch waits for a frozen volume. A switch that stalls is given up well before. */
export const FROZEN_TIMEOUT_MS = 15_000;

type RestrictedLog = Pick<VolumeLog, 'name' | 'vdl'>;

export class RestrictedEngine implements Engine {
  readonly log: RestrictedLog;
  readonly mode: VolumeMode;
  readonly #engine: Engine;
  readonly #timers: Timers;
  readonly #waiters = new Set<() => void>();
  #isClosed = false;

  constructor(engine: Engine, log: RestrictedLog, mode: VolumeMode, timers: Timers) {
    this.#engine = engine;
    this.log = log;
    this.mode = mode;
    this.#timers = timers;
  }

  get running(): RunningBatches {
    return this.#engine.running;
  }

  get isAtRest(): boolean {
    return this.#waiters.size === 0 && this.#engine.isAtRest;
  }

  async connect(options: ConnectOptions): Promise<EngineConnection> {
    if (options.isInternal === true && !options.readonly) throw this.refusal();
    const connection = await this.#engine.connect({ ...options, readonly: true });
    return options.isInternal === true ? connection : new RestrictedConnection(this, connection);
  }

  async connectToMerge(): Promise<never> {
    throw modeRefusal(this.log.name, this.mode, 'be merged into');
  }

  async importDatabase(): Promise<never> {
    throw modeRefusal(this.log.name, this.mode, 'be imported into');
  }

  async erasePages(): Promise<boolean> {
    return false;
  }

  exportDatabase(onProgress?: (progress: TransferProgress) => void): AsyncIterable<Uint8Array> {
    return this.#engine.exportDatabase(onProgress);
  }

  enforceForeignKeys(on: boolean): void {
    this.#engine.enforceForeignKeys(on);
  }

  beginConcurrently(on: boolean): void {
    this.#engine.beginConcurrently(on);
  }

  status(): EngineStatus {
    return this.#engine.status();
  }

  drain(timeoutMs: number): Promise<void> {
    return this.#engine.drain(timeoutMs);
  }

  tryDrain(timeoutMs: number): Promise<boolean> {
    return this.#engine.tryDrain(timeoutMs);
  }

  async close(reason?: TidemarkError): Promise<void> {
    try {
      await this.#engine.close(reason);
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

class RestrictedConnection implements EngineConnection {
  readonly holdsWriterLock = false;
  readonly holdsUpWriters = false;
  readonly #engine: RestrictedEngine;
  readonly #connection: EngineConnection;

  constructor(engine: RestrictedEngine, connection: EngineConnection) {
    this.#engine = engine;
    this.#connection = connection;
  }

  get isAutocommit(): boolean {
    return this.#connection.isAutocommit;
  }

  get hasEnded(): boolean {
    return this.#connection.hasEnded;
  }

  get hasState(): boolean {
    return this.#connection.hasState;
  }

  async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const { mode, log } = this.#engine;
    if (mode.kind === 'frozen') {
      const acceptsOldState = options.consistency !== 'strong' && (options.minLsn ?? NO_LSN) <= log.vdl;
      if (!acceptsOldState || !isReadRequest(steps)) await this.#engine.whenClosed(options.signal);
    }
    const onEvent = (event: BatchEvent): void | Promise<void> =>
      options.onEvent(event.kind === 'step-error' ? { ...event, error: this.#explain(event.error) } : event);
    return this.#connection.run(steps, { ...options, onEvent });
  }

  async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    if (this.#engine.mode.kind === 'frozen') await this.#engine.whenClosed(options.signal);
    try {
      return await this.#connection.runScript(sql, options);
    } catch (error) {
      throw error instanceof SqlFailure ? new SqlFailure(this.#explain(error.error)) : error;
    }
  }

  describe(sql: string): Promise<StatementDescription> {
    return this.#connection.describe(sql);
  }

  renew(): void {
    this.#connection.renew();
  }

  interrupt(): void {
    this.#connection.interrupt();
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  /** Replaces SQLite's message for a refused write with the reason. */
  #explain(error: SqlError): SqlError {
    if (error.code !== 'SQLITE_READONLY') return error;
    const { message, nextStep } = this.#engine.refusal();
    return { ...error, message, nextStep };
  }
}
