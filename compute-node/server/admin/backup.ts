/** The admin routes for backups: status, trial restores, restores and keys. */
import type { ServerResponse } from 'node:http';
import { TidemarkError } from '../../../src/base/errors.ts';
import { parseMoment } from '../../../src/timeline/point-in-time.ts';
import type { Verification } from '../../backup/archive/label.ts';
import { type BackupSummary, summaryOf } from '../../backup/archive/summary.ts';
import type { RestoreWish } from '../../backup/restore/choose.ts';
import type { RebuiltState, RestoreProgress } from '../../backup/restore/messages.ts';
import { withRebuilt } from '../../backup/restore/rebuild.ts';
import { type BackupStatus, statusOfHeld, type VolumeBackupStatus } from '../../backup/status.ts';
import { checkVolumeName } from '../../cluster/io/directory.ts';
import type { ComputeNode } from '../../node.ts';
import type { Timeline } from '../../volumes/timelines/history.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { closingOf, loadDatabase, refuseUnlessEmpty, tellProgress } from './files.ts';
import { bad, flagField, textField } from './http.ts';

const ASK_TIMEOUT_MS = 1_500;

/** Returns the backup status of this node's own volumes, which other compute nodes request. */
export function ownBackups({ backup }: ComputeNode): { readonly volumes: readonly VolumeBackupStatus[] } {
  return { volumes: backup?.volumes.held.map(statusOfHeld) ?? [] };
}

/** Collects the status from all compute nodes' memory, without reading the store. Rejects with NO_BACKUP. */
export async function backupStatus(node: ComputeNode): Promise<BackupStatus> {
  const { destination, volumes } = backupOf(node);
  const question = { path: '/-/backup?own=true', body: null, timeoutMs: ASK_TIMEOUT_MS };
  const [listed, answers] = await Promise.all([
    node.remembered.ask('backed-up volumes', () => node.volumes().catch(() => null)),
    node.remembered.ask('backups', () => node.askOthers(question).catch(() => [])),
  ]);
  const elsewhere = answers.flatMap((answer) =>
    answer.status === 'fulfilled' ? (answer.value as ReturnType<typeof ownBackups>).volumes : [],
  );
  const held = new Map([...elsewhere, ...ownBackups(node).volumes].map((status) => [status.name, status]));
  const all = listed?.map((named) => held.get(named.name) ?? volumes.statusOfClosed(named));
  return { ...destination.settings, volumes: all ?? [...held.values()] };
}

export async function backedUpTimes(node: ComputeNode, name: string): Promise<Timeline['backups']> {
  if (node.backup === null) return [];
  const status = (await backupStatus(node)).volumes.find((volume) => volume.name === name);
  return (
    status?.backup?.restorable.map(({ from, to }) => ({ fromMicros: from.micros, toMicros: to.micros })) ?? []
  );
}

/** Lists the backups in the store, including those of dropped volumes and of other clusters. */
export async function listBackups(node: ComputeNode): Promise<readonly BackupSummary[]> {
  return (await backupOf(node).destination.archive.survey(null)).map(summaryOf);
}

/** Runs a trial restore. Rejects with VOLUME_HELD if another node is the primary. */
export function verifyBackup(node: ComputeNode, name: string): Promise<Verification> {
  return backupOf(node).volumes.verify(name);
}

export function retireBackupKeys(node: ComputeNode, body: JsonObject): Promise<void> {
  const { retire } = body;
  if (!Array.isArray(retire)) throw bad('"retire" must be a list of master key ids');
  return backupOf(node).destination.retireKeys(textField(body, 'newest'), retire.map(String));
}

/** Uploads everything that is durable now. Rejects with VOLUME_HELD if another node is the primary. */
export async function flushBackup(node: ComputeNode, name: string): Promise<{ readonly isCurrent: boolean }> {
  return { isCurrent: await backupOf(node).volumes.catchUp(name) };
}

/** Restores from this node's store. Rejects with VOLUME_HELD if the target's primary is another node. */
export async function restoreBackup(
  node: ComputeNode,
  body: JsonObject,
  response: ServerResponse,
): Promise<void> {
  const { destination, volumes } = backupOf(node);
  const name = textField(body, 'name');
  const wish: RestoreWish = {
    name: textField(body, 'volume'),
    moment: body.at == null ? null : parseMoment(textField(body, 'at')),
    id: body.id == null ? null : textField(body, 'id'),
  };
  const isThere = await refuseUnlessEmpty(node, name);
  checkVolumeName(wish.name);
  const isCurrent = await volumes.catchUpAnywhere(wish.name);
  const behind = isCurrent ? [] : [`the backup of ${wish.name} is behind: see \`tidemark backup status\``];
  const signal = closingOf(response);
  await tellProgress(node.underWay.begin('restore', name), response, async (tell) => {
    const onProgress = (progress: RestoreProgress): void => tell(progress, progress.done, progress.total);
    const restored: RebuiltState = await withRebuilt(
      { ...destination.rebuildOf(wish, signal), isChecked: flagField(body, 'check'), onProgress },
      async (rebuilt, source) => {
        const { foreignKeys, sizeBytes: total } = rebuilt;
        await loadDatabase(node, { name, isThere, foreignKeys, signal }, source, ({ doneBytes: done }) =>
          onProgress({ phase: 'writing', done, total }),
        );
        return rebuilt;
      },
    );
    return { restored: { ...restored, notes: [...restored.notes, ...behind] } };
  });
}

function backupOf({ backup }: ComputeNode): NonNullable<ComputeNode['backup']> {
  if (backup !== null) return backup;
  throw new TidemarkError('NO_BACKUP', 'backups are not enabled on this compute node', {
    nextStep: 'Start every compute node, or `tidemark up`, with --backup DIRECTORY or --backup s3://BUCKET.',
  });
}
