/**
 * A client's connection to the model engine, behind the usual connection interface. A batch refers to its
 * transaction by number, so it can be forwarded between nodes like real SQL.
 */
import type {
  EngineConnection,
  BatchEvent,
  BatchResult,
  RunOptions,
  SqlValue,
  StatementDescription,
  Step,
} from '../../../compute-node/engine/api.ts';
import { pause } from '../../../compute-node/cluster/io/pause.ts';
import { outcomeUnknown } from '../../../compute-node/engine/outcome.ts';
import type { Timers } from '../../../src/env/env.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { VolumeLog } from '../../../compute-node/log/volume-log.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import type { EngineResult, EngineTransaction, ModelEngine, SessionMemory } from './engine.ts';
import { isWriting } from './objects.ts';

/** The transactions of the whole cluster, by number. */
export class Batches {
  readonly #transactions = new Map<number, EngineTransaction>();
  #last = 0;

  begin(transaction: EngineTransaction): readonly Step[] {
    this.#last += 1;
    this.#transactions.set(this.#last, transaction);
    const writes = transaction.operations.some(isWriting);
    const sql = writes ? 'INSERT INTO objects VALUES (?)' : 'SELECT * FROM objects WHERE number = ?';
    const statement = { sql, args: [BigInt(this.#last)], namedArgs: [], wantRows: true };
    return [{ statement, condition: null }];
  }

  of([step]: readonly Step[]): EngineTransaction {
    const transaction = this.#transactions.get(Number(step?.statement.args[0]));
    if (transaction === undefined) throw new Error('the batch was never begun');
    return transaction;
  }
}

/** Reassembles a batch's events into a result. */
export class Reported {
  readonly #operations: MicroOperation[] = [];
  #end: { readonly volume: VolumeId; readonly isStale: boolean } | null = null;
  #problem: TidemarkError | null = null;

  readonly onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-error') {
      const { code, message } = event.error;
      this.#problem = new TidemarkError(code as TidemarkError['code'], message);
    }
    if (event.kind !== 'rows') return;
    for (const [row] of event.rows as unknown as readonly (readonly [Row])[]) {
      if (this.#end !== null) throw new Error('the batch sent rows after its end');
      if (row.kind === 'end') this.#end = row;
      else this.#operations.push(row);
    }
  };

  result({ lsn }: BatchResult): EngineResult {
    if (this.#problem !== null) throw this.#problem;
    if (this.#end === null) throw new Error('the batch reported no result');
    return { ...this.#end, lsn, operations: this.#operations, problem: null };
  }
}

type Row = MicroOperation | { readonly kind: 'end'; readonly volume: VolumeId; readonly isStale: boolean };

/** The product's own queries take this long, and find nothing: the model has no schema. */
const INTERNAL_QUERY_MS = 50;

export class InternalConnection implements Pick<EngineConnection, 'run' | 'close'> {
  readonly #log: VolumeLog;
  readonly #timers: Timers;

  constructor(log: VolumeLog, timers: Timers) {
    this.#log = log;
    this.#timers = timers;
  }

  async run(): Promise<BatchResult> {
    await pause(this.#timers, INTERNAL_QUERY_MS);
    return { lsn: this.#log.vdl, isAutocommit: true };
  }

  async close(): Promise<void> {}
}

export class ModelConnection implements EngineConnection {
  readonly isAutocommit = true;
  readonly hasState = false;
  readonly holdsWriterLock = false;
  readonly holdsUpWriters = false;
  readonly #engine: ModelEngine<VolumeLog>;
  readonly #batches: Batches;
  readonly #isReadonly: boolean;
  readonly #running = new Set<AbortController>();
  readonly #onClosed: () => void;
  #isClosed = false;
  #memory: SessionMemory;

  constructor(engine: ModelEngine<VolumeLog>, batches: Batches, isReadonly: boolean, onClosed: () => void) {
    this.#engine = engine;
    this.#batches = batches;
    this.#isReadonly = isReadonly;
    this.#onClosed = onClosed;
    this.#memory = { seenLsn: engine.volume.vdl };
  }

  get hasEnded(): boolean {
    return this.#engine.isEnded;
  }

  async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const { consistency, minLsn = null, signal, onEvent } = options;
    await this.#engine.draining;
    if (this.#isClosed) throw new TidemarkError('UNAVAILABLE', 'the connection was closed');
    if (signal?.aborted === true) throw new TidemarkError('INTERRUPTED', 'the batch was interrupted');
    const transaction = { ...this.#batches.of(steps), isolation: consistency, minLsn };
    if (this.#isReadonly && !this.hasEnded && transaction.operations.some(isWriting)) {
      const error = { code: 'SQLITE_READONLY', message: 'read-only', extendedCode: null, offset: null };
      await onEvent({ kind: 'step-error', step: 0, error });
      return { lsn: this.#engine.volume.vdl, isAutocommit: true };
    }
    const { lsn, operations, volume, isStale, problem } = await this.#perform(transaction, signal);
    if (problem === null) {
      const rows: readonly Row[] = [...operations, { kind: 'end', volume, isStale }];
      const hasCommitted = !isStale && transaction.operations.some(isWriting);
      if (hasCommitted) transaction.onProgress?.('durable');
      try {
        for (const row of rows) await onEvent({ kind: 'rows', rows: [[row as unknown as SqlValue]] });
      } catch (error) {
        throw hasCommitted ? outcomeUnknown(error) : error;
      }
      if (hasCommitted) transaction.onProgress?.('released');
    } else {
      const { code, message } = problem;
      await onEvent({
        kind: 'step-error',
        step: 0,
        error: { code, message, extendedCode: null, offset: null },
      });
    }
    return { lsn, isAutocommit: true };
  }

  async #perform(transaction: EngineTransaction, signal: AbortSignal | undefined): Promise<EngineResult> {
    const stopper = new AbortController();
    const stop = (): void => stopper.abort();
    this.#running.add(stopper);
    signal?.addEventListener('abort', stop, { once: true });
    try {
      return await this.#engine.run(transaction, this.#memory, stopper.signal);
    } finally {
      signal?.removeEventListener('abort', stop);
      this.#running.delete(stopper);
    }
  }

  runScript(): Promise<BatchResult> {
    return Promise.reject(new Error('clients of the simulation run no scripts'));
  }

  describe(): Promise<StatementDescription> {
    return Promise.reject(new Error('clients of the simulation describe nothing'));
  }

  renew(): void {
    this.#memory = { seenLsn: this.#engine.volume.vdl };
  }

  interrupt(): void {}

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const stopper of this.#running) stopper.abort();
    this.#onClosed();
  }
}
