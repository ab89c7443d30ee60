/** The admin routes that list and kill running statements. */
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { STOP_TIMEOUT_MS } from '../../engine/batch-run.ts';
import { type RunningBatches, type RunningStatement, wasRunningHere } from '../../engine/running-batches.ts';
import type { ComputeNode } from '../../node.ts';
import { route } from './route.ts';

/** SQLite checks for interrupts often, but a stalled page read or one long function call can delay that. */
const END_TIMEOUT_MS = STOP_TIMEOUT_MS + 500;

export const STATEMENT_ROUTES = {
  'GET /-/statements': route({
    what: 'lists running statements with their SQL',
    need: { cluster: 'read' },
    handle: ({ node }) => ({ statements: runningStatements(node.running) }),
  }),
  'POST /-/statements/NAME/kill': route({
    what: 'cancels a statement',
    need: { cluster: 'admin' },
    query: ['own'],
    handle: ({ node, name, isOwn }) => (isOwn ? killStatement(node.running, name) : killAnywhere(node, name)),
  }),
};

export interface KilledStatement extends RunningStatement {
  /** False if the statement was interrupted but has not ended yet. */
  readonly ended: boolean;
}

/** Lists the running statements, oldest first. */
export function runningStatements(engines: readonly RunningBatches[]): readonly RunningStatement[] {
  return engines.flatMap((running) => running.list()).sort((a, b) => b.ageMs - a.ageMs);
}

/** Kills a statement on this node. Rejects with STATEMENT_NOT_FOUND or STATEMENT_OVER. */
async function killStatement(engines: readonly RunningBatches[], id: string): Promise<KilledStatement> {
  for (const running of engines) {
    const killed = running.kill(id);
    if (killed === null) continue;
    const ended = await within(
      nodeTimers,
      END_TIMEOUT_MS,
      killed.ended.then(() => true),
      false,
    );
    return { ...killed.statement, ended };
  }
  const shown = id.slice(0, 80);
  throw wasRunningHere(id)
    ? new TidemarkError('STATEMENT_OVER', `statement ${shown} has already finished`)
    : new TidemarkError('STATEMENT_NOT_FOUND', `statement ${shown} is not running on this compute node`, {
        nextStep: 'List running statements with `tidemark status`.',
      });
}

/** Kills a statement on any compute node. Rejects with STATEMENT_NOT_FOUND or STATEMENT_OVER. */
async function killAnywhere(
  node: Pick<ComputeNode, 'running' | 'requestFromOthers'>,
  id: string,
): Promise<KilledStatement> {
  try {
    return await killStatement(node.running, id);
  } catch (error) {
    if (!isTidemarkError(error, 'STATEMENT_NOT_FOUND')) throw error;
    const path = `/-/statements/${encodeURIComponent(id)}/kill?own=true`;
    const responses = await node
      .requestFromOthers({ path, body: {}, timeoutMs: 2 * END_TIMEOUT_MS })
      .catch(() => []);
    for (const response of responses)
      if (response.status === 'fulfilled') return response.value as KilledStatement;
    const over = responses.find(
      (response) => response.status === 'rejected' && isTidemarkError(response.reason, 'STATEMENT_OVER'),
    );
    throw over === undefined ? error : (over as PromiseRejectedResult).reason;
  }
}
