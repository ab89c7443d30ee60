/** Does the work of `migrate()` for one volume, and notes each step in its result. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { AdminClient } from '../../remote/admin.ts';
import type { Turn } from '../../remote/each-volume.ts';
import { HranaSqlClient } from '../../remote/hrana-client.ts';
import type { Target } from '../../remote/target.ts';
import { TimelinesClient } from '../../remote/timelines.ts';
import type { RunOptions, VolumeResult } from './api.ts';
import { applyPending, isBehind, type PendingHooks, pendingOf } from './apply-pending.ts';
import type { Connect } from '../../remote/connection.ts';
import type { MigrationFolder } from './folder.ts';
import { refusal } from './formats/errors.ts';
import type { JournalState } from './journal.ts';
import { givesWay, remoteDeployment } from './deployment-client.ts';
import { rehearse } from './rehearse.ts';

export interface VolumeJob {
  readonly target: Target;
  readonly folder: MigrationFolder;
  readonly options: RunOptions;
  readonly result: VolumeResult;
  readonly turn: Turn;
  /** Has the compute node responded at all? A wrong address should fail at once, and a restart should not. */
  readonly contact: { isMade: boolean };
}

const MAX_NAMED_UNKNOWN = 3;

export async function migrateVolume(job: VolumeJob): Promise<void> {
  const { target, folder, options, result, turn, contact } = job;
  const { volume } = target;
  const connect: Connect = async () => {
    const connection = await HranaSqlClient.open(target);
    contact.isMade = true;
    return connection;
  };
  const onNotice = (text: string): void => {
    if (!result.notices.includes(text)) result.notices.push(text);
  };
  const onJournal = ({ pending, unknown }: JournalState): void => {
    result.pending = pending.map(({ name }) => name);
    if (unknown.length === 0) return;
    const names = `${unknown.slice(0, MAX_NAMED_UNKNOWN).join(', ')}${unknown.length > MAX_NAMED_UNKNOWN ? ', …' : ''}`;
    onNotice(`The journal has migrations that ${folder.path} lacks: ${names}.`);
  };
  const hooks: PendingHooks = {
    onNotice,
    onBegin: ({ name }) => options.onProgress?.({ kind: 'migration', volume, migration: name }),
    onRetry: (error, delayMs) => {
      if (!contact.isMade && error.code === 'UNAVAILABLE') throw error;
      options.onProgress?.({ kind: 'waiting', volume, reason: error.message });
      return sleep(delayMs);
    },
  };

  if (options.status || options.dryRun) {
    const state = await pendingOf(connect, folder, options, hooks);
    onJournal(state);
    result.state = isBehind(state) ? 'behind' : 'current';
    if (!isBehind(state) || options.status) return;
    if (await turn()) result.rehearsal = await rehearse(target, folder, options, hooks);
    else result.state = 'skipped';
    return;
  }
  let [hasBegun, isSkipped, wasDirty] = [false, false, false];
  let before: string | null = null;
  await applyPending(connect, folder, options, {
    ...hooks,
    onJournal,
    mayChange: async ({ dirty }) => {
      if (hasBegun) return true;
      isSkipped = !(await turn());
      if (isSkipped) return false;
      await clearDeployment(target);
      hasBegun = true;
      wasDirty = dirty !== null;
      return true;
    },
    onLocked: async () => {
      if (result.undo !== null) return;
      before = `lsn:${(await new AdminClient(target).call('GET /-/volumes/NAME/moment', { names: [volume] })).lsn}`;
    },
    onApplied: (applied) => {
      result.undo ??= before;
      result.applied.push(applied);
      result.pending = result.pending.filter((name) => name !== applied.name);
    },
    onAssumed: (migrations) => void result.assumed.push(...migrations.map(({ name }) => name)),
  });
  // Another command may have been faster.
  const isChanged = result.applied.length + result.assumed.length > 0 || wasDirty;
  if (isSkipped) result.state = 'skipped';
  else result.state = isChanged ? 'migrated' : 'current';
}

/** Ends the deployment of an earlier online migration, and refuses any other. */
async function clearDeployment(target: Target): Promise<void> {
  const { volume } = target;
  if ((await new TimelinesClient(target).settings(volume)).deployment !== 'live') return;
  const deployment = remoteDeployment(target, () => {});
  const status = await deployment
    .status()
    .catch((error: unknown) =>
      isTidemarkError(error) && (error.code as string) === 'FORBIDDEN' ? undefined : Promise.reject(error),
    );
  if (status === null) return;
  if (status !== undefined && givesWay(status)) return void (await deployment.finishEarlier());
  throw refusal(
    'the volume has a deployment, whose standby could not follow a migration',
    `If the deployment is meant for this migration, migrate its green side, which \`tidemark deploy status ${volume}\` names. Otherwise end it with \`tidemark deploy finish ${volume}\`, which also takes a pattern.`,
  );
}
