/** Opens a compute node's cache files, and connects them to the cluster: its encryption, and each volume's history. */
import { type KeySource, readMasterKeys } from '../src/adapters/encryption/key-source.ts';
import type { MasterKey } from '../src/adapters/encryption/master-keys.ts';
import type { Logger } from '../src/adapters/logger.ts';
import type { VolumeId } from '../src/log/lsn.ts';
import { runById } from '../src/timeline/visibility.ts';
import { isStoragePlain } from './cluster/io/storage-encryption.ts';
import { Lineage } from './diff/lineage.ts';
import { type HistoryContext, pagesBetween, pointAt } from './diff/pages-between.ts';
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

/** Resolves with null if the node is to have no files, or cannot have any. */
export async function openCacheFiles(
  { directory, diskBytes, owner, keySource }: CacheFileOptions,
  node: { readonly computeId: string; readonly memoryBytes: number; readonly logger: Logger },
  context: Pick<HistoryContext, 'clients' | 'directory'>,
): Promise<CacheFiles | null> {
  if (diskBytes === 0) return null;
  const { computeId, memoryBytes, logger } = node;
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
  return CacheFiles.open({
    directory,
    owner: `${context.directory.cluster.clusterId} ${owner ?? computeId}`,
    diskBytes: diskBytes ?? null,
    memoryBytes,
    logger,
    loadMasterKey,
    isStoragePlain: () => isStoragePlain(context.clients),
  });
}

/** Call it as the volume's engine opens. `current` returns the volume's durable state. */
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
  const run = point === null ? null : runById(manifest.runs, point.run);
  return point === null || run === null ? null : { ...point, runOpenedAtMicros: run.openedAtMicros };
}

/** Returns null unless the earlier state is one of this volume's, and is still retained. */
async function changedBetween(
  context: HistoryContext,
  volume: VolumeId,
  earlier: CachedState,
  opened: ReplicaStart,
): Promise<ReadonlySet<number> | null> {
  const now = cachedStateOf(opened);
  if (
    now === null ||
    runById(opened.manifest.runs, earlier.run)?.openedAtMicros !== earlier.runOpenedAtMicros
  )
    return null;
  if (now.run === earlier.run && now.lsn === earlier.lsn) return new Set();
  const resolved = await new Lineage(context.directory).resolve({ volume, run: now.run, lsn: now.lsn });
  const current = { ...resolved, requiredScls: opened.requiredScls };
  const before = pointAt(current, earlier.lsn);
  return before?.point.run === earlier.run ? pagesBetween(context, before, current) : null;
}
