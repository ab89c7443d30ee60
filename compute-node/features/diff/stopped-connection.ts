/** Ties the SQL that a compute node runs for a client to that client's permission. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { BatchResult, EngineConnection, RunOptions, Step } from '../../engine/api.ts';
import { WrappedConnection } from '../../volumes/wrapped-engine.ts';

/** Once the signal has aborted, the running batch stops, and all batches reject with the signal's reason. */
export function stoppedBy(signal: AbortSignal | undefined, connection: EngineConnection): EngineConnection {
  return signal === undefined ? connection : new StoppedConnection(connection, signal);
}

class StoppedConnection extends WrappedConnection {
  readonly #signal: AbortSignal;

  constructor(connection: EngineConnection, signal: AbortSignal) {
    super(connection);
    this.#signal = signal;
  }

  override async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const result = await this.#unlessStopped(() => super.run(steps, { ...options, signal: this.#signal }));
    this.#signal.throwIfAborted();
    return result;
  }

  /** A script that has succeeded resolves despite the signal, because it may be a COMMIT. */
  override runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    return this.#unlessStopped(() => super.runScript(sql, { ...options, signal: this.#signal }));
  }

  async #unlessStopped(run: () => Promise<BatchResult>): Promise<BatchResult> {
    this.#signal.throwIfAborted();
    try {
      return await run();
    } catch (error) {
      throw this.#signal.aborted && !isTidemarkError(error, 'OUTCOME_UNKNOWN') ? this.#signal.reason : error;
    }
  }
}
