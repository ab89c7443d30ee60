/** Runs the steps of an `Execute` call on a connection, and finds out what became of its transaction. */
import { NO_LSN } from '../../../../src/log/lsn.ts';
import type { BatchEvent, Step } from '../../../engine/api.ts';
import { STRONG } from '../../../session/consistency.ts';
import { reportError } from '../../../session/errors.ts';
import { ROLLBACK } from '../../../session/idle-transaction.ts';
import type { SessionStream } from '../../../session/session-stream.ts';
import { endsTransaction } from '../../../engine/sql/transaction-statement.ts';
import { failureOf, ResultCollector } from '../../../server/hrana/collect-result.ts';
import type { BufferAccount } from '../../../server/hrana/buffer-budget.ts';
import { noteIfBug, type ServerContext } from '../../../server/http/server-context.ts';
import type { ReplicaConnection } from './client-connections.ts';
import { type Executed, PROXY_ENCODING, withoutResults } from './results.ts';

export interface StepsOutcome extends Executed {
  readonly hasFailed: boolean;
  /**
   * True if an error or a disconnect has rolled back the client's transaction. It still counts as open, because the client
   * may miss this response, or ignore the error and send the rest of the transaction.
   */
  readonly isRolledBack: boolean;
}

/** Reports every failure in the results, where the client also learns the state of its transaction. */
export async function runSteps(
  context: ServerContext,
  { stream, isInTransaction: wasInTransaction }: ReplicaConnection,
  steps: readonly Step[],
  account: BufferAccount,
): Promise<StepsOutcome> {
  const stopper = new AbortController();
  const maxBytes = context.limits.maxResponseBytes;
  const collector = new ResultCollector(PROXY_ENCODING, { account, maxBytes, stop: () => stopper.abort() });
  let failedStep = null as number | null;
  const onEvent = (event: BatchEvent): void => {
    if (event.kind === 'step-error') failedStep ??= event.step;
    collector.onEvent(event);
  };
  const onRestart = (): void => {
    failedStep = null;
    collector.onRestart();
  };
  let outcome: Pick<Executed, 'results' | 'lsn'>;
  try {
    const request = { steps, onEvent, onRestart, consistency: STRONG, signal: stopper.signal };
    const { lsn, isAutocommit } = await stream.run(request).catch((error: unknown) => {
      throw failureOf(collector.refusal, error);
    });
    outcome = { results: collector.batchResult(steps.length, isAutocommit), lsn };
  } catch (error) {
    noteIfBug(context, error, 'a statement of an embedded replica');
    failedStep ??= steps.length - 1;
    outcome = { results: withoutResults(steps.length, reportError(error)), lsn: NO_LSN };
    if (!wasInTransaction) await cancelBegin(stream);
  }
  const isOpen = stream.isOpen && !(await stream.isAutocommit());
  const hasBroken = failedStep !== null || !stream.isOpen;
  const isRolledBack = wasInTransaction && !isOpen && hasBroken && !endsBy(steps, failedStep ?? steps.length);
  return {
    ...outcome,
    isInTransaction: isOpen || isRolledBack,
    hasFailed: failedStep !== null,
    isRolledBack,
  };
}

/** The session takes a BEGIN that never ran for a lost transaction, but this client has queued nothing. */
async function cancelBegin(stream: SessionStream): Promise<void> {
  if (!stream.isOpen || (await stream.isAutocommit())) return;
  await stream.run({ steps: [ROLLBACK], onEvent: () => {}, consistency: STRONG }).catch(() => stream.close());
}

/** Returns true if the client has asked to end its transaction in one of the steps up to `lastStep`. */
function endsBy(steps: readonly Step[], lastStep: number): boolean {
  return steps.slice(0, lastStep + 1).some(({ statement }) => endsTransaction(statement.sql));
}
