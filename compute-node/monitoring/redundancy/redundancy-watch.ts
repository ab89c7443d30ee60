/**
 * Reports the cluster's redundancy on request. The storage nodes' totals show whether a copy can be missing. Only then are
 * the volumes surveyed, which opens none of them.
 *
 * Invariants
 * 1. A count is used only while the nodes are in the states in which it was made. Without one, the state is unknown.
 * 2. While those states last, surveys take at most a tenth of the time, however often a report is requested.
 */
import { within } from '../../../src/adapters/within.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { totalsOf } from '../../../src/messages/segment-totals.ts';
import type { StatusReply } from '../../../src/messages/status.ts';
import { mayVote, mayVoteOnMetadata } from '../../../src/messages/voting.ts';
import { COPIES, WRITE_QUORUM } from '../../../src/quorum/quorum.ts';
import {
  type FailedNode,
  type RedundancyReport,
  totalMoves,
  type VolumeRedundancy,
} from '../../../src/quorum/redundancy.ts';
import { isLost, isVacated } from '../../../src/register/node-states.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { Healer } from '../../operations/healer.ts';
import { type CountedSurvey, type CountOptions, countCopies } from './count-copies.ts';
import { TimeLeft } from './time-left.ts';

/** A report waits this long after the start of a survey. */
const WAIT_MS = 1_500;
const LEAST_PAUSE_MS = 1_000;
const PAUSE_PER_SURVEY = 9;

const NOTHING_MISSING: VolumeRedundancy = {
  ageMs: 0,
  degradedGroups: 0,
  worstGroups: [],
  degradedRegisters: 0,
  fewestCopies: COPIES,
  moveCounts: { repair: 0, drain: 0, balance: 0 },
  moves: [],
  bytesLeft: 0,
  timeLeftMs: null,
  obstacles: [],
};

/** The statuses of the storage nodes that have just responded. */
type Responses = ReadonlyMap<NodeId, StatusReply>;

export interface RedundancySources {
  readonly directory: Pick<VolumeDirectory, 'cluster' | 'metadata'>;
  readonly clusterName: string | undefined;
  readonly isOnMachine?: boolean;
  readonly healer: Pick<Healer, 'watch' | 'repairAfterMs'> | null;
  /** Surveys the cluster without waiting for any other nodes than these. */
  readonly survey: (responding: readonly NodeId[]) => Promise<CountedSurvey>;
  readonly clock: Clock;
  readonly timers: Timers;
}

interface Count {
  readonly situation: string;
  readonly atMs: number;
  readonly expiresAtMs: number;
  /** Null if the survey failed. */
  readonly volumes: VolumeRedundancy | null;
}

export class RedundancyWatch {
  readonly #sources: RedundancySources;
  readonly #timeLeft = new TimeLeft();
  #last: Count | null = null;
  /** While a survey runs, this resolves when the survey has ended or is late. */
  #surveying: Promise<void> | null = null;

  constructor(sources: RedundancySources) {
    this.#sources = sources;
  }

  async report(responses: Responses): Promise<RedundancyReport> {
    const { cluster, metadata } = this.#sources.directory;
    const voting = new Set([...responses].filter(([, status]) => mayVote(status)).map(([node]) => node));
    const metadataCopies = [...responses].filter(
      ([node, status]) => metadata.members.includes(node) && mayVoteOnMetadata(status),
    ).length;
    const hasQuorum = metadataCopies >= WRITE_QUORUM;
    const inUse = cluster.nodes.filter(({ nodeId }) => !isVacated(cluster, nodeId));
    const failedNodes = inUse.flatMap((node) => this.#failureOf(node, responses, hasQuorum) ?? []);
    const isCalm =
      failedNodes.length === 0 &&
      inUse.every(
        ({ nodeId }) => voting.has(nodeId) && totalsOf(responses.get(nodeId) as StatusReply).notVoting === 0,
      );
    const volumes = hasQuorum ? await this.#volumes(isCalm, responses, voting, failedNodes) : null;
    const isComplete = volumes?.fewestCopies === COPIES && metadataCopies === COPIES;
    const { clusterName, isOnMachine } = this.#sources;
    return {
      state: volumes === null ? 'unknown' : isComplete ? 'complete' : 'degraded',
      metadataCopies,
      failedNodes,
      vacatedNodes: cluster.vacated ?? [],
      volumes,
      ...(clusterName && volumes?.obstacles.length ? { clusterName } : {}),
      ...(isOnMachine && volumes?.obstacles.length ? { isOnMachines: true } : {}),
    };
  }

  #failureOf({ nodeId, az }: ClusterNode, responses: Responses, hasQuorum: boolean): FailedNode | null {
    const { directory, healer } = this.#sources;
    const { cluster } = directory;
    const failure = (repair: FailedNode['repair'], startsInMs: number | null = null): FailedNode => ({
      nodeId,
      az,
      repair,
      startsInMs,
    });
    if (isLost(cluster, nodeId)) return failure('started');
    const status = responses.get(nodeId);
    if (status !== undefined) return status.diskHungMs ? failure('hung-disk') : null;
    if (!cluster.nodes.some((other) => other.az === az && responses.has(other.nodeId)))
      return failure('zone-outage');
    if (!hasQuorum) return failure('no-quorum');
    if (healer === null) return failure('off');
    const leftMs = healer.watch.msUntilLost(nodeId, this.#nowMs) ?? healer.repairAfterMs;
    return leftMs > 0 ? failure('waiting', Math.ceil(leftMs)) : failure('unconfirmed');
  }

  async #volumes(
    isCalm: boolean,
    responses: Responses,
    voting: ReadonlySet<NodeId>,
    failedNodes: readonly FailedNode[],
  ): Promise<VolumeRedundancy | null> {
    const { directory, healer, timers } = this.#sources;
    // No segment is being copied between two moves of a series, which goes on.
    const wasMoving = this.#last?.volumes != null && totalMoves(this.#last.volumes) > 0;
    if (isCalm && !wasMoving) {
      this.#last = null;
      return NOTHING_MISSING;
    }
    const silent = failedNodes
      .filter(({ repair }) => repair !== 'started' && repair !== 'zone-outage')
      .map(({ nodeId }) => nodeId as NodeId);
    const { nodes, lost, draining, vacated } = directory.cluster;
    const isQuarantined = [...responses.values()]
      .map(totalsOf)
      .some(({ notVoting, hydrating }) => notVoting > hydrating);
    const situation = JSON.stringify([
      nodes.length,
      lost,
      draining,
      vacated,
      [...voting].sort(),
      silent,
      isQuarantined,
    ]);
    if (
      this.#surveying === null &&
      (this.#last?.situation !== situation || this.#nowMs >= this.#last.expiresAtMs)
    ) {
      const options = { voting, silent: new Set(silent), mayBalance: healer !== null };
      const counting = this.#count(situation, [...responses.keys()], options).finally(() => {
        this.#surveying = null;
      });
      this.#surveying = within(timers, WAIT_MS, counting, undefined);
    }
    await this.#surveying;
    const last = this.#last;
    if (last?.situation !== situation || last.volumes === null) return isCalm ? NOTHING_MISSING : null;
    return { ...last.volumes, ageMs: Math.round(this.#nowMs - last.atMs) };
  }

  async #count(situation: string, responding: readonly NodeId[], options: CountOptions): Promise<void> {
    const atMs = this.#nowMs;
    let volumes: VolumeRedundancy | null = null;
    try {
      const counted = {
        ...countCopies(await this.#sources.survey(responding), options),
        ageMs: 0,
        timeLeftMs: null,
      };
      const backlog = { atMs, moves: totalMoves(counted), bytes: counted.bytesLeft };
      volumes = { ...counted, timeLeftMs: this.#timeLeft.observe(backlog) };
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    }
    const pauseMs = Math.max(LEAST_PAUSE_MS, (this.#nowMs - atMs) * PAUSE_PER_SURVEY);
    this.#last = { situation, atMs, expiresAtMs: this.#nowMs + pauseMs, volumes };
  }

  get #nowMs(): number {
    return this.#sources.clock.now().monotonicMs;
  }
}
