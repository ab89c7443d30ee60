/**
 * Watches the nodes to which a plan moves copies, while it is carried out. The plan is outdated once one of them can no
 * longer take them. The next plan then gives its unfinished moves up (move-plan.ts).
 */
import type { Timer } from '../../src/env/env.ts';
import { checkHealth, type ClusterSurvey, nodeFactsOf, type SurveyContext } from './cluster-survey.ts';
import { isFull, type MovePlan, type NodeFacts } from './move-facts.ts';

const CHECK_MS = 1_000;
/** A newcomer that restarts within this time keeps what it has copied. */
const SILENCE_MS = 30_000;

type WatchContext = Pick<SurveyContext, 'directory' | 'clients' | 'health' | 'clock' | 'timers'>;

export class NewcomerWatch {
  isOutdated = false;
  readonly #context: WatchContext;
  /** The newcomers as the planner saw them. */
  readonly #planned: readonly NodeFacts[];
  readonly #startMs: number;
  readonly #timer: Timer;
  #isChecking = false;

  constructor(context: WatchContext, { nodes }: ClusterSurvey, { metadata, waves }: MovePlan) {
    const moves = waves
      .flat()
      .flatMap(({ segments, registers }) => [
        ...segments.filter(({ action }) => action !== 'revert'),
        registers,
      ]);
    const newcomers = new Set([metadata, ...moves].map((move) => move?.to));
    this.#context = context;
    this.#planned = nodes.filter(({ nodeId }) => newcomers.has(nodeId));
    this.#startMs = context.clock.now().monotonicMs;
    this.#timer = context.timers.every(CHECK_MS, () => void this.#check());
  }

  stop(): void {
    this.#timer.cancel();
  }

  async #check(): Promise<void> {
    if (this.#isChecking) return;
    this.#isChecking = true;
    const { directory, health, clock } = this.#context;
    const { clusterId } = directory.cluster;
    const statuses = await checkHealth(this.#context, { clusterId, nodes: this.#planned });
    const nowMs = clock.now().monotonicMs;
    for (const node of nodeFactsOf(directory.cluster, statuses)) {
      const planned = this.#planned.find(({ nodeId }) => nodeId === node.nodeId);
      if (planned === undefined) continue;
      const failingMs = health.failingMs(node.nodeId, this.#startMs, nowMs) ?? 0;
      const hungMs = Math.min(statuses.get(node.nodeId)?.diskHungMs ?? 0, nowMs - this.#startMs);
      const isSilent = Math.max(failingMs, hungMs) >= SILENCE_MS;
      this.isOutdated ||= isSilent || (isUnfit(node) && !isUnfit(planned));
    }
    this.#isChecking = false;
  }
}

function isUnfit(node: NodeFacts): boolean {
  return node.isLost || node.isDraining || isFull(node);
}
