/**
 * `tidemark restore` restores a point in time from a backup into a volume or a SQLite file. A cluster
 * restores from its own backup store by itself. This process reads any other store, with the user's
 * credentials and key, and sends the result, because a compute node never connects to an address
 * that a request supplies. Without a target, it recovers all volumes of a pattern (../recovery/).
 */
import { setMaxListeners } from 'node:events';
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { type RestoreSelection, stateText } from '../../../compute-node/features/backup/restore/choose.ts';
import type {
  RebuiltState,
  RestoreProgress,
} from '../../../compute-node/features/backup/restore/messages.ts';
import { rebuildFile, withRebuilt } from '../../../compute-node/features/backup/restore/rebuild.ts';
import { restoreSettings } from '../../../compute-node/features/backup/restore/settings.ts';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { isRestricted } from '../../../src/register/tenant.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { BackupClient, sentBackup } from '../../../client/features/backup/backups.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { TimelinesClient } from '../../../client/remote/timelines.ts';
import { listVolumes } from '../../../client/remote/volume-pages.ts';
import type { CliContext } from '../../terminal/context.ts';
import { formatDuration, ProgressBar } from '../../terminal/progress.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import {
  addBackupOptions,
  type BackupFlags,
  interruptible,
  mastersOf,
  withProgress,
} from './backup-options.ts';
import { targetOf } from '../../commands/target-options.ts';
import { refuseExisting } from '../../text/write-file.ts';
import { locate } from '../../../client/remote/locate.ts';
import { isVolumePattern } from '../../../src/access/roles.ts';
import {
  countsOf,
  NEVER_RESTORED,
  outcomeLines,
  summaryLine,
  type VolumeOutcome,
} from './recovery/report.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { importDatabase } from '../../../client/features/import/transfer.ts';

interface RestoreFlags extends BackupFlags {
  readonly file?: string;
  readonly id?: string;
  readonly fromCluster?: string;
  readonly force?: boolean;
  readonly check: boolean;
  readonly dryRun?: boolean;
  readonly jobs?: string;
}

interface Restore {
  readonly url: string;
  readonly selection: RestoreSelection;
  readonly isChecked: boolean;
  readonly onProgress: (progress: RestoreProgress) => void;
}

const DEFAULT_JOBS = 8;
/** The client of a bucket has 50 sockets. */
const MAX_JOBS = 48;
/** How a compute node refuses tenants: for the token's role, for its own release, or for the cluster's level. */
const ONLY_IMPORTS: readonly string[] = ['FORBIDDEN', 'BAD_REQUEST', 'UNSUPPORTED'];

export function addRestoreCommand(program: Command, context: CliContext): void {
  addBackupOptions(program.command('restore'))
    .description(
      'Restore a point in time from a backup, to a new volume or a SQLite file, or recover all volumes of a pattern.',
    )
    .argument('<URL>', 'backup location: a directory or s3://BUCKET/PREFIX')
    .argument(
      '<VOLUME[@WHEN]>',
      'volume to restore, or a pattern with *; WHEN is a timestamp, a relative time, lsn:N or a snapshot; default: the latest point in time',
    )
    .argument(
      '[NEW]',
      'target volume, which must be new or empty; without a target, each living volume that matches gets its own name',
    )
    .option('--file <FILE>', 'write a SQLite file instead of a volume; needs no cluster')
    .option('--force', 'overwrite the file if it exists')
    .option('--no-check', "skip SQLite's integrity check")
    .option('--id <ID>', 'id of the backup, if several volumes have had this name')
    .option('--from-cluster <ID>', 'cluster whose backups to take, if several have used the store')
    .option('--dry-run', 'without a target: show what would be restored, and change nothing')
    .option('--jobs <N>', `without a target: how many volumes to restore at once (default: ${DEFAULT_JOBS})`)
    .action(async (address: string, source: string, volume: string | undefined, flags: RestoreFlags) => {
      const { file, fromCluster } = flags;
      if (fromCluster === '') throw badRequest('--from-cluster needs the id of a cluster');
      const into = volume ?? file;
      if (into === undefined) return recoverAll(parseLocation(address).url, source, flags, context);
      if (flags.dryRun === true || flags.jobs !== undefined || source.includes('*')) {
        throw badRequest('a pattern, --dry-run and --jobs cannot have a target', {
          nextStep: 'Leave the target out to restore each volume under its own name.',
        });
      }
      if (volume !== undefined && file !== undefined) {
        throw badRequest('a restore needs exactly one target: a volume or a file', {
          nextStep: 'Specify either the new volume or --file FILE.',
        });
      }
      const { url } = parseLocation(address);
      const selection = { ...splitPointInTime(source), id: flags.id ?? null, fromCluster };
      checkVolume(selection.name);
      const startedMs = performance.now();
      const { id, state, sizeBytes, notes } = await withProgress(context, source, (onProgress) =>
        (volume === undefined ? toFile : toVolume)(
          { url, selection, onProgress, isChecked: flags.check },
          into,
          flags,
          context,
        ),
      );
      const elapsedMs = Math.round(performance.now() - startedMs);
      if (flags.json === true) {
        const from = { name: selection.name, id, ...state };
        context.stdout.write(
          `${printableJson({ volume, file, from, bytes: sizeBytes, notes, elapsedMs })}\n`,
        );
        return;
      }
      context.stdout.write(
        `Restored ${selection.name} at ${stateText(state)} into ${printable(file ?? `volume ${volume}`)}: ` +
          `${formatBytes(sizeBytes)} in ${formatDuration(elapsedMs)}\n`,
      );
      for (const note of notes) context.stderr.write(`Note: ${printable(note)}\n`);
    });
}

async function toFile(
  restore: Restore,
  file: string,
  flags: RestoreFlags,
  context: CliContext,
): Promise<RebuiltState> {
  const path = resolve(file);
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory())
    throw badRequest(`${path} is a directory`, { nextStep: 'Specify the path of a file.' });
  if (flags.force !== true) refuseExisting(path);
  const masters = await mastersOf(flags, context);
  return interruptible((signal) => rebuildFile({ ...restore, masters, signal }, path));
}

async function toVolume(
  restore: Restore,
  volume: string,
  flags: RestoreFlags,
  context: CliContext,
): Promise<RebuiltState> {
  const { url, selection, onProgress } = restore;
  checkVolume(volume);
  const target = await locate(targetOf(flags, context));
  const admin = new AdminClient(target);
  const client = new BackupClient(admin);
  // This request also checks that the cluster is up and accepts the token before the long work starts.
  const { clusterId, tenantId, refusal } = await client.nameState(volume).then(
    (state) => ({ ...state, refusal: null }),
    async (error: unknown) => {
      if (!isTidemarkError(error) || !ONLY_IMPORTS.includes(error.code)) throw error;
      return { clusterId: undefined, tenantId: await listedTenantId(admin, volume), refusal: error.message };
    },
  );
  const own = await client.status().catch(() => null);
  if (own?.url === url) return client.restore(selection, volume, restore.isChecked, onProgress);
  const masters = await mastersOf(flags, context);
  const viewed = { ...selection, ownCluster: clusterId ?? own?.clusterId };
  const isOwnName = volume === selection.name;
  return interruptible((signal) =>
    withRebuilt({ ...restore, selection: viewed, masters, signal, isOwnName }, async (rebuilt, source) => {
      const { sizeBytes, foreignKeys, notes } = rebuilt;
      // The compute node abandons the load when the request breaks off.
      const sender = new AdminClient(target, signal);
      if (refusal === null) {
        const more = await new BackupClient(sender).install(volume, rebuilt, source, {
          tenantId,
          onProgress,
        });
        return { ...rebuilt, notes: [...notes, ...more] };
      }
      if (isRestricted(rebuilt.profile.tenant)) {
        const why = `'${volume}' would lose its blocks or its protection: ${refusal}`;
        throw new TidemarkError('UNSUPPORTED', why, {
          nextStep: 'Use a token with the role admin on all volumes, or restore it under another name.',
        });
      }
      await importDatabase(
        sender,
        volume,
        sentBackup(selection.name, source),
        { isRestore: true, foreignKeys, tenantId },
        (done) => onProgress({ phase: 'writing', done, total: sizeBytes }),
        (done) => onProgress({ phase: 'sending', done, total: sizeBytes }),
      );
      const loss = `the id, bound tokens and history window are not restored: ${refusal}`;
      await restoreSettings(rebuilt, (settings) =>
        new TimelinesClient(target).changeSettings(volume, settings),
      );
      return { ...rebuilt, notes: isOwnName ? [...notes, loss] : notes };
    }),
  );
}

/** Needs only a role on the volume. Returns null if the name is free. */
async function listedTenantId(admin: AdminClient, name: string): Promise<string | null> {
  const { volumes } = await listVolumes(admin, { pattern: name, limit: 1 });
  return volumes.find((volume) => volume.name === name)?.tenantId ?? null;
}

async function recoverAll(
  url: string,
  source: string,
  flags: RestoreFlags,
  context: CliContext,
): Promise<void> {
  const { stdout, stderr } = context;
  const selection = { ...splitPointInTime(source), id: null, fromCluster: flags.fromCluster };
  if (!isVolumePattern(selection.name)) checkVolume(selection.name);
  const jobs = Number(flags.jobs ?? DEFAULT_JOBS);
  if (!Number.isInteger(jobs) || jobs < 1 || jobs > MAX_JOBS)
    throw badRequest(`--jobs must be a whole number from 1 to ${MAX_JOBS}`);
  if (flags.id !== undefined || flags.force === true) {
    throw badRequest('--id and --force need a target', {
      nextStep:
        'Specify one volume, and then either the new volume or --file FILE. To choose among clusters, use --from-cluster.',
    });
  }
  const { json = false, dryRun: isDryRun = false, check: isChecked } = flags;
  const target = await locate(targetOf(flags, context));
  const masters = await mastersOf(flags, context);
  // No other command needs SQLite in this thread.
  const { recoverVolumes } = await import('./recovery/recover-volumes.ts');
  const bar = new ProgressBar(stderr, 'Volumes', 'rows');
  const onOutcome = (outcome: VolumeOutcome, done: number, total: number): void => {
    if (!json && (outcome.notes.length > 0 || !['present', 'dropped'].includes(outcome.state))) {
      bar.clear();
      (outcome.state === 'failed' ? stderr : stdout).write(outcomeLines(outcome));
    }
    bar.update(done, total);
  };
  context.finishWithoutReader();
  const startedMs = performance.now();
  const volumes = await interruptible((signal) => {
    setMaxListeners(0, signal);
    const client = new BackupClient(new AdminClient(target, signal));
    return recoverVolumes({
      url,
      masters,
      selection,
      signal,
      client,
      isChecked,
      isDryRun,
      jobs,
      onOutcome,
    });
  }).finally(() => bar.clear());
  const elapsedMs = Math.round(performance.now() - startedMs);
  const counts = countsOf(volumes);
  const notes = counts.restored || counts.planned ? [NEVER_RESTORED] : [];
  const hasNone = counts.dropped === volumes.length;
  if (hasNone) notes.push('only dropped volumes match; to restore one, give its name and a target');
  if (counts.failed || hasNone) context.setExitCode(EXIT_FAILURE);
  if (json) stdout.write(`${printableJson({ isDryRun, volumes, counts, notes, elapsedMs })}\n`);
  else {
    stdout.write(summaryLine(volumes, elapsedMs));
    for (const note of notes) stderr.write(`Note: ${note}\n`);
  }
}
