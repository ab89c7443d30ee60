/**
 * Gives one seat of the cluster's metadata to another storage node (docs/adr/0018-metadata-moves-seat-by-seat.md). The move
 * is one change of the cluster register. The new holder then copies the metadata by itself, so nothing is left to finish if
 * this process dies.
 *
 * Invariant: a move is decided only on the place whose other seats were just seen to vote.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { mayVoteOnMetadata } from '../../src/messages/voting.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { withSeatMoved } from '../../src/register/metadata.ts';
import { isLost } from '../../src/register/node-states.ts';
import type { MetadataPlace } from '../../src/register/values.ts';
import { isMetadataNode, metadataPlaceOf } from '../cluster/io/cluster-nodes.ts';
import { retryUntilDeadline } from '../cluster/io/retry.ts';
import { readStatuses, type SurveyContext } from './cluster-survey.ts';
import type { Move } from './move-facts.ts';

const POLICY = { timeoutMs: 60_000, pauseMs: 200 };

type MoverContext = Pick<SurveyContext, 'directory' | 'clients' | 'clock' | 'timers'>;

/** Returns false if the move no longer applies. Rejects with NO_QUORUM if too few of the other seats vote. */
export async function moveSeat(
  context: MoverContext,
  { from, to }: Pick<Move, 'from' | 'to'>,
): Promise<boolean> {
  const { view } = context.directory;
  const cluster = await view.refresh();
  const place = metadataPlaceOf(cluster);
  const members = place.seats.map(({ nodeId }) => nodeId);
  if (!members.includes(from) || members.includes(to)) return false;
  const staying = place.seats.filter(({ nodeId }) => nodeId !== from && !isLost(cluster, nodeId));
  const statuses = await readStatuses(context, { ...cluster, nodes: staying });
  const voting = [...statuses.values()].filter((status) => isVoting(status, place)).length;
  if (voting < WRITE_QUORUM) {
    throw new TidemarkError(
      'NO_QUORUM',
      `the metadata stays on ${from}, because only ${voting} of its other five nodes vote`,
      {
        nextStep: 'Start the storage nodes that do not respond, then retry.',
      },
    );
  }
  const after = await view.change((current) => {
    const taker = current.nodes.find(({ nodeId }) => nodeId === to);
    if (
      taker === undefined ||
      isLost(current, to) ||
      (current.metadata?.generation ?? 0) !== place.generation
    )
      return null;
    const vacated = (current.vacated ?? []).filter((node) => node !== to);
    return { ...current, vacated, metadata: withSeatMoved(metadataPlaceOf(current), from, taker) };
  });
  return !isMetadataNode(after, from);
}

/** Resolves once the node votes in its seat, or has none any more. Rejects with UNAVAILABLE after a minute. */
export function awaitSeat(context: MoverContext, node: NodeId, isAbandoned: () => boolean): Promise<void> {
  return retryUntilDeadline(context, { ...POLICY, shouldRetry: () => !isAbandoned() }, async () => {
    const { cluster } = context.directory;
    const place = metadataPlaceOf(cluster);
    const nodes = place.seats.filter(({ nodeId }) => nodeId === node);
    const status = (await readStatuses(context, { ...cluster, nodes })).get(node);
    if (nodes.length === 0 || (status !== undefined && isVoting(status, place))) return;
    throw new TidemarkError('UNAVAILABLE', `${node} has not copied the cluster's metadata yet`, {
      nextStep: `Check that ${node} runs and reaches the other storage nodes, then retry.`,
    });
  });
}

function isVoting(status: StatusReply, { generation }: MetadataPlace): boolean {
  return (status.metadataGeneration ?? 0) >= generation && mayVoteOnMetadata(status);
}
