/**
 * Keeps the standby current: it reads the live volume's changes in steps and passes them to the applier.
 * A step that fails halts the deployment and is retried from the stored cursor, with all later changes, so a row
 * that was repaired in the meantime passes. Nothing here delays the live volume's commits.
 */
import { Deposed } from '../../../src/base/deposed.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { DEPLOYMENT_RETRIES } from '../../../src/base/retry-codes.ts';
import type { Timer } from '../../../src/env/env.ts';
import {
  type FollowRules,
  type LiveMember,
  otherSide,
  type VolumeState,
} from '../../../src/register/deployment.ts';
import { isTransient } from '../changes/live-end.ts';
import { durableEndOf } from '../../log/read/durable-end.ts';
import { KeyedMutex } from '../../cluster/io/keyed-mutex.ts';
import { pause } from '../../cluster/io/pause.ts';
import { type Engine, SqlFailure } from '../../engine/api.ts';
import type { OpenedVolume } from '../../volumes/registry.ts';
import type { Halt } from './api.ts';
import type { DeployContext, FollowedChanges, FollowSession } from './context.ts';
import { holdFollowingStandby, liveOf, standbyNameOf } from './members.ts';
import type { ApplyPlan } from './plan/plan.ts';
import { type Reach, withWideningReach } from './session.ts';
import { requireUnchangedInputs } from './check/inputs.ts';
import { indexProblems, needsFinalCheck, type Problem } from './check/soundness.ts';

/** Commits are collected for this long, because each step has a fixed cost. */
const STEP_MS = 200;
/**
 * Under heavy load, the loop pauses for a multiple of a step's duration, up to a limit. That leaves CPU time to
 * clients, and a larger step reads and writes each page once for many commits.
 */
const REST_FACTOR = 2;
const MAX_REST_MS = 2_000;
const RETRY_MS = 100;
/** A halted step is retried after this time, or after several times its own duration if that is longer. */
const HALTED_RETRY_MS = 1_000;
const HALTED_RETRY_FACTOR = 5;
/** How long each step protects the history after the cursor from garbage collection. */
const HOLD_MS = 10 * 60_000;
/** A step that runs for long renews that protection at this interval. */
const HOLD_RENEWAL_MS = 60_000;
/** A session has a thread, and keeps both sides open. Beyond this many, those that have caught up are closed. */
const MAX_IDLE_SESSIONS = 8;

interface OpenSession {
  readonly session: FollowSession;
  readonly changes: FollowedChanges;
}

export class FollowLoop {
  /** Why the deployment has halted, or null. Transient failures do not set it. */
  halt: Halt | null = null;
  readonly standbyName: string;
  readonly #context: DeployContext;
  readonly #working: Set<FollowLoop>;
  /** The LSN up to which the live volume is known to have no write that the standby misses (direct-writes.ts). */
  checkedWritesLsn = 0;
  readonly #mutex = new KeyedMutex();
  /** The resources of the session, which may be only partly open. */
  readonly #resources: { close(): Promise<void> }[] = [];
  #live: OpenedVolume;
  #unsubscribe: () => void = () => {};
  #open: OpenSession | null = null;
  /** True if no change has been applied since all indexes passed their check. */
  #areIndexesSound = false;
  #cursor: VolumeState | null = null;
  #behindSinceMs: number | null;
  #timer: Timer | null = null;
  #lastStepMs = 0;
  #isStopped = false;

  /** `working` is shared by the node's loops. A loop is in it unless it rests or has stopped. */
  constructor(context: DeployContext, live: OpenedVolume, working = new Set<FollowLoop>()) {
    this.#working = working.add(this);
    this.#context = context;
    this.#live = live;
    this.standbyName = standbyNameOf(this.#member);
    this.#behindSinceMs = this.#nowMs();
    // The first step is delayed, so that requests which waited for a switch or a failover run before it.
    this.#schedule(STEP_MS);
    this.follow(live);
  }

  get live(): OpenedVolume {
    return this.#live;
  }

  get lagMs(): number {
    return this.#behindSinceMs === null ? 0 : Math.round(this.#nowMs() - this.#behindSinceMs);
  }

  /** Continues with the same volume after it was reopened. */
  follow(live: OpenedVolume): void {
    this.#unsubscribe();
    this.#live = live;
    this.#unsubscribe = live.log.onVdl(() => {
      this.#behindSinceMs ??= this.#nowMs();
      this.#schedule(STEP_MS);
    });
    this.#schedule(0);
  }

  /** Resolves once everything that is durable now has been applied. Rejects with DEPLOYMENT_HALTED. */
  async catchUp(signal: AbortSignal): Promise<void> {
    const { log } = this.#live;
    const { vdl } = log;
    do {
      if (signal.aborted) throw new TidemarkError('INTERRUPTED', 'the request was cancelled');
      if (this.#isStopped)
        throw new Deposed('closed', `volume '${log.name}' was closed on this compute node`);
      const isDone = await this.#step();
      if (this.halt !== null) throw haltError(this.standbyName, this.halt);
      if (isDone) continue;
      await log.confirmReadable();
      await pause(this.#context.timers, RETRY_MS);
    } while ((this.#cursor?.lsn ?? -1) < vdl);
  }

  /** Runs `work` between two steps, while the standby corresponds to the state `cursor` of the live volume. */
  betweenSteps<T>(
    work: (plan: ApplyPlan, cursor: VolumeState, session: FollowSession) => Promise<T>,
  ): Promise<T> {
    return this.#mutex.take('', async () => {
      if (!this.#working.has(this) && !this.#isStopped) {
        this.#wake();
        this.#open = await this.#openSession();
      }
      const session = this.#open?.session;
      const cursor = await session?.applier.readCursor();
      if (session !== undefined && cursor != null) return work(session.plan, cursor, session);
      throw this.halt === null
        ? new Deposed('closed', `'${this.standbyName}' is being reopened`, {
            nextStep: 'Retry the request.',
          })
        : haltError(this.standbyName, this.halt);
    });
  }

  /** Checks all indexes of the standby. No step runs during the check. */
  checkIndexes(): Promise<readonly Problem[]> {
    return this.betweenSteps(async ({ indexes }, _, { standby }) => {
      const problems = await indexProblems(standby, indexes);
      this.#areIndexesSound = problems.length === 0;
      return problems;
    });
  }

  /** Checks the indexes that may have missed a change since `checkIndexes`. */
  recheckIndexes(): Promise<readonly Problem[]> {
    return this.betweenSteps(({ indexes }, _, { standby }) =>
      indexProblems(standby, this.#areIndexesSound ? [] : indexes.filter(needsFinalCheck)),
    );
  }

  /** Rejects if the steps so far have changed an input of an unproven statement since the replay. */
  checkInputs(): Promise<void> {
    return requireUnchangedInputs(this.#member, () =>
      this.betweenSteps((_, __, { applier }) => applier.readWrites()),
    );
  }

  /** Resolves once nothing more will be written to the standby. */
  stop(): Promise<void> {
    this.#isStopped = true;
    this.#working.delete(this);
    this.#timer?.cancel();
    this.#unsubscribe();
    this.#live.log.past.holdReadPoint('deployment', this.#live.log.vdl, 0);
    return this.#mutex.take('', () => this.#closeSession());
  }

  get #member(): LiveMember {
    return liveOf(this.#live) as LiveMember;
  }

  /** Makes this the most recently used loop, and lets the others rest that exceed the limit. */
  #wake(): void {
    this.#working.delete(this);
    const others = [...this.#working];
    this.#working.add(this);
    for (const other of others.slice(0, -MAX_IDLE_SESSIONS)) if (other.#isIdle) void other.#rest();
  }

  get #isIdle(): boolean {
    return this.#open !== null && this.#behindSinceMs === null;
  }

  #rest(): Promise<void> {
    return this.#mutex.take('', async () => {
      if (this.#isIdle && this.#working.delete(this)) await this.#closeSession();
    });
  }

  #schedule(delayMs: number): void {
    if (this.#timer !== null || this.#isStopped) return;
    this.#timer = this.#context.timers.after(delayMs, async () => {
      const startedMs = this.#nowMs();
      const before = this.#live.log.vdl;
      const isDone = await this.#step();
      this.#timer = null;
      const tookMs = this.#nowMs() - startedMs;
      // A single slow step is no sign of load.
      const restMs = Math.min(MAX_REST_MS, REST_FACTOR * Math.min(tookMs, this.#lastStepMs));
      this.#lastStepMs = tookMs;
      if (this.halt !== null) this.#schedule(Math.max(HALTED_RETRY_MS, HALTED_RETRY_FACTOR * tookMs));
      else if (!isDone) this.#schedule(RETRY_MS);
      else if ((this.#cursor?.lsn ?? 0) < before) this.#schedule(0);
      else if (this.#behindSinceMs !== null) this.#schedule(Math.max(restMs, STEP_MS - tookMs));
    });
  }

  /** Returns false if the step failed. */
  #step(): Promise<boolean> {
    return this.#mutex.take('', async () => {
      if (this.#isStopped) return false;
      this.#wake();
      // A halted deployment may never continue, so its retries let the history expire.
      const renewal =
        this.halt === null ? this.#context.timers.every(HOLD_RENEWAL_MS, () => this.#holdHistory()) : null;
      try {
        await withWideningReach(async (reach) => {
          if (reach !== 'limited') await this.#closeSession();
          await this.#apply(reach);
        });
        this.halt = null;
        return true;
      } catch (error) {
        await this.#closeSession();
        this.#noteFailure(error);
        return false;
      } finally {
        renewal?.cancel();
      }
    });
  }

  async #apply(reach: Reach): Promise<void> {
    if (this.#open?.session.applier.hasEnded === true) await this.#closeSession();
    const isFirst = this.#open === null;
    this.#open ??= await this.#openSession();
    const { session, changes } = this.#open;
    const { log } = this.#live;
    const end = durableEndOf(log);
    const takenAtMs = this.#nowMs();
    if (isFirst || this.#cursor?.lsn !== end.lsn) {
      const wereSound = this.#areIndexesSound;
      this.#areIndexesSound = false;
      const { state, hasChanges } = await session.step(reach, (options) => changes.read(end, options));
      this.#areIndexesSound = wereSound && !hasChanges;
      this.#cursor = state;
      this.#holdHistory();
    }
    if (this.#cursor?.lsn === end.lsn) this.#behindSinceMs = this.#live.log.vdl > end.lsn ? takenAtMs : null;
  }

  #holdHistory(): void {
    if (this.#isStopped || this.#cursor === null) return;
    this.#live.log.past.holdReadPoint('deployment', this.#cursor.lsn, HOLD_MS);
  }

  async #openSession(): Promise<OpenSession> {
    const live = this.#live;
    const { name, side, generation, rules, start, hasSwitched } = this.#member;
    const standby = await holdFollowingStandby(this.#context, live);
    const { volume } = live.log;
    const session = this.#keep(
      await this.#context.sql.openSession({
        live: live.engine,
        standby: standby.unrestricted as Engine,
        targetSide: otherSide(side),
        rules: rules as FollowRules,
        names: { source: name, target: standby.name },
        stream: `${volume}.${generation}`,
        hasSwitched,
      }),
    );
    const cursor = (await session.applier.readCursor()) ?? start;
    this.#cursor = cursor;
    const changes = this.#keep(
      await this.#context.sql.openChanges(name, { ...cursor, volume, snapshot: null }),
    );
    return { session, changes };
  }

  #keep<T extends { close(): Promise<void> }>(resource: T): T {
    this.#resources.push(resource);
    return resource;
  }

  async #closeSession(): Promise<void> {
    this.#open = null;
    await Promise.allSettled(this.#resources.splice(0).map((resource) => resource.close()));
  }

  #noteFailure(error: unknown): void {
    this.#behindSinceMs ??= this.#nowMs();
    const code =
      error instanceof SqlFailure ? error.error.code : isTidemarkError(error) ? error.code : 'INTERNAL';
    if (isTransient(error) || DEPLOYMENT_RETRIES.has(code)) return;
    const message = error instanceof Error ? error.message : String(error);
    const halt =
      code === 'GONE'
        ? {
            message,
            nextStep:
              'End the deployment with `tidemark deploy finish`, and create a new one. A longer window (`tidemark window`) allows more time.',
          }
        : { message, nextStep: (isTidemarkError(error) && error.nextStep) || null };
    if (message !== this.halt?.message)
      this.#context.logger.log(code === 'INTERNAL' ? 'error' : 'warn', 'a deployment has halted', {
        name: this.#live.name,
        error,
      });
    this.halt = halt;
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}

function haltError(standby: string, { message, nextStep }: Halt): TidemarkError {
  return new TidemarkError(
    'DEPLOYMENT_HALTED',
    `'${standby}' has stopped following: ${message}`,
    nextStep === null ? {} : { nextStep },
  );
}
