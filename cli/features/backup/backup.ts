/** `tidemark backup` shows how current the backups are, lists them, and verifies that they restore. */
import type { Command } from 'commander';
import { openArchive } from '../../../compute-node/features/backup/archive/archive.ts';
import { listEntryOf, summaryOf } from '../../../compute-node/features/backup/archive/summary.ts';
import { tryRebuild } from '../../../compute-node/features/backup/restore/rebuild.ts';
import { openObjectStore } from '../../../src/adapters/object-store/open.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { within } from '../../../src/adapters/within.ts';
import { closing } from '../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { BackupClient } from '../../../client/features/backup/backups.ts';
import { checkVolume, DEFAULT_VOLUME, type Target } from '../../../client/remote/target.ts';
import { backupListText, backupStatusText, gapLines } from './backup-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import {
  addBackupOptions,
  type BackupFlags,
  interruptible,
  mastersOf,
  withProgress,
} from './backup-options.ts';
import { addPageOptions, nextPageText, type PageFlags } from '../../commands/page-options.ts';
import { addTargetOptions, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';
import { WITHOUT_LIVES } from '../../../compute-node/features/backup/restore/read-holders.ts';

interface VerifyFlags extends BackupFlags {
  readonly volume?: string;
}

interface Trial {
  readonly name: string;
  readonly id?: string;
  readonly run: () => Promise<{ readonly problem: string | null }>;
}

/** A store that does not respond delays `up` by this long. */
const LOOK_TIMEOUT_MS = 5_000;
const URL_HELP =
  "backup to read directly, without a cluster: a directory or s3://BUCKET/PREFIX; default: the cluster's backup";

export function addBackupCommand(program: Command, context: CliContext): void {
  const { stdout, style } = context;
  const backup = program.command('backup').description('Monitor, list and verify continuous backups.');

  addTargetOptions(addPageOptions(backup.command('status', { isDefault: true })))
    .description(
      "Show each volume's latest restorable point in time, and any gaps. Fails if a backup is failing.",
    )
    .option('--pattern <PATTERN>', 'show one page of the volumes whose names match')
    .option('--json', 'print JSON')
    .action(async (flags: BackupFlags & PageFlags & { readonly pattern?: string }) => {
      const { pattern, limit, after } = flags;
      const status = await (await clientOf(flags, context)).status({ pattern, limit, after });
      stdout.write(
        flags.json === true
          ? json(status)
          : backupStatusText(status, style) + nextPageText(status, status.volumes.length),
      );
      if (
        status.volumes.some(({ state, backup }) => state === 'failing' || backup?.verified?.problem != null)
      )
        context.setExitCode(EXIT_FAILURE);
    });

  addBackupOptions(backup.command('list'))
    .description('List everything that can be restored, including dropped volumes.')
    .argument('[URL]', URL_HELP)
    .action(async (url: string | undefined, flags: BackupFlags) => {
      const opened = url === undefined ? null : await openArchive(url, await mastersOf(flags, context));
      const backups =
        (await opened?.archive.survey(null))?.map(listEntryOf) ??
        (await (await clientOf(flags, context)).list());
      stdout.write(flags.json === true ? json({ backups }) : backupListText(backups, style));
    });

  addBackupOptions(backup.command('verify'))
    .description(
      'Read every object of each backup, restore its latest state to a temporary file, and check that file with SQLite.',
    )
    .argument('[URL]', URL_HELP)
    .option('--volume <NAME>', 'verify only this volume')
    .action(async (url: string | undefined, flags: VerifyFlags) => {
      if (flags.volume !== undefined) checkVolume(flags.volume);
      context.finishWithoutReader();
      const trials = await (url === undefined
        ? trialsInCluster(flags, context)
        : trialsHere(url, flags, context));
      if (trials.length === 0) {
        throw new TidemarkError('NO_BACKUP', 'no backup was found to verify', {
          nextStep: 'List the backups with `tidemark backup list`.',
        });
      }
      const verified = [];
      for (const { run, ...which } of trials) {
        const { problem } = await run();
        verified.push({ ...which, problem });
        if (problem !== null) context.setExitCode(EXIT_FAILURE);
        const outcome =
          problem === null ? style.green('restored and checked') : style.red(printable(problem));
        if (flags.json !== true) stdout.write(`${Object.values(which).join(' ')}: ${outcome}\n`);
      }
      if (flags.json === true) stdout.write(json({ verified }));
      else if (url === undefined && verified.some(({ problem }) => problem !== null))
        stdout.write(
          'The cluster is uploading the data that it still has again. If verification fails again, the backup store is not the cause.\n',
        );
    });
}

export interface FirstBackup {
  readonly isFailing: boolean;
  readonly text: string;
}

/** Flushes the first backup for `tidemark up`. A broken store does not stop the cluster, so it would go unnoticed. */
export async function firstBackup(
  target: Target,
  url: string,
  { errorStyle }: CliContext,
): Promise<FirstBackup> {
  const client = new BackupClient(new AdminClient(target));
  const isCurrent = await client.flush(DEFAULT_VOLUME).catch(() => false);
  if (isCurrent) return { isFailing: false, text: `Backing up to ${printable(url)}.\n` };
  const status = await client.status().catch(() => null);
  if (status !== null)
    return {
      isFailing: status.volumes.some(({ error }) => error !== null),
      text: backupStatusText(status, errorStyle),
    };
  // The compute node requires a token that the command does not have.
  const problem = await within(nodeTimers, LOOK_TIMEOUT_MS, problemOf(url), `${url} does not respond`);
  return {
    isFailing: problem !== null,
    text: problem === null ? '' : `${errorStyle.red(printable(problem))}\n`,
  };
}

async function problemOf(url: string): Promise<string | null> {
  try {
    using store = closing(await openObjectStore(url));
    await store.list('v1');
    return null;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return `${error.message}. ${error.nextStep ?? ''}`.trim();
  }
}

/** Returns trial restores that run on each volume's primary, which records the result and repairs damage. */
async function trialsInCluster(flags: VerifyFlags, context: CliContext): Promise<readonly Trial[]> {
  const client = await clientOf(flags, context);
  const statuses = new Map((await client.status()).volumes.map((status) => [status.name, status]));
  // The status leaves out closed volumes when the compute node cannot list them.
  const volumes = await new AdminClient(targetOf(flags, context)).volumes();
  return volumes
    .filter(({ name }) => statuses.get(name)?.state !== 'excluded' && name === (flags.volume ?? name))
    .map(({ name }) => ({
      name,
      run: () =>
        withProgress(context, name, (onProgress) => {
          onProgress({ phase: 'checking', done: 0, total: statuses.get(name)?.backup?.sizeBytes ?? 0 });
          return client.verify(name);
        }),
    }));
}

async function trialsHere(url: string, flags: VerifyFlags, context: CliContext): Promise<readonly Trial[]> {
  const masters = await mastersOf(flags, context);
  const { archive } = await openArchive(url, masters);
  const backups = (await archive.survey(flags.volume ?? null)).map(summaryOf);
  if (flags.json !== true)
    for (const gap of backups.flatMap(gapLines)) context.stderr.write(`Note: ${gap}\n`);
  return backups.map(({ name, id }) => ({
    name,
    id,
    run: () =>
      interruptible((signal) =>
        withProgress(context, name, (onProgress) =>
          tryRebuild({
            url,
            masters,
            selection: { ...WITHOUT_LIVES, name, id, pointInTime: null },
            readsAll: true,
            signal,
            onProgress,
          }),
        ),
      ),
  }));
}

async function clientOf(flags: BackupFlags, context: CliContext): Promise<BackupClient> {
  return new BackupClient(new AdminClient(await locate(targetOf(flags, context))));
}

function json(value: object): string {
  return `${printableJson(value, 2)}\n`;
}
