/** Opens a compute node's cache files, and connects them to the cluster: its encryption, and each volume's history. */
import { type KeySource, readMasterKeys } from '../src/adapters/encryption/key-source.ts';
import type { MasterKey } from '../src/adapters/encryption/master-keys.ts';
import type { Logger } from '../src/adapters/logger.ts';
import { sameEpoch } from '../src/log/epoch.ts';
import type { VolumeId } from '../src/log/lsn.ts';
import { headRun } from '../src/timeline/visibility.ts';
import { isStoragePlain } from './cluster/io/status/storage-encryption.ts';
import { Lineage } from './timelines/changed-pages/lineage.ts';
import { type HistoryContext, pagesBetween, pointAt } from './timelines/changed-pages/pages-between.ts';
import { CacheDirectory } from './engine/cache/cache-directory.ts';
import type { VolumeHistory } from './engine/cache/cache-file.ts';
import { CacheFiles } from './engine/cache/cache-files.ts';
import type { CachedState } from './engine/cache/kept-file.ts';
import { readPointAt } from './log/read-point.ts';
import type { ReplicaStart } from './log/replica/io/replica-log.ts';

export interface CacheFileOptions {
  readonly directory: string;
  /** The budget of all files. The default is a share of the free space, and 0 means no files. */
  readonly diskBytes?: number | undefined;
  /** The name under which the node finds its files again after a restart. The default is its id. */
  readonly owner?: string;
  /** Returns the source of the master keys, or null. Without them, an encrypted file ends with the process. */
  readonly keySource?: (() => KeySource | null) | undefined;
}

export interface DiskCache {
  /** Null if the node is to have no files, or cannot have any. */
  readonly files: CacheFiles | null;
  /** Deletes the files of dropped volumes, including those that other processes have left. It never rejects. */
  forget(isDropped: (volume: VolumeId) => boolean): Promise<void>;
}

export async function openDiskCache(
  { directory, diskBytes, owner, keySource }: CacheFileOptions,
  node: { readonly computeId: string; readonly memoryBytes: number; readonly logger: Logger },
  context: Pick<HistoryContext, 'clients' | 'directory'>,
): Promise<DiskCache> {
  const { computeId, memoryBytes, logger } = node;
  const folder = new CacheDirectory(directory, context.directory.cluster.clusterId, owner ?? computeId);
  if (diskBytes === 0) {
    await folder.remove().catch((error: unknown) => {
      logger.log('warn', 'could not delete the cache files of an earlier start', {
        error,
        nextStep: `Delete ${folder.path}.`,
      });
    });
    return { files: null, forget: (isDropped) => folder.sweep(isDropped) };
  }
  const loadMasterKey = async (): Promise<MasterKey | null> => {
    try {
      const source = keySource?.() ?? null;
      return source === null ? null : (await readMasterKeys(source)).newest;
    } catch (error) {
      logger.log('warn', 'the cache files will not survive a restart, because the master key is missing', {
        error,
      });
      return null;
    }
  };
  const files = await CacheFiles.open({
    directory: folder,
    diskBytes: diskBytes ?? null,
    memoryBytes,
    logger,
    loadMasterKey,
    isStoragePlain: () => isStoragePlain(context.clients),
  });
  return {
    files,
    forget(isDropped) {
      files?.forget(isDropped);
      return folder.sweep(isDropped);
    },
  };
}

/** Call it as the volume's engine wakes. `current` returns the volume's durable state. */
export function historyOf(
  context: HistoryContext,
  volume: VolumeId,
  current: () => ReplicaStart,
): VolumeHistory {
  const opened = current();
  return {
    state: () => cachedStateOf(current()),
    changedSince: (state) => changedBetween(context, volume, state, opened).catch(() => null),
  };
}

function cachedStateOf({ manifest, vdl }: ReplicaStart): CachedState | null {
  const point = readPointAt(manifest, vdl);
  return point === null ? null : { ...point, headEpoch: headRun(manifest.runs).epoch };
}

/** Returns null unless the earlier state is one of this volume's, and is still retained. */
async function changedBetween(
  context: HistoryContext,
  volume: VolumeId,
  earlier: CachedState,
  opened: ReplicaStart,
): Promise<ReadonlySet<number> | null> {
  const now = cachedStateOf(opened);
  const isSameHistory = opened.manifest.runs.some(({ epoch }) => sameEpoch(epoch, earlier.headEpoch));
  if (now === null || !isSameHistory) return null;
  if (now.run === earlier.run && now.lsn === earlier.lsn) return new Set();
  const resolved = await new Lineage(context.directory).resolve({ volume, run: now.run, lsn: now.lsn });
  const current = { ...resolved, requiredScls: opened.requiredScls };
  const before = pointAt(current, earlier.lsn);
  return before?.point.run === earlier.run ? pagesBetween(context, before, current) : null;
}
