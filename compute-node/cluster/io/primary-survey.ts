/**
 * Surveys a volume before a takeover: whether a live primary sends heartbeats for it, and which epochs its
 * segments have seen. The result is advisory, and safety does not depend on it.
 */
import { LAST_RESORT, TidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { SurveyReport } from '../../../src/messages/peek.ts';
import type { SegmentStatus, StatusReply } from '../../../src/messages/status.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import { READ_QUORUM, WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import { decodeManifest } from '../../../src/register/manifest-codec.ts';
import { movedFrom, placeOf, registerKey } from '../../../src/register/place.ts';
import type { ClusterValue, NameValue, PgConfig } from '../../../src/register/values.ts';
import { nameOfIncarnation } from '../incarnation.ts';
import { pause } from './pause.ts';
import type { StorageNodeClients } from './registers.ts';
import { runProposer } from './run-proposer.ts';
import { sameNodes } from '../placement.ts';
import { DEFAULT_DEADLINES, deadlinesOf } from '../../../src/base/deadlines.ts';

const STATUS_TIMEOUT_MS = 1_000;
const PEEK_TIMEOUT_MS = 500;
/** The extra time that slower nodes get once three have responded. */
const STRAGGLER_GRACE_MS = 50;
const RETRY_PAUSE_MS = 100;

export interface VolumePrimary {
  readonly computeId: string;
  readonly url: string;
  readonly ageMs: number;
}

/**
 * Resolves with null unless a compute node's machine accepts a connection for it. `whenRunning` then resolves once a
 * process has handled that connection, or after `stalledMs`. Neither promise rejects.
 */
export type Probe = (node: {
  readonly url: string;
}) => Promise<{ readonly whenRunning: Promise<void> } | null>;

/** Reports that another live compute node is the volume's primary. */
export class VolumeHeld extends TidemarkError {
  readonly primary: VolumePrimary;

  constructor(volume: string, primary: VolumePrimary) {
    const { computeId, url } = primary;
    super(
      'VOLUME_HELD',
      `volume '${volume}' already has a primary: compute node ${nameOfIncarnation(computeId)} at ${url}`,
      {
        nextStep: `Connect to ${url}, or stop that compute node; its volumes become available here shortly afterwards.`,
      },
    );
    this.primary = primary;
  }
}

export interface VolumeSurvey {
  /** The primary that sends heartbeats for the volume, or null if none does or too few nodes get them. */
  readonly primary: VolumePrimary | null;
  /** The compute node that sent the newest heartbeat, however old that is, unless it has released the volume. */
  readonly lastHeard: VolumePrimary | null;
  readonly highestEpochNumber: number;
  /** How many epochs have been promised since the last takeover that installed its manifest. */
  readonly unfinishedEpochs: number;
  /** Returns true if another compute node has won an epoch within this time, and has sent no heartbeat yet. */
  readonly isRivalOpening: (computeId: string, withinMs?: number) => boolean;
}

export interface SurveyOptions {
  readonly name: NameValue & { readonly volume: VolumeId };
  readonly cluster: ClusterValue;
  readonly clients: StorageNodeClients;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly deadlineMs: number;
  /** Returns the compute nodes whose heartbeats for the named volume do not count, because they give way. */
  readonly givingWay?: ((name: string) => readonly string[]) | undefined;
}

/**
 * Queries the nodes of the volume's first PG, which receive every heartbeat of its primary, until at least
 * three respond. Rejects with NO_QUORUM at the deadline.
 */
export async function surveyVolume(options: SurveyOptions): Promise<VolumeSurvey> {
  // A volume starts with its registers and its first PG on the same six nodes, and usually stays so.
  const likely = options.name.registerMembers;
  const [pgs, early] = await Promise.all([peekPgs(options), requestStatus(options, likely)]);
  const nodes = nodesOfFirstPg(options, pgs);
  const { silentMs } = deadlinesOf(options.timers);
  let responses: Responses | null = sameNodes(nodes, likely) ? early : null;
  for (;;) {
    const { replies, problems } = responses ?? (await requestStatus(options, nodes));
    responses = null;
    if (replies.length >= READ_QUORUM)
      return summarizeSurvey(options.name.volume, nodes.length, replies, silentMs);
    if (options.clock.now().monotonicMs >= options.deadlineMs) {
      const why = problems.length > 0 ? problems.join('; ') : 'timed out';
      throw new TidemarkError(
        'NO_QUORUM',
        `volume '${options.name.name}': fewer than three storage nodes responded: ${why}`,
        {
          nextStep: `Start the storage nodes that did not respond, or check the network connection to them, then retry. ${LAST_RESORT}`,
        },
      );
    }
    await pause(options.timers, RETRY_PAUSE_MS);
  }
}

/**
 * Returns the survey that the reports of a combined peek amount to, or null if a full one is needed: because fewer than
 * four are from nodes of the volume's first PG, or because one shows a recent heartbeat.
 */
export function surveyFrom(
  volume: VolumeId,
  reports: readonly SurveyReport[],
  timers: Timers,
): VolumeSurvey | null {
  const ofMembers = reports.filter(({ segments }) => segments[0]?.volume === volume);
  if (ofMembers.length < WRITE_QUORUM) return null;
  // The PG may have any number of other nodes, so the reports cannot show that a primary is cut off.
  const survey = summarizeSurvey(volume, Number.POSITIVE_INFINITY, ofMembers, deadlinesOf(timers).silentMs);
  return survey.primary === null ? survey : null;
}

interface Responses {
  readonly replies: readonly StatusReply[];
  readonly problems: readonly string[];
}

/** If the PGs are unknown, the register's own members serve as a guess. */
function nodesOfFirstPg({ name }: SurveyOptions, [first]: readonly PgConfig[]): readonly NodeId[] {
  return first === undefined ? name.registerMembers : QuorumSet.of(first).nodes;
}

/** Peeks at the manifest, which does not depose the primary. Returns no PGs if the acceptors currently disagree. */
export async function peekPgs({
  name,
  cluster,
  clients,
}: Pick<SurveyOptions, 'name' | 'cluster' | 'clients'>): Promise<readonly PgConfig[]> {
  const { clusterId } = cluster;
  let place = placeOf(name);
  let value: Uint8Array | null = null;
  for (;;) {
    const target = { clients, clusterId, key: registerKey('manifest', name.volume, place), ...place };
    const { end } = await runProposer({ ...target, callTimeoutMs: PEEK_TIMEOUT_MS }, { kind: 'peek' });
    const found = end.kind === 'done' ? end.content.value : null;
    const moved = movedFrom(place, found);
    value = moved?.value ?? found ?? value;
    if (moved === null) break;
    place = moved.place;
  }
  return value === null ? [] : decodeManifest(value).pgs;
}

function requestStatus(
  { name, cluster, clients, timers, givingWay }: SurveyOptions,
  nodes: readonly NodeId[],
): Promise<Responses> {
  const { volume } = name;
  const { silentMs } = deadlinesOf(timers);
  const request = { clusterId: cluster.clusterId, onlyVolume: volume };
  return new Promise((resolve) => {
    const replies: StatusReply[] = [];
    const problems: string[] = [];
    let awaited = nodes.length;
    const settle = () => {
      awaited -= 1;
      // If three nodes receive a primary's heartbeats, any four replies include one that reports it.
      const isClear =
        replies.length >= WRITE_QUORUM &&
        summarizeSurvey(volume, nodes.length, replies, silentMs).primary === null;
      if (awaited === 0 || isClear) resolve({ replies, problems });
      else if (replies.length === READ_QUORUM)
        timers.after(STRAGGLER_GRACE_MS, () => resolve({ replies, problems }));
    };
    for (const node of nodes) {
      const client = clients.get(node);
      const requested =
        client?.call('status', request, { timeoutMs: STATUS_TIMEOUT_MS }) ??
        Promise.reject(new TidemarkError('UNAVAILABLE', 'it is not configured'));
      requested
        .then((reply) => {
          if (reply.refusal === null) replies.push(withoutHeartbeatsOf(givingWay?.(name.name) ?? [], reply));
          else problems.push(`${node}: ${reply.refusal.message}`);
        })
        .catch((error: unknown) =>
          problems.push(`${node}: ${error instanceof Error ? error.message : String(error)}`),
        )
        .finally(settle);
    }
  });
}

function withoutHeartbeatsOf(computeIds: readonly string[], reply: StatusReply): StatusReply {
  const segments = reply.segments.map((segment) =>
    computeIds.includes(segment.primaryId) ? { ...segment, primaryId: '' } : segment,
  );
  return { ...reply, segments };
}

/**
 * Determines the primary from the `replies` of the `requested` nodes. A primary that can reach fewer than three
 * of them has neither a lease nor a write quorum, and is ignored. A writer cut off from most of the cluster
 * must not block a takeover by a node that is not.
 */
export function summarizeSurvey(
  volume: VolumeId,
  requested: number,
  replies: readonly SurveyReport[],
  silentMs = DEFAULT_DEADLINES.silentMs,
): VolumeSurvey {
  const hasRecentHeartbeat = ({ primaryId, primaryAgeMs }: SegmentStatus): boolean =>
    primaryId !== '' && primaryAgeMs < silentMs;
  const segmentsOf = (reply: SurveyReport): readonly SegmentStatus[] =>
    reply.segments.filter((segment) => segment.volume === volume);
  const segments = replies.flatMap(segmentsOf);
  const [newest] = segments
    .filter(({ primaryId }) => primaryId !== '')
    .sort((a, b) => a.primaryAgeMs - b.primaryAgeMs);
  const hasHeartbeat = (reply: SurveyReport): boolean =>
    segmentsOf(reply).some(
      (segment) => hasRecentHeartbeat(segment) && segment.primaryId === newest?.primaryId,
    );
  // A node that has just started does not count, because the primary may not have reconnected to it yet.
  const withoutHeartbeat = replies.filter((reply) => reply.uptimeMs >= silentMs && !hasHeartbeat(reply));
  const isCutOff = requested - withoutHeartbeat.length < READ_QUORUM;
  const lastHeard =
    newest === undefined
      ? null
      : { computeId: newest.primaryId, url: newest.primaryUrl, ageMs: newest.primaryAgeMs };
  const highestEpochNumber = Math.max(0, ...segments.map(epochNumber));
  // The first takeover of a volume has the number 2.
  const installedNumber = Math.max(1, ...segments.map(({ installedEpoch }) => installedEpoch?.number ?? 0));
  return {
    primary: lastHeard === null || lastHeard.ageMs >= silentMs || isCutOff ? null : lastHeard,
    lastHeard,
    highestEpochNumber,
    unfinishedEpochs: Math.max(0, highestEpochNumber - installedNumber),
    // Any four replies include two of the winner's promises, while one node may just have missed its heartbeats.
    isRivalOpening: (computeId, withinMs = silentMs) =>
      replies.filter(
        ({ openerId, openerAgeMs = 0 }) => openerId && openerId !== computeId && openerAgeMs < withinMs,
      ).length >= 2,
  };
}

function epochNumber(segment: SegmentStatus): number {
  return Math.max(segment.promisedEpoch?.number ?? 0, segment.installedEpoch?.number ?? 0);
}
