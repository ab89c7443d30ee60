/** Runs the steps of a concurrent transaction, with its waits for a turn and for the writer lock. */
import type { Statement } from '../../engine/api.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { BatchStatements } from '../../engine/worker/replay/concurrency.ts';
import { isRepeatableError, type Transcript } from '../../engine/worker/replay/transcript.ts';
import type { Work } from '../../engine/worker/scheduling/scheduler.ts';
import { asSqlFailure, TIME_SLICE_EXCEEDED } from '../../engine/worker/sqlite/sql-errors.ts';
import { isStale } from '../../engine/worker/write-permission.ts';
import type { Contention } from './contention.ts';
import { needsLockFor } from './lock-rules.ts';
import { type ReplayEnvironment, refreshConcurrent, replayConcurrent } from './replay.ts';

export interface StepEnvironment extends ReplayEnvironment {
  readonly contention: Contention;
  nowMs(): number;
}

export function* runStep(
  env: StepEnvironment,
  statements: BatchStatements,
  index: number,
  request: Statement,
  handle: SqlHandle,
  transcript: Transcript,
): Work {
  const startMs = env.nowMs();
  if (env.contention.needsTurn(transcript, request))
    yield* takeTurn(env, statements, request, handle, transcript);
  if (!needsLockFor(request, transcript, handle)) {
    const place = statements.output.place();
    try {
      yield* statements.run(index, request, handle, false, startMs);
      return;
    } catch (thrown) {
      if (thrown !== TIME_SLICE_EXCEEDED) {
        // An error such as "no such table" shows a state, with which later reads must agree.
        if (isRepeatableError(asSqlFailure(thrown).error)) handle.shareReadPoint();
        throw thrown;
      }
      statements.output.returnTo(place);
    }
  }
  yield* takeLock(env, statements, handle);
  yield* statements.run(index, request, handle, false, startMs);
}

/** Makes the connection's concurrent transaction an ordinary one. Throws on a conflict or a timeout. */
export function* takeLock(env: StepEnvironment, statements: BatchStatements, handle: SqlHandle): Work {
  const { connection, timeSlice } = statements;
  yield* statements.awaitLock(handle);
  timeSlice.startClock(false);
  try {
    replayConcurrent(env, connection, handle);
  } finally {
    timeSlice.stopClock();
  }
}

/** Waits for a turn at a contended statement, for at most the busy timeout, and moves the transaction to the newest state. */
function* takeTurn(
  env: StepEnvironment,
  statements: BatchStatements,
  request: Statement,
  handle: SqlHandle,
  transcript: Transcript,
): Work {
  const { connection, timeSlice } = statements;
  const { contention } = env;
  const startMs = env.nowMs();
  const meter = statements.measure(handle);
  const deadlineMs = startMs + handle.settings.busyTimeoutMs - meter.earlier.lockMs;
  contention.askForTurn(transcript, request, () => statements.wake());
  try {
    for (;;) {
      const untilMs = contention.waitsUntilMs(transcript);
      if (untilMs === null || env.nowMs() >= deadlineMs) break;
      yield* timeSlice.wait(Math.min(untilMs, deadlineMs));
    }
  } finally {
    contention.stopWaiting(transcript);
  }
  meter.lockMs = env.nowMs() - startMs;
  if (!isStale(handle)) return;
  timeSlice.startClock(false);
  try {
    refreshConcurrent(env, connection, handle, transcript);
  } finally {
    timeSlice.stopClock();
  }
}
