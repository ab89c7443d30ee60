/**
 * Repairs the cluster without an operator. It declares storage nodes lost or returned (silence-watch.ts), and carries out
 * what the planner then suggests (move-plan.ts). Every compute node may run one.
 *
 * Invariants
 * 1. All state of a repair is in the cluster register and the volumes' manifests, so any compute node continues it.
 * 2. The healers take turns only to save work. Every step is a compare-and-set or is ordered by the volume's primary.
 * 3. A node is marked as vacated only on proven manifests, and the mark goes if something turns up on it later.
 */
import type { Logger } from '../../src/adapters/logger.ts';
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Timer } from '../../src/env/env.ts';
import type { NodeId, VolumeId } from '../../src/log/lsn.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import { isLost, isVacated } from '../../src/register/node-states.ts';
import type { ClusterValue } from '../../src/register/values.ts';
import { markSilence, markVacated } from '../cluster/io/cluster-nodes.ts';
import {
  checkHealth,
  nodeFactsOf,
  proveSurvey,
  type ClusterSurvey,
  type SurveyContext,
  surveyCluster,
} from './cluster-survey.ts';
import { clearOfDropped, type SweepContext } from './dropped-registers.ts';
import { moveSeat } from './metadata-mover.ts';
import { overfullNodes } from './move-balance.ts';
import { countMoves, isFull, isInUse, isKeptBy, type NodeFacts, type MovePlan } from './move-facts.ts';
import { planMoves } from './move-plan.ts';
import { NewcomerWatch } from './newcomer-watch.ts';
import { moveVolumes } from './segment-mover.ts';
import { SilenceWatch } from './silence-watch.ts';

/** The nodes are checked this often in each period of silence, within the bounds below. */
const CHECKS_PER_PERIOD = 10;
const CHECK_MS = { least: 500, most: 10_000 };
/** A healer waits this long for each compute node that precedes it, unless the work is advancing. */
const TURN_MS = 15_000;
const TURN_CHECK_MS = 5_000;
/** The pause after a survey that found nothing to do. A change among the nodes ends it. */
const IDLE_MS = 10_000;
/** A disk shows the room that a move has freed only after a while. */
const BALANCE_PAUSE_MS = 60_000;
/** Clients' commits share the machines with a repair. */
const MAX_VOLUMES_AT_ONCE = 4;
/** The largest segment is copied in about this time. */
const PATIENCE_MS = 120_000;
const WARNINGS_PER_PASS = 5;

export interface HealerOptions extends SurveyContext, SweepContext {
  readonly repairAfterMs: number;
  /** Returns the number of running compute nodes that precede this one. */
  readonly rank: () => number;
  readonly logger: Logger;
}

export class Healer {
  readonly watch: SilenceWatch;
  readonly #options: HealerOptions;
  readonly #timer: Timer;
  /** The volumes that may have been placed on a vacated or removed node. */
  readonly #changed: Set<VolumeId>;
  #isChecking = false;
  #pass: Promise<void> | null = null;
  #isStopped = false;
  /** True until a survey has found nothing to do. */
  #hasWork = false;
  /** The states of the nodes at the last check. */
  #situation = '';
  #surveyAtMs = 0;
  #balanceAtMs = 0;
  /** The number of planned moves, and when it last changed. */
  #backlog = { moves: 0, sinceMs: 0 };

  constructor(options: HealerOptions) {
    this.#options = options;
    this.watch = new SilenceWatch(options.health, options.repairAfterMs);
    this.#changed = options.directory.listing.watch();
    const checkMs = Math.min(
      Math.max(options.repairAfterMs / CHECKS_PER_PERIOD, CHECK_MS.least),
      CHECK_MS.most,
    );
    this.#timer = options.timers.every(checkMs, () => void this.#onTick());
  }

  get repairAfterMs(): number {
    return this.#options.repairAfterMs;
  }

  /** The moves that have begun stay in the manifests, where another healer finds them. */
  stop(): void {
    this.#isStopped = true;
    this.#timer.cancel();
  }

  async #onTick(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    await this.#attempt('could not check the storage nodes', () => this.#check());
    this.#isChecking = false;
  }

  async #check(): Promise<void> {
    const { directory, clock, logger } = this.#options;
    const statuses = await checkHealth(this.#options, directory.cluster, this.watch.probed);
    if (this.#isStopped) return;
    const verdict = this.watch.observe(directory.cluster, statuses, this.#nowMs);
    const cluster = await markSilence(directory.view, verdict, clock.now().wallMicros);
    for (const node of verdict.lost)
      logger.log('warn', 'a storage node is lost, and its copies are being replaced', { node });
    for (const node of verdict.returned) logger.log('info', 'a lost storage node has returned', { node });
    const nodes = nodeFactsOf(cluster, statuses);
    this.#noteWork(cluster, nodes);
    if (this.#pass !== null || this.#isStopped || this.#nowMs < this.#surveyAtMs) return;
    if (!this.#hasWork && (this.#nowMs < this.#balanceAtMs || overfullNodes(nodes).length === 0)) return;
    this.#surveyAtMs = this.#nowMs + IDLE_MS;
    this.#pass = this.#attempt('could not repair the cluster', () => this.#runPass()).finally(() => {
      this.#pass = null;
    });
  }

  #noteWork(cluster: ClusterValue, nodes: readonly NodeFacts[]): void {
    const situation = `${statesOf(cluster)} ${nodes.map((node) => Number(node.isUp) + Number(isFull(node))).join('')}`;
    const isTroubled = nodes.some((node) => node.isLost || node.hasReturned || isFull(node));
    if (situation !== this.#situation) {
      this.#situation = situation;
      this.#surveyAtMs = 0;
      this.#hasWork ||= isTroubled;
    }
    const { listing } = this.#options.directory;
    const retired = [...(cluster.vacated ?? []), ...(cluster.removed ?? []).map(({ nodeId }) => nodeId)];
    const isMisplaced = (volume: VolumeId): boolean =>
      retired.some((node) => listing.named(volume)?.registerMembers.includes(node)) ||
      listing.manifest(volume)?.pgs.some((config) => retired.some((node) => isKeptBy(config, node))) === true;
    this.#hasWork ||= retired.length > 0 && [...this.#changed].some(isMisplaced);
    this.#changed.clear();
  }

  async #runPass(): Promise<void> {
    const { directory } = this.#options;
    const situation = this.#situation;
    const listed = await surveyCluster(this.#options);
    const states = statesOf(listed.cluster);
    const isAbandoned = (): boolean => this.#isStopped || statesOf(directory.cluster) !== states;
    const goal = { kind: 'heal', mayBalance: this.#nowMs >= this.#balanceAtMs } as const;
    let [survey, plan] = [listed, planMoves(listed, goal)];
    if (!this.#isOwnTurn(plan)) {
      this.#surveyAtMs = Math.min(this.#surveyAtMs, this.#nowMs + TURN_CHECK_MS);
      return;
    }
    if (countMoves(plan) === 0 && listed.unproven.length > 0) {
      survey = await proveSurvey(this.#options, listed, isAbandoned, openable(listed));
      plan = planMoves(survey, goal);
    }
    if (countMoves(plan) > 0) {
      this.#hasWork = true;
      const newcomers = new NewcomerWatch(this.#options, survey, plan);
      const isOver = (): boolean => isAbandoned() || newcomers.isOutdated;
      const isDone = await this.#carryOut(survey, plan, isOver).finally(() => newcomers.stop());
      if (isDone || newcomers.isOutdated) this.#surveyAtMs = 0;
      this.#balanceAtMs = this.#nowMs + BALANCE_PAUSE_MS;
      return;
    }
    if (goal.mayBalance) this.#balanceAtMs = this.#nowMs + IDLE_MS;
    if (survey.unproven.length > 0) return;
    if (!(await this.#noteVacated(survey))) return;
    const isChanging = survey.volumes.some(({ groups }) => groups.some(({ proposed }) => proposed !== null));
    if (plan.obstacles.length === 0 && !isChanging && situation === this.#situation) this.#hasWork = false;
  }

  /** After another healer has balanced, the disks look uneven until the end of its pause. */
  #isOwnTurn(plan: MovePlan): boolean {
    const moves = countMoves(plan);
    const isBalancing = plan.waves
      .flat()
      .some(({ segments }) =>
        segments.some(({ action, reason }) => action === 'begin' && reason === 'balance'),
      );
    const turnMs = isBalancing ? BALANCE_PAUSE_MS + TURN_MS : TURN_MS;
    if (moves !== this.#backlog.moves) this.#backlog = { moves, sinceMs: this.#nowMs };
    return moves === 0 || this.#nowMs - this.#backlog.sinceMs >= this.#options.rank() * turnMs;
  }

  /** Returns false if a move failed. One volume's failure does not hold up the others. */
  async #carryOut(survey: ClusterSurvey, plan: MovePlan, isAbandoned: () => boolean): Promise<boolean> {
    const { clock, timers, logger } = this.#options;
    const startedMs = this.#nowMs;
    let failures = 0;
    const onFailure = (subject: string, error: Error): void => {
      failures += 1;
      if (failures <= WARNINGS_PER_PASS && !isAbandoned())
        logger.log('warn', 'could not move a copy; will retry', { subject, error });
    };
    logger.log('info', 'moving copies to other storage nodes', { moves: countMoves(plan) });
    const { metadata } = plan;
    const moveMetadata = async (): Promise<void> => {
      try {
        if (metadata !== null) await moveSeat(this.#options, metadata, isAbandoned);
      } catch (error) {
        if (!isTidemarkError(error)) throw error;
        onFailure("the cluster's metadata", error);
      }
    };
    const options = {
      visit: survey.visit,
      clock,
      timers,
      isAbandoned,
      onFailure,
      maxAtOnce: MAX_VOLUMES_AT_ONCE,
      patienceMs: PATIENCE_MS,
    };
    const moveAll = async (): Promise<void> => {
      for await (const _ of moveVolumes(options, plan.waves));
    };
    // A seat's learner that cannot copy holds up no volume.
    await Promise.all([moveMetadata(), moveAll()]);
    if (failures === 0 && !isAbandoned())
      logger.log('info', 'moved copies to other storage nodes', {
        moves: countMoves(plan),
        tookMs: Math.round(this.#nowMs - startedMs),
      });
    return failures === 0;
  }

  /** Returns false if the survey has turned out to be incomplete. */
  async #noteVacated(survey: ClusterSurvey): Promise<boolean> {
    const { directory, logger } = this.#options;
    const { cluster } = survey;
    for (const { nodeId: node } of cluster.nodes) {
      const wasVacated = isVacated(cluster, node);
      if ((!wasVacated && !isLost(cluster, node)) || wasVacated !== isInUse(survey, node)) continue;
      if (!wasVacated && !(await clearOfDropped(this.#options, survey, node))) return false;
      await markVacated(directory.view, node, !wasVacated, cluster);
      if (!wasVacated)
        logger.log('info', 'every copy of a lost storage node has been replaced', {
          node,
          nextStep: `If it will not return, run \`tidemark node remove ${node}\`.`,
        });
    }
    return true;
  }

  async #attempt(failure: string, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      if (!this.#isStopped) this.#options.logger.log('warn', `${failure}; will retry`, { error });
    }
  }

  get #nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }
}

/** A plan is outdated once this text changes. */
function statesOf({ nodes, lost, draining }: ClusterValue): string {
  return JSON.stringify([nodes.map(({ nodeId }) => nodeId), lost, draining]);
}

/** Returns the unproven volumes that seem to have a quorum. A visit to any other would wait for a minute, and fail. */
function openable({ nodes, volumes, unproven }: ClusterSurvey): readonly string[] {
  const up = new Set<NodeId>(nodes.filter(({ isUp }) => isUp).map(({ nodeId }) => nodeId));
  const hasQuorum = (members: readonly NodeId[]): boolean =>
    members.filter((node) => up.has(node)).length >= WRITE_QUORUM;
  const labels = new Set(unproven);
  return volumes
    .filter(({ label, registers }) => labels.has(label) && hasQuorum(registers))
    .filter(({ groups }) => groups.every(({ members }) => hasQuorum(members)))
    .map(({ label }) => label);
}
