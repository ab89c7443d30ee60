/**
 * The commands of blue/green deployments (docs/guides/deployments.md). Each runs at the primary of the live volume,
 * and rejects with VOLUME_HELD elsewhere.
 */
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import { Deposed } from '../../../src/base/deposed.ts';
import { ignoring, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import {
  deploymentOf,
  type FollowRules,
  type LiveMember,
  otherSide,
  standbyName,
} from '../../../src/register/deployment.ts';
import { modeRefusal } from '../../../src/register/mode.ts';
import type { Engine } from '../../engine/api.ts';
import { modeOf } from '../../volumes/modes.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type {
  Comparison,
  CreateRequest,
  DeploymentStatus,
  Finished,
  FinishedReplay,
  FinishRequest,
  FollowRequest,
  ListedDeployment,
  Observer,
  Switched,
} from './api.ts';
import {
  foreignKeyProblems,
  guardedTables,
  type Problem,
  requireMatchingIndexes,
} from './check/soundness.ts';
import { requireReplay } from './check/inputs.ts';
import { type VerifyProgress, verify } from './check/verify.ts';
import type { DeployContext } from './context.ts';
import { create } from './create.ts';
import { directWriteProblems } from './direct-writes.ts';
import { withWritesOf } from './draft-writes.ts';
import { requireDroppableStandby, requireSameDeployment } from './finish-checks.ts';
import type { FollowLoop } from './follow-loop.ts';
import { changeRole, holdStandby, liveOf, standbyNameOf, updateLive } from './members.ts';
import { AFTER_DIFFERENCES } from './plan/sql.ts';
import { withBothSides } from './read-points.ts';
import { beginReplay, compareReplay, withReplay } from './replays.ts';
import type { CheckedRules } from './rules/rules.ts';
import { SelfEnding } from './self-ending.ts';
import type { TaskScheduler } from '../../timelines/scheduling/scheduler.ts';
import { reserveStandbyName } from './standby-names.ts';
import { listedDeployments, notFound, notReady, requireSound, statusOf } from './status.ts';
import { Supervisor } from './supervisor.ts';
import { completeSwitch, decide } from './switch.ts';

const PROGRESS_MS = 500;
/** A switch begins only if the standby lags by less than this, times the deadline factor. */
const MAX_LAG_MS = 1_000;
const CATCH_UP_ROUNDS = 5;
const SELF_ENDING_INTERVAL_MS = 30_000;

interface Live {
  readonly live: OpenedVolume;
  readonly member: LiveMember;
}

export class Deployments {
  readonly #context: DeployContext;
  readonly #supervisor: Supervisor;

  constructor(context: DeployContext) {
    this.#context = context;
    this.#supervisor = new Supervisor(context);
  }

  /** Finishes the online migrations whose time is up. Each node tries, and only a volume's primary succeeds. */
  runOn(scheduler: TaskScheduler): void {
    const selfEnding = new SelfEnding(this.#context);
    const work = async (): Promise<void> => {
      for await (const { name, volume } of selfEnding.due()) {
        if (task.isStopped) return;
        await task.attempt(async () => {
          await this.finish(name, { isSelfEnding: true, volume }).catch(
            ignoring('VOLUME_HELD', 'DEPLOYMENT_NOT_FOUND'),
          );
        });
      }
    };
    const failure = 'could not finish an online migration';
    const task = scheduler.every({ intervalMs: SELF_ENDING_INTERVAL_MS, failure, work });
  }

  /** Lists all deployments by name. */
  async list(): Promise<readonly ListedDeployment[]> {
    const { directory } = this.#context;
    const [named] = await Promise.all([directory.list(), directory.settings.cached.refresh()]);
    return listedDeployments(directory, named);
  }

  /** The deployments that have halted on this node. */
  get halts(): readonly { readonly name: string; readonly message: string }[] {
    return this.#supervisor.loops.flatMap(({ live, halt }) =>
      halt ? { name: live.name, message: halt.message } : [],
    );
  }

  /** Clones the volume as green. */
  create(name: string, request: CreateRequest = {}): Promise<DeploymentStatus> {
    return this.#atRest(name, async (live) => this.#statusOf(await create(this.#context, live, request)));
  }

  /** Makes green follow blue, and resolves once it has caught up or halted. A later call replaces the maps. */
  async follow(name: string, request: FollowRequest, watch: Observer): Promise<DeploymentStatus> {
    const context = this.#context;
    await this.#withLive(name, async ({ live, member }) => {
      if (member.side === 'green')
        throw notReady(
          `'${name}' has been switched, and its maps can no longer be changed`,
          'Roll back or finish the deployment.',
        );
      const recheck = (green: OpenedVolume, stored: FollowRules): Promise<CheckedRules> =>
        context.sql.recheckRules(
          { blue: live.engine, green: green.engine },
          stored,
          withWritesOf(green, request),
        );
      const { rules, plan } =
        member.rules === null
          ? await this.#endMigration(live, member, request)
          : await recheck(await holdStandby(context, live), member.rules);
      await this.#supervisor.stopFollowing(name);
      await updateLive(context, live, { phase: 'following', rules, verification: null });
      watch.onProgress({ kind: 'plan', plan });
    });
    await this.#catchUp(this.#requireFollowLoop(name), watch).catch(ignoring('DEPLOYMENT_HALTED'));
    return this.status(name);
  }

  /** Rejects with DEPLOYMENT_NOT_FOUND, without opening the volume, if it has no deployment. */
  async status(name: string): Promise<DeploymentStatus> {
    const { directory, volumes } = this.#context;
    const stored = deploymentOf(await directory.settings.readMode((await volumes.lookup(name)).volume));
    if (stored?.role !== 'live') throw notFound(name, stored?.name);
    const member = liveOf(await volumes.get(name));
    if (member === null) throw notFound(name);
    const isStarting =
      member.phase === 'creating' ||
      (member.phase === 'following' && this.#supervisor.followLoopOf(name) === null);
    if (!isStarting) return this.#statusOf(member);
    return this.#withLive(name, async (settled) => this.#statusOf(settled.member));
  }

  /** Clones blue as `clone`, on which the client then runs the migrations for `verify`. */
  async beginReplay(name: string, clone: string, watch: Observer): Promise<{ readonly clone: string }> {
    const { member } = await this.#withLive(name, async (found) => found);
    await this.#catchUp(this.#requireFollowLoop(name, member), watch);
    await this.#withLive(name, (found) =>
      beginReplay(this.#context, found, this.#requireFollowLoop(name, found.member), clone),
    );
    return { clone };
  }

  /** Compares the standby with the live volume, without blocking either, and records the outcome. */
  async verify(name: string, watch: Observer, replay: FinishedReplay | null = null): Promise<Comparison> {
    const { clock } = this.#context;
    const { member } = await this.#withLive(name, async (found) => found);
    const loop = this.#requireFollowLoop(name, member);
    let reportedAtMs = clock.now().monotonicMs;
    const onProgress = (progress: VerifyProgress): void => {
      if (clock.now().monotonicMs - reportedAtMs < PROGRESS_MS) return;
      reportedAtMs = clock.now().monotonicMs;
      watch.onProgress({ kind: 'progress', step: 'verifying', ...progress });
    };
    const byReplay = await compareReplay(this.#context, member, replay, { ...watch, onProgress });
    await this.#catchUp(loop, watch);
    const indexProblems = await this.#reportingLag(loop, watch, async () => [
      ...(await loop.checkIndexes()),
      // A replay compares every row of the indexes.
      ...(byReplay === null ? await directWriteProblems(this.#context, loop) : []),
    ]);
    const byMaps = await withBothSides(this.#context, loop, (sides) =>
      verify({
        ...{ ...sides, indexProblems, expectsDefaults: !member.hasSwitched, signal: watch.signal },
        onProgress,
      }),
    );
    const result = withReplay(byMaps, byReplay);
    await this.#withLive(name, async ({ live, member: now }) => {
      const identity = ({ standby, generation, rules, verification }: LiveMember): string =>
        JSON.stringify([standby, generation, rules, verification?.replay]);
      if (identity(now) !== identity(member))
        throw notReady('the deployment was changed during the verification', 'Verify it again.');
      const {
        hasPassed,
        rows,
        problems: [first],
      } = result;
      const problem = first === undefined ? null : `table '${first.table}': ${first.message}`;
      const awaited = hasPassed ? undefined : now.verification?.replay;
      const replayedLsn = hasPassed
        ? (now.verification?.replay?.blueLsn ?? now.verification?.replayedLsn)
        : now.verification?.replayedLsn;
      await updateLive(this.#context, live, {
        verification: {
          hasPassed,
          rows,
          problem,
          atMicros: clock.now().wallMicros,
          ...(awaited && { replay: awaited }),
          ...(replayedLsn !== undefined && { replayedLsn }),
        },
      });
    });
    return result;
  }

  /** Makes green the live volume. */
  async switch(name: string, watch: Observer): Promise<Switched> {
    const check = (member: LiveMember): void => {
      if (member.side === 'green')
        throw notReady(
          `'${name}' has already been switched`,
          `Finish the deployment, or undo the switch with \`tidemark deploy rollback ${name}\`.`,
        );
      this.#requireFollowLoop(name, member);
      if (member.verification?.hasPassed === true) {
        requireReplay(member);
        return;
      }
      const reason =
        member.verification === null
          ? 'has not been verified'
          : `failed its verification: ${member.verification.problem}`;
      throw notReady(
        `'${standbyNameOf(member)}' ${reason}`,
        `A switch requires that \`tidemark deploy verify ${name}\` has passed.${member.verification === null ? '' : ` ${AFTER_DIFFERENCES}`}`,
      );
    };
    const green = await this.#withLive(name, async ({ member }) => {
      check(member);
      return standbyNameOf(member);
    });
    await this.#requireBackup(green, watch);
    return this.#withLive(name, async (found) => {
      check(found.member);
      // A drop that began before green followed may have taken its name, and would go on to destroy it.
      await this.#requireGreen(found.member);
      requireSound(found.member, await this.#problems(name, watch));
      return this.#swap(found, await this.#caughtUp(name, watch));
    });
  }

  /** Makes blue the live volume again. With `discardWrites`, it does so even if blue lacks writes of green. */
  rollback(name: string, discardWrites: boolean, watch: Observer): Promise<Switched> {
    return this.#withLive(name, async (found) => {
      const { member } = found;
      if (member.side === 'blue')
        throw notReady(
          `'${name}' is blue, so there is no switch to roll back`,
          `To drop green, run \`tidemark deploy finish ${name}\`.`,
        );
      let obstacle = member.rules?.rollbackObstacle ?? null;
      let loop: FollowLoop | null = null;
      try {
        if (obstacle === null) {
          const problems = await this.#problems(name, watch);
          // The session's rules count, because it may have corrected the stored ones (rules/old-rules.ts).
          obstacle = await this.#requireFollowLoop(name).betweenSteps(
            async (_, __, session) => session.rollbackObstacle,
          );
          if (obstacle === null && !discardWrites) requireSound(member, problems);
          if (obstacle === null && problems.length === 0) loop = await this.#caughtUp(name, watch);
        }
      } catch (error) {
        if (!isTidemarkError(error, 'DEPLOYMENT_HALTED')) throw error;
        obstacle = `${error.message}. ${error.nextStep ?? ''}`;
      }
      if (loop === null && !discardWrites) {
        throw notReady(
          `a rollback would lose writes that were made after the switch: ${obstacle?.trim().replace(/\.$/, '')}`,
          `Maps cannot be changed after a switch. To roll back without those writes, add --discard-writes; they stay in '${standbyName(member, 'green')}'.`,
        );
      }
      return this.#swap(found, loop);
    });
  }

  /** Ends the deployment. The standby is retired if it has been live, and is otherwise dropped. */
  finish(name: string, request: FinishRequest = {}): Promise<Finished> {
    return this.#withLive(name, async ({ live, member }) => {
      requireSameDeployment(live, member, request);
      const dropped = standbyNameOf(member);
      const loop = (): FollowLoop | null => this.#supervisor.followLoopOf(name);
      const isNamed = await requireDroppableStandby(this.#context, member, request.force === true, loop);
      // A standby that has never been live has no commits of clients.
      if (isNamed && member.hasSwitched && !request.skipBackup)
        await this.#context.backups?.beforeDrop(dropped);
      await updateLive(this.#context, live, { phase: 'finishing' });
      await this.#supervisor.settle(name);
      return { name, live: member.side, dropped, keepsHistory: member.hasSwitched };
    });
  }

  /** Must be called before the volumes are closed or moved. */
  close(): Promise<void> {
    return this.#supervisor.stop();
  }

  /**
   * Runs `work` under the deployment's mutex. Before and after it, the supervisor completes or undoes any
   * unfinished creation, switch or finish.
   */
  #atRest<T>(name: string, work: (live: OpenedVolume) => Promise<T>): Promise<T> {
    const { volumes } = this.#context;
    return this.#supervisor.exclusively(name, async () => {
      await volumes.get(name);
      await this.#supervisor.settle(name);
      try {
        return await work(await volumes.get(name));
      } finally {
        await this.#supervisor.settle(name).catch(() => this.#supervisor.settleLater(name));
      }
    });
  }

  #withLive<T>(name: string, work: (found: Live) => Promise<T>): Promise<T> {
    return this.#atRest(name, async (live) => {
      const member = liveOf(live);
      if (member === null) throw notFound(name, deploymentOf(live.mode)?.name);
      // The supervisor keeps only the usual names open.
      return this.#context.volumes.keepOpen(standbyNameOf(member), () => work({ live, member }));
    });
  }

  /** Makes green read-only and derives the rules. Rejects if green cannot follow or has an open transaction. */
  async #endMigration(live: OpenedVolume, member: LiveMember, request: FollowRequest): Promise<CheckedRules> {
    const context = this.#context;
    await this.#requireGreen(member);
    let green = await holdStandby(context, live);
    const check = (): Promise<CheckedRules> =>
      context.sql.checkMigration(context, member, green.engine, withWritesOf(green, request));
    if (deploymentOf(green.mode)?.role === 'draft') {
      if (modeOf(green).manager !== null) throw modeRefusal(green.name, modeOf(green), 'follow');
      await check();
      green = await changeRole(context, green, 'standby');
    }
    // The schema may have changed between the first check and the change of the mode.
    try {
      const checked = await check();
      await requireMatchingIndexes(green.unrestricted as Engine, checked.forward);
      return checked;
    } catch (error) {
      await changeRole(context, green, 'draft');
      throw error;
    }
  }

  async #swap({ live, member }: Live, loop: FollowLoop | null): Promise<Switched> {
    const context = this.#context;
    const { volumes, clock } = context;
    const { name, side } = member;
    const standby = await reserveStandbyName(context, live);
    // Clients wait while two engines are opened: the frozen volume's and its successor's.
    await volumes.whenReady(2);
    await loop?.catchUp(new AbortController().signal);
    const startedMs = clock.now().monotonicMs;
    const frozen = await decide(context, live, loop);
    try {
      await this.#supervisor.stopFollowing(name);
      await completeSwitch(context, frozen);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      throw new TidemarkError(
        'OUTCOME_UNKNOWN',
        `the switch of '${name}' is decided, but was interrupted: ${error.message}`,
        {
          cause: error,
          nextStep: `The next request for the volume completes it; \`tidemark deploy status ${name}\` shows the result.`,
        },
      );
    }
    const pauseMs = Math.round(clock.now().monotonicMs - startedMs);
    return { name, live: otherSide(side), standby, pauseMs, hasDiscardedWrites: loop === null };
  }

  /** Checks the foreign keys and indexes of the standby, while clients continue. */
  async #problems(name: string, watch: Observer): Promise<readonly Problem[]> {
    const loop = this.#requireFollowLoop(name);
    await this.#catchUp(loop, watch);
    return this.#reportingLag(loop, watch, async () => {
      const tables = await loop.betweenSteps(async (plan) => guardedTables(plan));
      const ofKeys =
        tables.length === 0
          ? []
          : await withBothSides(this.#context, loop, (sides) => foreignKeyProblems(sides, tables));
      return [...ofKeys, ...(await loop.checkIndexes()), ...(await directWriteProblems(this.#context, loop))];
    });
  }

  /** Returns the follow loop once it lags by less than the limit. */
  async #caughtUp(name: string, watch: Observer): Promise<FollowLoop> {
    const loop = this.#requireFollowLoop(name);
    const maxLagMs = MAX_LAG_MS * deadlinesOf(this.#context.timers).factor;
    for (let round = 0; round < CATCH_UP_ROUNDS; round += 1) {
      await this.#catchUp(loop, watch);
      if (loop.lagMs < maxLagMs) return loop;
    }
    throw notReady(
      `'${loop.standbyName}' lags by ${loop.lagMs} ms, and a switch requires less than ${maxLagMs} ms`,
      'Retry when there are fewer writes.',
    );
  }

  #catchUp(loop: FollowLoop, watch: Observer): Promise<void> {
    return this.#reportingLag(loop, watch, () => loop.catchUp(watch.signal));
  }

  #reportingLag<T>(loop: FollowLoop, { onProgress }: Observer, work: () => Promise<T>): Promise<T> {
    const report = (): void => onProgress({ kind: 'progress', step: 'catching-up', lagMs: loop.lagMs });
    const timer = this.#context.timers.every(PROGRESS_MS, report);
    return work().finally(() => timer.cancel());
  }

  async #requireBackup(green: string, { onProgress, signal }: Observer): Promise<void> {
    const { catchUpBackup, timers } = this.#context;
    if (catchUpBackup === undefined) return;
    const timer = timers.every(PROGRESS_MS, () => onProgress({ kind: 'progress', step: 'backing-up' }));
    if (await catchUpBackup(green, signal).finally(() => timer.cancel())) return;
    throw notReady(
      `the backup of '${green}' is not complete yet`,
      'Retry when `tidemark backup status` shows that it is current.',
    );
  }

  async #requireGreen(member: LiveMember): Promise<void> {
    const green = standbyNameOf(member);
    if ((await this.#context.directory.lookup(green))?.volume === member.standby) return;
    throw notReady(
      `'${green}' was dropped`,
      `Run \`tidemark deploy finish ${member.name}\`, and create a new deployment.`,
    );
  }

  #requireFollowLoop(name: string, member?: LiveMember): FollowLoop {
    const loop = this.#supervisor.followLoopOf(name);
    if (loop !== null) return loop;
    if (member?.phase === 'migrating')
      throw notReady(
        `'${standbyNameOf(member)}' does not follow '${name}' yet`,
        `Run \`tidemark deploy follow ${name}\` first.`,
      );
    if (member?.rules?.rollbackObstacle != null)
      throw notReady(
        `'${standbyNameOf(member)}' does not follow '${name}', so there is nothing to compare`,
        'Finish the deployment.',
      );
    throw new Deposed('closed', `volume '${name}' was closed on this compute node`, {
      nextStep: 'Retry the request.',
    });
  }

  #statusOf(member: LiveMember): DeploymentStatus {
    return statusOf(member, this.#supervisor.followLoopOf(member.name));
  }
}
