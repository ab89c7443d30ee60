/**
 * Gives one seat of the cluster's metadata to another storage node (docs/adr/0018-metadata-moves-seat-by-seat.md). The taker
 * first copies the metadata as a learner, which is recorded nowhere. The move is then one change of the cluster register, and
 * the taker fetches the rest by itself. So nothing is left to finish or to revert if this process dies or gives up.
 *
 * Invariant: a move is decided only on the place whose other seats were just seen to vote, and to have been copied.
 */
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { NO_VOLUME, type StatusReply } from '../../src/messages/status.ts';
import { mayVote } from '../../src/messages/voting.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { withSeatMoved } from '../../src/register/metadata.ts';
import { isLost, isOutOfService } from '../../src/register/node-states.ts';
import type { MetadataPlace, Seat } from '../../src/register/values.ts';
import { isMetadataNode, metadataPlaceOf } from '../cluster/io/cluster-nodes.ts';
import { retryUntilDeadline } from '../cluster/io/retry.ts';
import { readStatuses } from '../cluster/io/status/read-statuses.ts';
import type { SurveyContext } from './cluster-survey.ts';
import type { Move } from './move-facts.ts';

const POLICY = { timeoutMs: 60_000, pauseMs: 200 };
/** With this many of the five other seats, the metadata stays usable even if the taker dies at once. */
const NEEDED_SEATS = WRITE_QUORUM;
/** A seat that is still copying after this time counts as absent, and no longer holds up the moves of the others. */
const OTHER_COPY_MS = 10_000;

type MoverContext = Pick<SurveyContext, 'directory' | 'clients' | 'clock' | 'timers'>;
type SeatMove = Pick<Move, 'from' | 'to'>;

/**
 * Returns true once the taker votes. Returns false if the move no longer applies, is abandoned, or needs nodes that have gone
 * down, so the caller should plan again. Rejects with NO_QUORUM or UNAVAILABLE if it has waited for a minute.
 */
export async function moveSeat(
  context: MoverContext,
  move: SeatMove,
  isAbandoned: () => boolean,
): Promise<boolean> {
  const startMs = context.clock.now().monotonicMs;
  const isMoved = await retryUntilDeadline(context, { ...POLICY, shouldRetry: isTidemarkError }, async () => {
    const awaitsOthers = context.clock.now().monotonicMs - startMs < OTHER_COPY_MS;
    const place = isAbandoned() ? null : await placeIfLearned(context, move, awaitsOthers);
    return place !== null && giveSeat(context, place, move);
  });
  if (isMoved) await awaitSeat(context, move.to, isAbandoned);
  return isMoved;
}

/** Lets the taker copy. Returns the place once the seat may move, and null if it cannot. Rejects while it has to wait. */
async function placeIfLearned(
  { directory, clients }: MoverContext,
  { from, to }: SeatMove,
  awaitsOthers: boolean,
): Promise<MetadataPlace | null> {
  const cluster = await directory.view.refresh();
  if (!isMetadataNode(cluster, from) || isMetadataNode(cluster, to) || isOutOfService(cluster, to))
    return null;
  const place = metadataPlaceOf(cluster);
  const staying = place.seats.filter(({ nodeId }) => nodeId !== from && !isLost(cluster, nodeId));
  const request = { clusterId: cluster.clusterId, onlyVolume: NO_VOLUME };
  const [statuses, learners] = await Promise.all([
    readStatuses(clients, staying, request),
    readStatuses(clients, [to], { ...request, learnFrom: staying.map(({ nodeId }) => nodeId) }),
  ]);
  const learner = learners.get(to);
  const up = [...statuses.values()].filter(({ diskHungMs }) => !diskHungMs);
  if (learner === undefined || learner.diskHungMs || up.length < NEEDED_SEATS) return null;
  const voting = staying.filter((seat) => isVoting(seat, statuses.get(seat.nodeId))).length;
  if (voting < NEEDED_SEATS) {
    throw new TidemarkError(
      'NO_QUORUM',
      `the metadata stays on ${from}, because only ${voting} of its other five nodes vote`,
      { nextStep: 'Wait until `tidemark status` shows that they have recovered, then retry.' },
    );
  }
  // With two seats copying and two absent, neither of the first two would have its three sources.
  const copying = staying.find((seat) => isCopying(seat, statuses.get(seat.nodeId)));
  if (copying !== undefined && awaitsOthers) throw notCopied(copying.nodeId);
  if ((learner.learnedSeats ?? 0) < NEEDED_SEATS) throw notCopied(to);
  return place;
}

/** Commits the next place, unless `place` is outdated or the taker is out of service. Returns whether the taker has a seat. */
export async function giveSeat(
  { directory }: Pick<MoverContext, 'directory'>,
  place: MetadataPlace,
  { from, to }: SeatMove,
): Promise<boolean> {
  const after = await directory.view.change((current) => {
    const taker = current.nodes.find(({ nodeId }) => nodeId === to);
    const isOutdated = (current.metadata?.generation ?? 0) !== place.generation;
    if (taker === undefined || isOutOfService(current, to) || isOutdated) return null;
    return { ...current, metadata: withSeatMoved(metadataPlaceOf(current), from, taker) };
  });
  return isMetadataNode(after, to);
}

/** Resolves once the node votes in its seat, or has none any more. Rejects with UNAVAILABLE after a minute. */
export function awaitSeat(context: MoverContext, node: NodeId, isAbandoned: () => boolean): Promise<void> {
  return retryUntilDeadline(context, { ...POLICY, shouldRetry: () => !isAbandoned() }, async () => {
    const { clusterId, seats } = metadataPlaceOf(context.directory.cluster);
    const seat = seats.find(({ nodeId }) => nodeId === node);
    if (seat === undefined) return;
    const statuses = await readStatuses(context.clients, [node], { clusterId, onlyVolume: NO_VOLUME });
    if (!isVoting(seat, statuses.get(node))) throw notCopied(node);
  });
}

function isVoting(seat: Seat, status: StatusReply | undefined): boolean {
  return status !== undefined && mayVote(status) && !isCopying(seat, status);
}

/** A node need not have heard of the later moves of other seats, because the next request tells it. */
function isCopying({ since }: Seat, status: StatusReply | undefined): boolean {
  return (
    status !== undefined && (status.isCopyingMetadata === true || (status.metadataGeneration ?? 0) < since)
  );
}

function notCopied(node: NodeId): TidemarkError {
  return new TidemarkError('UNAVAILABLE', `${node} has not copied the cluster's metadata yet`, {
    nextStep: `Check that ${node} runs and reaches the other storage nodes, then retry.`,
  });
}
