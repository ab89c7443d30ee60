/**
 * Applies the live volume's changes to the standby, step by step. It needs no cluster, because its caller
 * (follow-loop.ts) opens the volumes and reads the changes.
 */
import { deferred } from '../../../src/base/cleanup.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { FollowRules, Side, VolumeState } from '../../../src/register/deployment.ts';
import type { ReadOptions } from '../changes/net-changes.ts';
import { Applier } from './apply/applier.ts';
import type { VolumeNames } from './apply/row-writer.ts';
import { ApplyStep, TableAltered } from './apply/step.ts';
import { inspect } from './plan/inspect.ts';
import { Mapper } from './plan/mapper.ts';
import { type ApplyPlan, makePlan } from './plan/plan.ts';
import type { Connectable } from './plan/sql.ts';
import { upgradeRules } from './rules/old-rules.ts';
import { type SpillOptions, SpillPool } from './spill/spill-pool.ts';

export interface SessionOptions {
  readonly live: Connectable;
  readonly standby: Connectable;
  readonly targetSide: Side;
  readonly rules: FollowRules;
  readonly names: VolumeNames;
  readonly stream: string;
  readonly hasSwitched?: boolean;
}

/**
 * How much a step reads.
 * - limited: a bounded number of commits.
 * - all: every commit, so that a row which was repaired later passes.
 * - merged: every commit, as if they were one.
 */
export type Reach = 'limited' | 'all' | 'merged';

/** After a failed call, the session must be closed. */
export class Session {
  readonly plan: ApplyPlan;
  readonly applier: Applier;
  readonly standby: Connectable;
  /** Why a rollback would lose writes, or null. */
  readonly rollbackObstacle: string | null;
  readonly #mapper: Mapper;
  readonly #names: VolumeNames;
  readonly #spill: SpillOptions;

  private constructor(
    { standby, rules, names }: SessionOptions,
    plan: ApplyPlan,
    applier: Applier,
    mapper: Mapper,
    spill: SpillOptions,
  ) {
    this.plan = plan;
    this.applier = applier;
    this.standby = standby;
    this.rollbackObstacle = rules.rollbackObstacle;
    this.#mapper = mapper;
    this.#names = names;
    this.#spill = spill;
  }

  static async open(options: SessionOptions, spill: SpillOptions): Promise<Session> {
    const { live, standby, targetSide, names, stream, hasSwitched } = options;
    const [source, target] = await Promise.all([inspect(live), inspect(standby)]);
    const schemas =
      targetSide === 'green' ? { blue: source, green: target } : { blue: target, green: source };
    const rules = await upgradeRules(standby, schemas, options.rules);
    const mapper = await Mapper.open(standby);
    let applier: Applier | undefined;
    try {
      const plan = await makePlan({ source, target, targetSide, rules, mapper, hasSwitched });
      applier = await Applier.open(standby, { plan, mapper, names, stream });
      await applier.raiseCounters(source.counters);
      return new Session({ ...options, rules }, plan, applier, mapper, spill);
    } catch (error) {
      await Promise.allSettled([applier?.close(), mapper.close()]);
      throw error;
    }
  }

  /** `read` supplies the changes after the cursor, and returns the state that they lead to. */
  async step(
    reach: Reach,
    read: (options: ReadOptions) => Promise<VolumeState>,
  ): Promise<{ readonly state: VolumeState; readonly hasChanges: boolean }> {
    const pool = new SpillPool(this.#spill);
    const step = new ApplyStep(
      this.plan,
      this.#names.source,
      pool,
      reach === 'merged' && this.plan.needsCommits,
    );
    let hasChanges = false;
    using _ = deferred(() => pool.close());
    const state = await read({
      isLimited: reach === 'limited',
      isByCommit: reach !== 'merged' && this.plan.needsCommits,
      onChunk: (chunk) => {
        hasChanges = true;
        return step.add(chunk);
      },
    });
    await this.applier.apply(step, state);
    return { state, hasChanges };
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.applier.close(), this.#mapper.close()]);
  }
}

/** Runs a step, and repeats it with a wider reach if that may get past a halt. Each attempt needs a new session. */
export async function withWideningReach(attempt: (reach: Reach) => Promise<void>): Promise<void> {
  try {
    await attempt('limited');
  } catch (first) {
    if (!isTidemarkError(first, 'DEPLOYMENT_HALTED')) throw first;
    await attempt('all').catch((second: unknown) => {
      if (!(second instanceof TableAltered)) throw second;
      return attempt('merged');
    });
  }
}
