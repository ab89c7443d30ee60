/** Connects a batch's model passes (passes.ts) to its connection, its output and the main thread. */
import { assert } from '../../../src/base/assert.ts';
import { mentionsModel, type ModelAccess, type ModelRequest, type ModelResponse } from './calls.ts';
import type { BatchSource } from '../../engine/worker-messages.ts';
import type { Connection, ReadSource } from '../../engine/worker/connection.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { endsLater } from '../../engine/worker/library-transactions.ts';
import { ModelPasses } from './passes.ts';
import type { Output } from '../../engine/worker/output.ts';
import type { Wait, Wake, Work } from '../../engine/worker/scheduling/scheduler.ts';
import type { TimeSlice } from '../../engine/worker/time-slice.ts';
import type { ExternalEnvironment } from '../../engine/worker/external-batches.ts';

/** Returns the passes of a batch, or null if it cannot call a model. */
export function modelPassesOf(
  env: ExternalEnvironment,
  connection: Connection,
  { run, output }: { readonly run: number; readonly output: Output },
  source: BatchSource | ReadSource,
  timeSlice: TimeSlice,
): ModelPasses<Wait, Wake> | null {
  if (!mayCallModel(source)) return null;
  const steps = source.kind === 'steps' ? source.steps : [];

  function* rollBack(handle: SqlHandle): Work {
    if (handle.isAutocommit) return;
    yield* timeSlice.untilFree();
    handle.rollback();
    connection.settle(env.limits.transactionTimeoutMs);
  }

  /** It may return in the middle of another batch's statement, so that a long write does not delay reads. */
  function* request(asked: ModelRequest): Generator<Wait, ModelResponse, Wake> {
    const { execution } = connection;
    assert(execution !== null, 'a batch that is not running requested model results');
    execution.externalResponse = null;
    let stop = connection.stopReason();
    if (stop === null) env.post({ kind: 'external-request', connection: connection.id, run, request: asked });
    while (stop === null) {
      yield* timeSlice.waitInAnyCase(null);
      if (execution.externalResponse !== null) return execution.externalResponse as ModelResponse;
      stop = connection.stopReason();
    }
    return { kind: 'failed', error: stop.error };
  }

  const nowMs = (): number => env.nowMs();
  return new ModelPasses(
    { steps, connection, output, nowMs, endsLater: (step) => endsLater(steps, step), rollBack, request },
    connection.options.externalAccess as readonly ModelAccess[],
  );
}

function mayCallModel(source: BatchSource | ReadSource): boolean {
  if (source.kind === 'steps') return source.steps.some(({ statement }) => mentionsModel(statement.sql));
  return source.kind === 'script' ? mentionsModel(source.sql) : source.kind === 'read';
}
