/**
 * Applies a volume's pending migrations as a deployment: create, migrate green, follow, verify by replay, and switch.
 *
 * Invariants
 * 1. The command's only state is the deployment. Its label identifies the schema, the files and the options, so a
 *    second run, or the same run after a failover, goes on only with the same work.
 * 2. The command ends only deployments that it has begun: those that were never switched, and those of earlier migrations.
 * 3. The switch follows a replay that this run has seen pass.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { DeploymentStatus } from '../../../../compute-node/features/deploy/api.ts';
import {
  type Analysis,
  analyze,
  whileUnwritten,
} from '../../../../compute-node/features/deploy/online/api.ts';
import { isTidemarkError, messageAlone, TidemarkError } from '../../../../src/base/errors.ts';
import { hasCodeIn, MIGRATION_RETRIES } from '../../../../src/base/retry-codes.ts';
import type { ApplyOptions, FollowOptions, OnlineOutcome } from '../api.ts';
import { applyPending } from '../apply-pending.ts';
import { delayAfter, MAX_ATTEMPTS } from '../backoff.ts';
import type { MigrationFolder } from '../folder.ts';
import { FileError, refusal } from '../formats/errors.ts';
import { sha256 } from '../formats/source-file.ts';
import { type DeploymentClient, givesWay } from '../deployment-client.ts';
import { type PendingWork, readPending, rethrowWithPlace } from './pending.ts';
import { type Replayed, verifyByReplay } from './replay.ts';

export type OnlineOptions = ApplyOptions & FollowOptions;

export interface OnlineHooks {
  /** Gets what the command is about to do. */
  readonly onActivity?: (activity: string) => void;
  readonly onNotice?: (text: string) => void;
}

export interface OnlineResult extends OnlineOutcome {
  readonly applied: readonly string[];
  /** The migrations that `baseline` has recorded. */
  readonly assumed: readonly string[];
}

const LABEL_PREFIX = 'tidemark migrate ';
/** Each failed switch has made clients wait. */
const MAX_SWITCHES_IN_USE = 3;
/** A write to the input of an unproven statement may have been a rare and harmless one, which a new replay shows. */
const MAX_REPLAYS = 2;
const MAX_SHOWN_PROBLEMS = 5;

/** Resolves with null if no migration is pending. */
export async function migrateOnline(
  deployment: DeploymentClient,
  folder: MigrationFolder,
  options: OnlineOptions,
  hooks: OnlineHooks = {},
): Promise<OnlineResult | null> {
  const { status, work, analysis } = await planOnline(deployment, folder, options, hooks);
  if (analysis !== null) return new OnlineRun(deployment, folder, options, hooks, work, analysis).run();
  if (isDisposable(status)) await discard(deployment, status, hooks);
  else if (status?.live === 'green' && !givesWay(status))
    hooks.onNotice?.(
      `${status.standby} is kept for a rollback until \`tidemark deploy finish ${status.name}\`.`,
    );
  return null;
}

/** Changes nothing. Rejects if the pending migrations cannot run as a deployment. */
export async function planOnline(
  deployment: DeploymentClient,
  folder: MigrationFolder,
  options: OnlineOptions,
  hooks: OnlineHooks,
): Promise<{
  readonly status: DeploymentStatus | null;
  readonly work: PendingWork;
  readonly analysis: Analysis | null;
}> {
  const { work, status } = await retried(hooks, async () => ({
    status: await deployment.status(),
    work: await readPending(deployment.connectTo(deployment.name), folder, options),
  }));
  if (work.journal.pending.length === 0) return { status, work, analysis: null };
  if (status !== null && !isDisposable(status) && !givesWay(status)) throw inTheWay(status);
  const { maps = {}, mapsBack = {}, own = [], renames = [], drops = [] } = options;
  const rules = { maps, mapsBack, own, renames, drops };
  const analysis = await analyze(work.schema, work.statements, rules, folder.journal).catch(rethrowWithPlace);
  for (const warning of analysis.warnings) hooks.onNotice?.(warning);
  return { status, work, analysis };
}

class OnlineRun {
  readonly #deployment: DeploymentClient;
  readonly #folder: MigrationFolder;
  readonly #options: OnlineOptions;
  readonly #hooks: OnlineHooks;
  readonly #work: PendingWork;
  readonly #analysis: Analysis;
  readonly #label: string;
  #replayed: Replayed | null = null;
  #pauseMs: number | null = null;
  #switchesInUse = 0;
  #outdatedReplays = 0;
  #hasBegun = false;

  constructor(
    deployment: DeploymentClient,
    folder: MigrationFolder,
    options: OnlineOptions,
    hooks: OnlineHooks,
    work: PendingWork,
    analysis: Analysis,
  ) {
    this.#deployment = deployment;
    this.#folder = folder;
    this.#options = options;
    this.#hooks = hooks;
    this.#work = work;
    this.#analysis = analysis;
    this.#label = this.#labelOf(work);
  }

  async run(): Promise<OnlineResult> {
    const { standby, rollback } = await retried(this.#hooks, () => this.#advance()).catch((error: unknown) =>
      this.#recover(error),
    );
    const replayed = this.#replayed;
    const { pending, assumed } = this.#work.journal;
    return {
      ...{ applied: pending.map(({ name }) => name), assumed: assumed.map(({ name }) => name) },
      ...{ standby, pauseMs: this.#pauseMs, rollbackObstacle: rollback?.reason ?? null },
      verification: replayed && {
        tables: replayed.tables,
        rows: replayed.rows,
        uncompared: replayed.uncompared,
      },
    };
  }

  #labelOf({ schema, journal }: PendingWork): string {
    const files = journal.pending.map(({ name, file }) => [name, file.checksum]);
    const parts = [schema, files, this.#analysis.request, this.#options.foreignKeys, this.#options.baseline];
    return LABEL_PREFIX + sha256(JSON.stringify(parts)).slice(0, 32);
  }

  #isSwitched(status: DeploymentStatus | null): status is DeploymentStatus & { readonly live: 'green' } {
    return status?.live === 'green' && status.label === this.#label;
  }

  /** Takes the deployment from whatever stage it has reached to its switch, and returns its status then. */
  async #advance(): Promise<DeploymentStatus> {
    const deployment = this.#deployment;
    const found = await deployment.status();
    if (this.#isSwitched(found)) return found;
    const status = await this.#begin(found);
    if (status.state === 'migrating') await this.#migrateAndFollow(status.standby);
    if (this.#replayed === null || status.verification?.hasPassed !== true) await this.#verify();
    this.#hooks.onActivity?.('switching');
    while (this.#pauseMs === null) this.#pauseMs = await this.#switch();
    const switched = await deployment.status();
    if (this.#isSwitched(switched)) return switched;
    throw new TidemarkError(
      'DEPLOYMENT_NOT_READY',
      `another command has changed the deployment of '${deployment.name}' since its switch`,
    );
  }

  /** Returns how long clients waited, or null if the switch should be tried again. */
  async #switch(): Promise<number | null> {
    try {
      return (await this.#deployment.switch()).pauseMs;
    } catch (error) {
      if (isTidemarkError(error, 'IN_USE') && ++this.#switchesInUse < MAX_SWITCHES_IN_USE) return null;
      if (!isTidemarkError(error, 'MIGRATION_REFUSED') || ++this.#outdatedReplays >= MAX_REPLAYS) throw error;
      await this.#verify().catch((other: unknown) => {
        throw other instanceof FileError || isTidemarkError(other, 'MIGRATION_REFUSED') ? error : other;
      });
      return null;
    }
  }

  /** Returns the status of this run's deployment, which it creates if necessary. */
  async #begin(found: DeploymentStatus | null): Promise<DeploymentStatus> {
    const deployment = this.#deployment;
    const isFirst = !this.#hasBegun;
    this.#hasBegun = true;
    if (found?.label === this.#label && found.state !== 'finishing') {
      if (isFirst)
        this.#hooks.onNotice?.(`The deployment of ${deployment.name} continues from an interrupted run.`);
      return found;
    }
    if (givesWay(found)) await deployment.finishEarlier();
    else if (isDisposable(found)) await discard(deployment, found, this.#hooks);
    else if (found !== null) throw inTheWay(found);
    this.#hooks.onActivity?.('creating green');
    this.#replayed = null;
    return deployment.create(this.#label, this.#work.journal.pending.at(-1)?.name ?? '');
  }

  async #migrateAndFollow(green: string): Promise<void> {
    const { name } = this.#deployment;
    const { onActivity, onNotice } = this.#hooks;
    // A change of blue's schema after `create` halts green. This finds one that came before it.
    const now = await readPending(this.#deployment.connectTo(name), this.#folder, this.#options);
    if (this.#labelOf(now) !== this.#label)
      throw refusal(`the schema of '${name}' has changed since the command began`, 'Run it again.');
    await applyPending(this.#deployment.connectTo(green), this.#folder, this.#options, {
      onBegin: (migration) => onActivity?.(`applying ${migration.name} to ${green}`),
      ...(onNotice && { onNotice }),
    });
    onActivity?.(`letting ${green} follow`);
    const { request } = this.#analysis;
    const { halt } = await this.#deployment.follow({
      ...request,
      own: [...request.own, this.#folder.journal],
    });
    if (halt !== null) throw new TidemarkError('DEPLOYMENT_HALTED', `'${green}' has halted: ${halt.message}`);
  }

  async #verify(): Promise<void> {
    this.#replayed = null;
    const { onActivity = () => {} } = this.#hooks;
    const replayed = await verifyByReplay(this.#deployment, this.#folder, this.#options, onActivity);
    if (!replayed.hasPassed) {
      const shown = replayed.problems
        .slice(0, MAX_SHOWN_PROBLEMS)
        .map(({ table, message }) => `table '${table}': ${message}`);
      throw refusal(`green has failed its verification: ${shown.join('; ')}`, this.#advice());
    }
    this.#replayed = replayed;
  }

  /** Says what to do if green has halted or differs. */
  #advice(): string {
    const unproven = this.#analysis.request.online?.unproven ?? [];
    if (unproven.length === 0) return 'Correct the rows, or run the command without --online.';
    const causes = unproven
      .slice(0, MAX_SHOWN_PROBLEMS)
      .map(({ place, reason }) => `The statement at ${place} ${reason}.`);
    const ofMaps = Object.keys(this.#options.maps ?? {}).length === 0 ? [] : ['Check the maps.'];
    return [...causes, ...ofMaps, whileUnwritten(unproven)].join(' ');
  }

  /** Returns the status if the switch has happened after all. Otherwise it ends a deployment that cannot succeed. */
  async #recover(failure: unknown): Promise<DeploymentStatus> {
    if (!isTidemarkError(failure)) throw failure;
    const deployment = this.#deployment;
    const { name } = deployment;
    const status = await deployment.status().catch(() => undefined);
    if (status !== undefined && this.#isSwitched(status)) return status;
    // The volume still exists, so the one that is gone is green or the replay's clone.
    const isDisturbed = status !== undefined && /^VOLUME_(?:NOT_FOUND|DROPPED)$/.test(failure.code);
    const error = isDisturbed
      ? new TidemarkError(
          'DEPLOYMENT_NOT_READY',
          `another command has changed the deployment: ${messageAlone(failure.message, failure.nextStep)}`,
        )
      : failure;
    if (status !== undefined && status?.label !== this.#label) throw error;
    const mayPass =
      MIGRATION_RETRIES.has(error.code) || ['IN_USE', 'DEPLOYMENT_NOT_READY'].includes(error.code);
    const isEnded =
      !mayPass &&
      (await retried({}, () => deployment.abandon(this.#label)).then(
        () => true,
        (other: unknown) => isTidemarkError(other, 'DEPLOYMENT_NOT_FOUND'),
      ));
    const outcome = isEnded
      ? `The deployment was removed, and '${name}' is unchanged.`
      : `Run the command again to continue the deployment, or end it with \`tidemark deploy finish ${name}\`.`;
    throw withOutcome(error, status, this.#advice(), outcome);
  }
}

/** Adds the outcome to the error's next step. Advice that is meant for a deployment by hand is replaced. */
function withOutcome(
  error: TidemarkError,
  status: DeploymentStatus | null | undefined,
  afterHalt: string,
  outcome: string,
): TidemarkError {
  const { code } = error;
  // Until green has passed its verification, such an error asks for a step that the next run takes by itself.
  const lacksStep = code === 'DEPLOYMENT_NOT_READY' && status?.verification?.hasPassed !== true;
  const own = lacksStep ? '' : (error.nextStep ?? '');
  const advice = code === 'DEPLOYMENT_HALTED' ? afterHalt : own;
  const [message, nextStep] = [messageAlone(error.message, error.nextStep), `${advice} ${outcome}`.trim()];
  if (!(error instanceof FileError)) return new TidemarkError(code, message, { cause: error, nextStep });
  return new FileError(code, error.place, messageAlone(error.reason, error.nextStep), nextStep, error);
}

/** Returns true for a deployment that this command began, and in which green has never been live. */
function isDisposable(
  status: DeploymentStatus | null,
): status is DeploymentStatus & { readonly live: 'blue'; readonly label: string } {
  return status?.live === 'blue' && status.label?.startsWith(LABEL_PREFIX) === true;
}

async function discard(
  deployment: DeploymentClient,
  { label, verification }: DeploymentStatus,
  hooks: OnlineHooks,
): Promise<void> {
  if (verification?.replay !== undefined) await deployment.dropClone(verification.replay.clone);
  await deployment.abandon(label);
  hooks.onNotice?.(`The deployment that an interrupted run left on ${deployment.name} was removed.`);
}

function inTheWay({ name, live, standby }: DeploymentStatus): TidemarkError {
  const finish = `\`tidemark deploy finish ${name}\``;
  return live === 'green'
    ? refusal(
        `an earlier deployment of '${name}' still keeps '${standby}' for a rollback`,
        `Once you no longer need that, run ${finish}, and then this command again.`,
      )
    : refusal(
        `'${name}' has a deployment that another command began, or that was rolled back`,
        `\`tidemark deploy status ${name}\` shows it. Complete it, or end it with ${finish}, which also takes a pattern.`,
      );
}

async function retried<T>({ onActivity }: OnlineHooks, work: () => Promise<T>): Promise<T> {
  for (let failures = 1; ; failures += 1) {
    try {
      return await work();
    } catch (error) {
      if (!hasCodeIn(error, MIGRATION_RETRIES) || failures === MAX_ATTEMPTS) throw error;
      onActivity?.(`waiting, because ${error.message}`);
      await sleep(delayAfter(failures));
    }
  }
}
