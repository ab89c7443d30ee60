/** Writes what some disks of a cluster still prove to a new backup store. docs/internals/salvage.md has the reasons. */
import type { Archive } from '../../../compute-node/features/backup/archive/archive.ts';
import { readAhead } from '../../../compute-node/features/backup/archive/read-ahead.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { Disk, UnreadDisk } from './disk.ts';
import { findVolumes, hasMetadataQuorum } from './names.ts';
import { findKeptVolumes } from './other-histories.ts';
import { PageSources } from './page-sources.ts';
import type { SalvageOutcome } from './report.ts';
import { Survey } from './survey.ts';
import { type CopyContext, VolumeCopy } from './volume-copy.ts';

export interface SalvageProgress {
  readonly what: string;
  readonly unit: 'bytes' | 'rows';
  readonly done: number;
  /** It may still grow. */
  readonly total: number;
}

export interface SalvageOptions {
  readonly disks: readonly Disk[];
  /** The disks that could not be opened. */
  readonly unread?: readonly UnreadDisk[];
  readonly archive: Archive;
  readonly haveStoppedTogether?: boolean;
  readonly onProgress?: (progress: SalvageProgress) => void;
  readonly onOutcome?: (outcome: SalvageOutcome) => void;
}

export interface SalvageResult {
  readonly clusterId: string;
  readonly disks: readonly string[];
  readonly unread: readonly UnreadDisk[];
  /** True if a creation, a drop, a setting, a revocation or a block may be missing. */
  readonly mayLackMetadata: boolean;
  readonly volumes: readonly SalvageOutcome[];
}

/** A salvage mixed into other backups could hide them, or be taken for their continuation. Rejects with NOT_EMPTY. */
export async function requireEmpty(archive: Archive): Promise<void> {
  if ((await archive.names()).length === 0) return;
  throw new TidemarkError('NOT_EMPTY', `${archive.store.url} already has backups`, {
    nextStep: 'Specify a new directory or prefix with --to.',
  });
}

/** A volume that cannot be recovered is an outcome. Rejects with UNAVAILABLE, WRONG_CLUSTER or an error of the store. */
export async function salvage(options: SalvageOptions): Promise<SalvageResult> {
  const { disks, archive, haveStoppedTogether = false, onProgress, onOutcome } = options;
  const count = (what: string, done: number, total: number) =>
    onProgress?.({ what, unit: 'rows', done, total });
  const survey = await Survey.of(disks, (done) => count('Listing the disks', done, disks.length));
  const unread = [...(options.unread ?? []), ...survey.unread];
  const together = findVolumes(survey);
  const kept = await findKeptVolumes(survey, together);
  const found = [
    ...together.filter(({ volume }) => !kept.has(volume)),
    ...[...kept.values()].map((each) => each.found),
  ].sort((a, b) => (a.name < b.name ? -1 : 1));
  if (found.length === 0) throw nothingFound(survey, unread);

  await archive.codec.prepare();
  const bytes = { what: 'Copying volumes', unit: 'bytes' as const, done: 0, total: 0 };
  const newContext = (from: Survey): CopyContext => ({
    survey: from,
    archive,
    sources: new PageSources(from, {
      haveStoppedTogether,
      onProgress: (done, total) => count('Comparing the records of several PGs', done, total),
    }),
    onBytes: ({ due = 0, done = 0 }) => {
      bytes.total += due;
      bytes.done += done;
      onProgress?.(bytes);
    },
  });
  const contexts = new Map<Survey, CopyContext>();
  const copies = found.map((volume) => {
    const from = kept.get(volume.volume)?.survey ?? survey;
    const context = contexts.getOrInsertComputed(from, () => newContext(from));
    return new VolumeCopy(context, volume);
  });
  let announced = 0;
  for await (const _ of readAhead(copies, (copy) => copy.announce()))
    count('Listing the volumes', ++announced, copies.length);
  const volumes: SalvageOutcome[] = [];
  for await (const outcomes of readAhead(copies, (copy) => copy.write())) {
    volumes.push(...outcomes);
    for (const outcome of outcomes) onOutcome?.(outcome);
  }
  const read = survey.disks.map(({ name }) => name);
  return {
    clusterId: survey.clusterId,
    disks: read,
    unread,
    mayLackMetadata: !hasMetadataQuorum(survey),
    volumes,
  };
}

function nothingFound({ disks }: Survey, unread: readonly UnreadDisk[]): TidemarkError {
  const what = disks.length === 0 ? 'no disk could be read' : 'the disks that could be read have no volume';
  return new TidemarkError(
    'UNAVAILABLE',
    [what, ...unread.map(({ name, why }) => `${name}: ${why}`)].join('; '),
    {
      nextStep:
        'Start the storage nodes and list them with --nodes, or stop them and give their directories with --data.',
    },
  );
}
