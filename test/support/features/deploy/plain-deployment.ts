/** Runs a deployment between two plain volumes, with the real rules, plan, decoder, applier and checks. */
import type { Comparison, FollowPlan, FollowRequest } from '../../../../compute-node/features/deploy/api.ts';
import { dropCursor } from '../../../../compute-node/features/deploy/apply/applier.ts';
import { requireUnchangedInputs } from '../../../../compute-node/features/deploy/check/inputs.ts';
import {
  type ForeignKeyCheck,
  foreignKeyProblems,
  guardedTables,
  indexProblems,
  requireMatchingIndexes,
} from '../../../../compute-node/features/deploy/check/soundness.ts';
import { verify } from '../../../../compute-node/features/deploy/check/verify.ts';
import { withWrites } from '../../../../compute-node/features/deploy/rules/statement-writes.ts';
import type { ApplyPlan } from '../../../../compute-node/features/deploy/plan/plan.ts';
import { withConnection } from '../../../../compute-node/features/deploy/plan/sql.ts';
import { checkRules, recheckRules } from '../../../../compute-node/features/deploy/rules/rules.ts';
import { Session, withWideningReach } from '../../../../compute-node/features/deploy/session.ts';
import type { SpillOptions } from '../../../../compute-node/features/deploy/spill/spill-pool.ts';
import { notReady } from '../../../../compute-node/features/deploy/status.ts';
import {
  type DraftWrite,
  type FollowRules,
  otherSide,
  type Side,
  type VerificationRecord,
} from '../../../../src/register/deployment.ts';
import { databaseFrom } from '../diff/plain-merge.ts';
import { PlainVolume } from './plain-volume.ts';
import { historyOf } from '../diff/schema-history.ts';
import { testScratch } from '../../engine/test-scratch.ts';

const READ = { readonly: true };

/** The memory holds about two rows, so most steps begin in memory and continue in scratch files. */
export function testSpill(tempBytes = Number.POSITIVE_INFINITY, memoryBytes = 400): SpillOptions {
  return { scratch: testScratch(tempBytes), memoryBytes };
}

export class PlainDeployment {
  readonly blue: PlainVolume;
  readonly green: PlainVolume;
  rules: FollowRules | null = null;
  verification: VerificationRecord | null = null;
  spill = testSpill();
  #recorded: readonly DraftWrite[] = [];
  #writes: ReadonlyMap<string, number> = new Map();
  #side: Side = 'blue';
  #switches = 0;
  #start;
  readonly #startMicros = Date.now() * 1_000;

  constructor(base: Uint8Array) {
    [this.blue, this.green] = [new PlainVolume(base), new PlainVolume(base)];
    this.#start = this.blue.end;
    this.blue.recordsFates = true;
  }

  /** Each of the migration's scripts is one commit. */
  static async create(schema: string, ...migration: readonly string[]): Promise<PlainDeployment> {
    const database = await databaseFrom(null, schema);
    const deployment = new PlainDeployment(database.bytes());
    database.close();
    for (const script of migration) await deployment.green.commit(`PRAGMA foreign_keys = OFF; ${script}`);
    return deployment;
  }

  get live(): PlainVolume {
    return this[this.#side];
  }

  get standby(): PlainVolume {
    return this[otherSide(this.#side)];
  }

  /** Commits a script in green, which records its statements as a draft does. */
  async migrate(script: string): Promise<void> {
    this.#recorded = withWrites(this.#recorded, [script]);
    await this.green.commit(script);
  }

  async follow(given: Partial<FollowRequest> = {}): Promise<FollowPlan> {
    const request = { maps: {}, mapsBack: {}, own: [], writes: this.#recorded, ...given };
    const { green, rules: stored } = this;
    const [base, migrated] = [await green.connect(READ, 0), await green.connect(READ)];
    try {
      const { rules, plan, forward } = await (stored === null
        ? checkRules(
            green,
            { base, green: migrated, history: historyOf(green.states), startMicros: this.#startMicros },
            request,
          )
        : recheckRules(this, stored, request));
      if (stored === null) await requireMatchingIndexes(green, forward);
      this.rules = rules;
      return plan;
    } finally {
      await Promise.all([base.close(), migrated.close()]);
    }
  }

  /** Commits each script in the live volume. The standby follows at the next command. */
  async write(...scripts: readonly string[]): Promise<void> {
    for (const script of scripts) await this.live.commit(script);
  }

  /** Rejects with DEPLOYMENT_HALTED. */
  async catchUp(): Promise<Session> {
    const { live, standby } = this;
    const options = { live, standby, targetSide: otherSide(this.#side), rules: this.rules as FollowRules };
    let session!: Session;
    await withWideningReach(async (reach) => {
      const names = { source: 'live', target: 'standby' };
      session = await Session.open(
        { ...options, names, stream: `${this.#switches}`, hasSwitched: this.#switches > 0 },
        this.spill,
      );
      const cursor = (await session.applier.readCursor()) ?? this.#start;
      try {
        await session.step(reach, (read) => live.readChanges(cursor, read));
        this.#writes = await session.applier.readWrites();
      } finally {
        await session.close();
      }
    });
    return session;
  }

  async verify(): Promise<Comparison> {
    const { plan } = await this.catchUp();
    const request = {
      indexProblems: await indexProblems(this.standby, plan.indexes),
      expectsDefaults: this.#switches === 0,
      signal: new AbortController().signal,
      onProgress: () => {},
    };
    return this.#withSides(plan, (sides) => verify({ ...sides, ...request }));
  }

  /** Switches or rolls back. */
  async move(): Promise<void> {
    if (this.#side === 'green') requireNone(this.rules?.rollbackObstacle);
    const { plan, rollbackObstacle } = await this.catchUp();
    if (this.#side === 'green') requireNone(rollbackObstacle);
    const ofKeys = await this.#withSides(plan, (sides) => foreignKeyProblems(sides, guardedTables(plan)));
    const [problem] = [...ofKeys, ...(await indexProblems(this.standby, plan.indexes))];
    requireNone(problem && `${problem.table}: ${problem.message}`);
    const { rules, verification } = this;
    await requireUnchangedInputs(
      { name: 'app', side: this.#side, rules, verification },
      async () => this.#writes,
    );
    await dropCursor(this.standby);
    this.#side = otherSide(this.#side);
    this.live.recordsFates = true;
    this.#switches += 1;
    this.#start = this.live.end;
  }

  /** Queries a side, by default the live one, and joins each row's values with `|`. */
  async rows(sql: string, side = this.#side): Promise<string[]> {
    const database = await databaseFrom(this[side].file, '');
    try {
      return database.rows(sql).map((row) => row.join('|'));
    } finally {
      database.close();
    }
  }

  #withSides<T>(plan: ApplyPlan, work: (sides: ForeignKeyCheck) => Promise<T>): Promise<T> {
    return withConnection(this.live, READ, (source) =>
      withConnection(this.standby, READ, (target) => work({ plan, source, target, earlier: null })),
    );
  }
}

function requireNone(obstacle: string | null | undefined): void {
  if (obstacle != null) throw notReady(obstacle, 'Nothing was changed.');
}
