/**
 * The engine of a volume in its primary region. While the gate is closed, new batches wait, and so do the results
 * of running batches. The exceptions are ROLLBACK and reads that are not strong.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import {
  type BatchEvent,
  type BatchResult,
  type ChangesetOutcome,
  type ChangesetPart,
  type ConflictPolicy,
  type ConnectOptions,
  type Engine,
  type EngineConnection,
  type ImportSource,
  type MergeConnection,
  type RunOptions,
  SqlFailure,
  type Step,
  type TransferProgress,
} from '../../../engine/api.ts';
import { outcomeUnknown } from '../../../engine/outcome.ts';
import { kindOf } from '../../../engine/sql/text.ts';
import { isPlainRead, isReadRequest } from '../../../engine/classify-batch.ts';
import type { Gate } from '../../../volumes/registry.ts';
import { WrappedConnection, WrappedEngine } from '../../../volumes/wrapped-engine.ts';

export class GatedEngine extends WrappedEngine {
  readonly #gate: Gate;

  constructor(engine: Engine, gate: Gate) {
    super(engine);
    this.#gate = gate;
  }

  override async connect(options: ConnectOptions): Promise<EngineConnection> {
    const connection = await super.connect(options);
    return options.isInternal === true && options.readonly
      ? connection
      : new GatedConnection(connection, this.#gate);
  }

  override async connectToMerge(): Promise<MergeConnection> {
    const connection = await super.connectToMerge();
    return Object.assign(new GatedConnection(connection, this.#gate), {
      stageChangeset: (part: ChangesetPart): Promise<void> => connection.stageChangeset(part),
      applyChangeset: (lastPart: ChangesetPart, policy: ConflictPolicy): Promise<ChangesetOutcome> =>
        connection.applyChangeset(lastPart, policy),
    });
  }

  catchUp(): Promise<void> {
    return this.#gate.whenOpen();
  }

  override async *exportDatabase(
    onProgress?: (progress: TransferProgress) => void,
  ): AsyncGenerator<Uint8Array> {
    await this.#gate.whenOpen();
    yield* super.exportDatabase(onProgress);
  }

  override importDatabase(
    source: ImportSource,
    onProgress?: (progress: TransferProgress) => void,
  ): Promise<{ readonly pages: number; readonly lsn: Lsn }> {
    return betweenChecks(this.#gate, undefined, () => super.importDatabase(source, onProgress));
  }
}

class GatedConnection extends WrappedConnection {
  readonly #gate: Gate;

  constructor(connection: EngineConnection, gate: Gate) {
    super(connection);
    this.#gate = gate;
  }

  override async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const gate = this.#gate;
    const { isAutocommit } = this;
    const mayPass = (): boolean => gate.isOpen || isExempt(steps, options, isAutocommit);
    if (!mayPass()) await gate.whenOpen(options.signal);
    // The engine reports a failure here as OUTCOME_UNKNOWN if the batch has committed.
    const onEvent = (event: BatchEvent): void | Promise<void> =>
      mayPass() ? options.onEvent(event) : gate.whenOpen(options.signal).then(() => options.onEvent(event));
    return super.run(steps, { ...options, onEvent });
  }

  override runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    return betweenChecks(this.#gate, options.signal, () => super.runScript(sql, options));
  }
}

function isExempt(steps: readonly Step[], { consistency }: RunOptions, wasAutocommit: boolean): boolean {
  // Inside a transaction, `isReadRequest` is not enough: it accepts a final COMMIT, which could commit writes.
  const isRead = wasAutocommit
    ? isReadRequest(steps)
    : steps.every(({ statement }) => isPlainRead(statement.sql));
  if (consistency !== 'strong' && isRead) return true;
  return steps.every(({ statement }) => kindOf(statement.sql) === 'rollback');
}

async function betweenChecks<T>(
  gate: Gate,
  signal: AbortSignal | undefined,
  write: () => Promise<T>,
): Promise<T> {
  const acknowledge = (): Promise<void> =>
    gate.whenOpen(signal).catch((error: unknown) => Promise.reject(outcomeUnknown(error)));
  await gate.whenOpen(signal);
  const result = await write().catch(async (error: unknown) => {
    // The statements before the failed one have committed.
    if (error instanceof SqlFailure) await acknowledge();
    throw error;
  });
  await acknowledge();
  return result;
}
