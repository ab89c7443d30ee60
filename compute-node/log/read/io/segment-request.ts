/**
 * Sends a request that any up-to-date segment of a PG can answer. It tries one segment, moves to the next on
 * a refusal, a failure or a delay, and repeats the round until the timeout.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Clock, Timer, Timers } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { StorageNodeMethods } from '../../../../src/messages/methods.ts';
import { pause } from '../../../cluster/io/pause.ts';
import type { StorageNodeClients } from '../../../cluster/io/registers.ts';

const CALL_TIMEOUT_MS = 2_000;
/** If a node has not responded within this time, the request also goes to the next node. */
const HEDGE_MS = 50;
const RETRY_PAUSE_MS = 50;
const DEFAULT_TIMEOUT_MS = 5_000;

export interface RequestOptions {
  readonly clients: StorageNodeClients;
  readonly clusterId: string;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly timeoutMs?: number;
}

type SegmentRequest = 'findCommit' | 'changedPages';

interface Round<M extends SegmentRequest> {
  /** The first successful reply, or null if every node failed. */
  readonly reply: StorageNodeMethods[M]['reply'] | null;
  readonly problems: readonly string[];
}

/** Rejects with NO_QUORUM if no segment responds in time. `what` describes the request in that error. */
export async function querySegment<M extends SegmentRequest>(
  options: RequestOptions,
  nodes: readonly NodeId[],
  method: M,
  request: StorageNodeMethods[M]['request'],
  what: string,
): Promise<StorageNodeMethods[M]['reply']> {
  const { clock, timers, timeoutMs = DEFAULT_TIMEOUT_MS } = options;
  const deadlineMs = clock.now().monotonicMs + timeoutMs;
  for (;;) {
    const { reply, problems } = await requestInOrder(options, nodes, method, request);
    if (reply !== null) return reply;
    if (clock.now().monotonicMs >= deadlineMs) {
      throw new TidemarkError(
        'NO_QUORUM',
        `no storage node of PG ${request.pg} could report ${what}: ${problems.join('; ')}`,
        { nextStep: 'Run `tidemark status` to see which storage nodes are reachable, then retry.' },
      );
    }
    await pause(timers, RETRY_PAUSE_MS);
  }
}

/** Tries each node once, and moves to the next as soon as one fails or is late. */
function requestInOrder<M extends SegmentRequest>(
  { clients, timers }: RequestOptions,
  nodes: readonly NodeId[],
  method: M,
  request: StorageNodeMethods[M]['request'],
): Promise<Round<M>> {
  return new Promise((resolve) => {
    const problems: string[] = [];
    const left = [...nodes];
    let unanswered = 0;
    let hedge: Timer | null = null;
    let isOver = false;
    const end = (reply: StorageNodeMethods[M]['reply'] | null): void => {
      if (isOver) return;
      isOver = true;
      hedge?.cancel();
      resolve({ reply, problems });
    };
    const fail = (node: NodeId, why: string): void => {
      unanswered -= 1;
      problems.push(`${node}: ${why}`);
      if (!isOver) next();
    };
    const next = (): void => {
      hedge?.cancel();
      const node = left.shift();
      if (node === undefined) {
        if (unanswered === 0) end(null);
        return;
      }
      unanswered += 1;
      hedge = timers.after(HEDGE_MS, next);
      const client = clients.get(node);
      if (client === undefined) {
        fail(node, 'it is not connected');
        return;
      }
      client.call(method, request, { timeoutMs: CALL_TIMEOUT_MS }).then(
        (reply) => {
          if (reply.refusal !== null) {
            fail(node, reply.refusal.message);
            return;
          }
          unanswered -= 1;
          end(reply);
        },
        (error: unknown) => fail(node, error instanceof Error ? error.message : String(error)),
      );
    };
    next();
  });
}
