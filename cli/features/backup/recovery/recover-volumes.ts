/**
 * Restores the living volumes of a pattern under their own names. It keeps no state: a name that has the backup's tenant
 * is completely restored (compute-node/features/backup/server/install.ts), so a repetition skips it.
 */
import type { BackupClient } from '../../../../client/features/backup/backups.ts';
import { type Archive, openArchive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { type ChosenState, chooseAmong } from '../../../../compute-node/features/backup/restore/choose.ts';
import { type Holder, historiesOf } from '../../../../compute-node/features/backup/restore/holders.ts';
import {
  type IndexedVolume,
  isMissing,
  readIndexedVolumes,
} from '../../../../compute-node/features/backup/restore/indexed-volumes.ts';
import { profileOfRecovery } from '../../../../compute-node/features/backup/restore/profile.ts';
import type { RebuildOptions } from '../../../../compute-node/features/backup/restore/rebuild.ts';
import { SharedRebuilder } from '../../../../compute-node/features/backup/restore/shared-rebuilder.ts';
import type { NameState } from '../../../../compute-node/features/backup/server/install.ts';
import { matchesVolume } from '../../../../src/access/roles.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { closing, deferred } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { purposeByName } from '../../../../src/register/purpose.ts';
import type { VolumeOutcome } from './report.ts';
import {
  notesOnOtherClusters,
  presentHolders,
  severalVolumes,
  tenantHolders,
} from '../../../../compute-node/features/backup/restore/candidates.ts';
import { readHolders, readLives } from '../../../../compute-node/features/backup/restore/read-holders.ts';
import { withoutKeeperSuffix } from '../../../../compute-node/timelines/keepers.ts';
import { isNamed } from '../../../../src/backup/choose-cluster.ts';
import { formatPointInTime } from '../../../../src/timeline/point-in-time.ts';

/** The name in `selection` is the pattern. */
export interface Recovery extends Omit<RebuildOptions, 'onProgress'> {
  readonly client: BackupClient;
  readonly isDryRun: boolean;
  readonly jobs: number;
  readonly onOutcome: (outcome: VolumeOutcome, done: number, total: number) => void;
}

interface Run extends Recovery {
  readonly archive: Archive;
  readonly rebuilder: SharedRebuilder;
  readonly nowMicros: number;
}

type Outcome = Omit<VolumeOutcome, 'name'>;

/** Returns an outcome for each matching name in the store or its index, by name. One volume's failure does not stop the others. */
export async function recoverVolumes(recovery: Recovery): Promise<readonly VolumeOutcome[]> {
  const { url, masters, selection, client, signal } = recovery;
  const { archive } = await openArchive(url, masters);
  using _ = deferred(() => archive.store.close());
  await using rebuilder = closing(new SharedRebuilder());
  const nowMicros = nodeClock.now().wallMicros;
  // A wrong address or token thus fails once, and not for each volume.
  const { clusterId } = await client.nameState(selection.name.replaceAll('*', 'x'));
  const { fromCluster } = selection;
  const lives = await readLives(archive);
  if (fromCluster !== undefined && ![...lives.keys()].some((id) => isNamed({ clusterId: id }, selection))) {
    throw new TidemarkError('NO_BACKUP', `${url} has no backup from cluster ${fromCluster}`, {
      nextStep: `The clusters that have used it are: ${[...lives.keys()].join(', ') || 'none'}.`,
    });
  }
  const view = { ownCluster: clusterId, isRecovery: true, lives };
  const run = { ...recovery, archive, rebuilder, nowMicros, selection: { ...selection, ...view } };
  const indexed = await readIndexedVolumes(archive, clusterId, fromCluster);
  const known = new Set([...(await archive.names()), ...indexed.keys()]);
  const names = [...known].filter((name) => matchesVolume(selection.name, name));
  if (names.length === 0) {
    throw new TidemarkError(
      'NO_BACKUP',
      `${url} has no backup of a volume that matches '${selection.name}'`,
      {
        nextStep: '`tidemark backup list URL` shows what can be restored.',
      },
    );
  }
  const outcomes: VolumeOutcome[] = [];
  const waiting = names.values();
  const work = async (): Promise<void> => {
    for (const name of waiting) {
      if (signal.aborted) return;
      const outcome = { name, ...(await recoverOne(run, name, indexed.get(name)).catch(failure)) };
      recovery.onOutcome(outcome, outcomes.push(outcome), names.length);
    }
  };
  await Promise.all(Array.from({ length: recovery.jobs }, work));
  return outcomes.sort((a, b) => (a.name < b.name ? -1 : 1));
}

async function recoverOne(run: Run, name: string, indexed: IndexedVolume | undefined): Promise<Outcome> {
  const { archive, client, selection } = run;
  const [holders, target] = await Promise.all([
    readHolders(archive, name, selection),
    client.nameState(name),
  ]);
  if (indexed !== undefined && isMissing(indexed, holders)) return outcomeOfMissing(indexed, target);
  if (
    holders.some(({ clusterId, tenantId }) => tenantId === target.tenantId && clusterId !== target.clusterId)
  )
    return outcomeOfPresent(run);
  if (selection.fromCluster !== undefined && !holders.some((one) => isNamed(one, selection)))
    return { state: 'skipped', notes: ['only other clusters have a backup of it'] };
  const present = (selection.pointInTime === null ? presentHolders : tenantHolders)(name, holders, selection);
  const [holder, ...others] = present.filter(({ droppedAtMicros }) => droppedAtMicros === null);
  if (holder === undefined) {
    if (holders.some(({ droppedAtMicros }) => droppedAtMicros !== null))
      return {
        state: 'dropped',
        notes: present.slice(0, 1).flatMap((one) => notesOnOtherClusters(one, holders)),
      };
    throw new TidemarkError(
      'NO_BACKUP',
      `the backup has nothing of the volume that was named '${name}' last`,
    );
  }
  if ([holder, ...others].some(({ tenantId }) => tenantId === target.tenantId)) return outcomeOfPresent(run);
  if (others.length > 0) throw severalVolumes(name, holders);
  const reason = reasonToSkip(holder, holders, target.droppedTenantId);
  if (reason !== null)
    return { state: 'skipped', notes: [`${reason}; to restore it, give its name as the target too`] };
  if (holder.hasDamagedRecord) {
    throw new TidemarkError('CORRUPT', `the newest tenant record of '${name}' is damaged`, {
      nextStep:
        'It may have been a revocation, a block or a drop. Give the name as the target too, to restore it without its tokens.',
    });
  }
  const isNew = target.tenantId === null;
  if (!isNew && !target.isUnused) {
    throw new TidemarkError('VOLUME_EXISTS', `another volume has the name '${name}'`, {
      nextStep:
        'It was left as it is. Drop it and repeat the command, or restore the backup under another name.',
    });
  }
  const chosen = await choose(run, holder, holders);
  const { id } = chosen.survey.archive;
  if (run.isDryRun)
    return {
      state: 'planned',
      id,
      notes: [...chosen.notes, ...profileOfRecovery(chosen.survey, holders).losses],
    };
  const options = { ...run, selection: { ...run.selection, name } };
  return run.rebuilder.with(chosen, options, async (rebuilt, source) => {
    const more = await client.install(name, rebuilt, source, { tenantId: target.tenantId });
    const notes = [...new Set([...chosen.notes, ...rebuilt.notes, ...more])];
    return { state: 'restored', id, ...rebuilt.state, bytes: rebuilt.sizeBytes, notes };
  });
}

function outcomeOfPresent({ selection: { pointInTime } }: Run): Outcome {
  if (pointInTime === null) return { state: 'present', notes: [] };
  const note = `${formatPointInTime(pointInTime)} was not restored, because the volume exists; give a target to get that state as a new volume`;
  return { state: 'present', notes: [note] };
}

function outcomeOfMissing({ name, tenantId }: IndexedVolume, target: NameState): Outcome {
  if (tenantId === target.tenantId) return { state: 'present', notes: [] };
  if (tenantId === target.droppedTenantId) return { state: 'dropped', notes: [] };
  throw new TidemarkError('NO_BACKUP', `the lost cluster had a volume '${name}', but its backup is gone`, {
    nextStep: `Unless you have erased it, bring back v1/volumes/${name}/ from a copy or an earlier version of the store.`,
  });
}

function choose(
  { archive, selection, nowMicros }: Run,
  holder: Holder,
  all: readonly Holder[],
): Promise<ChosenState> {
  const { name, volume } = holder.archive.place;
  const owner = { volume, tenantId: holder.tenantId };
  return chooseAmong(archive, all, { ...selection, name, owner }, nowMicros);
}

function reasonToSkip(
  { archive, label, tenant, tenantId, history }: Holder,
  all: readonly Holder[],
  droppedTenantId: string | null,
): string | null {
  if (tenantId === droppedTenantId) return 'the volume has been dropped in this cluster';
  const { name } = archive.place;
  // Naming a cluster does not undo an erasure that came after its end.
  const erasure = historiesOf(all).find(
    (one) => one.tenantId === tenantId && one.isDropped && one.writtenAtMicros > history.aliveAtMicros,
  );
  if (erasure !== undefined) return `the volume has been dropped in cluster ${erasure.clusterId}`;
  const kept = withoutKeeperSuffix(name);
  const [snapshot, ...others] = label?.snapshots ?? [];
  const isTemporary = tenant === null || (label?.hasExpiry === true && !tenant.state.deleteProtection);
  if (kept !== name && snapshot !== undefined && others.length === 0 && isTemporary)
    return `it holds the snapshot ${kept}@${snapshot.name}, which stays in the backup`;
  return tenant === null && purposeByName(name) !== 'user'
    ? 'the name is that of a copy which an earlier release made for itself'
    : null;
}

function failure(error: unknown): Outcome {
  // A response that breaks off has only the system's error code.
  const isCut = (error as NodeJS.ErrnoException).code === 'ECONNRESET';
  const { code, message, nextStep } = isTidemarkError(error)
    ? error
    : new TidemarkError(isCut ? 'OUTCOME_UNKNOWN' : 'INTERNAL', String(error));
  return { state: 'failed', notes: [], error: { code, message, nextStep } };
}
