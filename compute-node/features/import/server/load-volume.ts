/** Loads a database into a volume that is new or empty, for imports and restores. */
import { closing } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { BulkLoadSettings } from '../../../bulk-load/api.ts';
import { bulkLoadDatabase } from '../../../bulk-load/load-database.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import { isOfTenant } from '../../../../src/register/tenant.ts';
import { checkVolumeName, type NamedVolume, volumeExists } from '../../../cluster/io/directory.ts';
import type { ImportSource, TransferProgress } from '../../../engine/api.ts';
import { stampOf, versionText } from '../../../engine/database-file/sqlite-stamp.ts';
import { runQueries } from '../../../engine/volume/queries.ts';
import { sqliteAtLevel } from '../../../engine/wasm/sqlite-builds.ts';
import type { ComputeNode } from '../../../node.ts';
import { droppedWhileWaiting, lookUpAgain } from '../../../timelines/same-tenant.ts';

interface LoadedInto {
  readonly name: string;
  /** The empty volume that had the name when the request began, or null if the name was free. */
  readonly existing: NamedVolume | null;
  /** If undefined, the volume keeps its setting, and a new one gets the default. */
  readonly foreignKeys: boolean | undefined;
  /** What else a bulk-loaded volume has from the start. */
  readonly first?: BulkLoadSettings;
  /** Runs before the first page is written to an existing volume, which has been checked for blocks by then. */
  readonly beforeWrite?: () => Promise<void>;
  /** Aborts the load when the client disconnects, since it would not learn the outcome. */
  readonly signal: AbortSignal;
}

interface Loaded {
  readonly volume: VolumeId;
  readonly pages: number;
  readonly lsn: number;
}

/** Loads the database by bulk load, or through the log if the volume exists or the database has no pages. */
export async function loadDatabase(
  node: ComputeNode,
  into: LoadedInto,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<Loaded> {
  const { name, existing, foreignKeys, first, signal } = into;
  await refuseNewerSqlite(node, source);
  if (existing !== null) return loadThroughLog(node, existing, into, source, onProgress);
  if (source.pages === 0) {
    const created = await requireNamed(node, name, (await node.createVolume(name)).volume);
    return loadThroughLog(node, created, into, source, onProgress).catch((error: unknown) => {
      throw withEmptyVolume(error, name);
    });
  }
  const bulkLoad = await node.bulkLoader.open(name, { ...first, foreignKeys });
  const abort = (): void => void bulkLoad.abort();
  signal.addEventListener('abort', abort);
  if (signal.aborted) abort();
  try {
    const filled = await bulkLoadDatabase(bulkLoad, source, onProgress);
    for (const listener of node.listeners) listener.onChanged?.(name);
    return filled;
  } catch (error) {
    await bulkLoad.abort();
    throw error;
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/** Below its level, the previous release may take the volume over. It ignores stamps, and would corrupt the indexes. */
async function refuseNewerSqlite({ directory }: ComputeNode, source: ImportSource): Promise<void> {
  if (source.pages === 0) return;
  const stamp = stampOf(await source.read(1, 1));
  if (stamp <= sqliteAtLevel(directory.level.inForce)) return;
  throw new TidemarkError(
    'UNSUPPORTED',
    `the database comes from a cluster that runs SQLite ${versionText(stamp)}, which this one does not run yet`,
    {
      nextStep: 'Run `tidemark upgrade` first.',
    },
  );
}

async function loadThroughLog(
  node: ComputeNode,
  earlier: NamedVolume,
  { name, foreignKeys, signal, beforeWrite }: LoadedInto,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<Loaded> {
  // The upload or the restore may have taken hours.
  const named = await lookUpAgain(node.directory, earlier);
  await node.blocks.require(name, 'write');
  if (signal.aborted) throw new TidemarkError('INTERRUPTED', 'the client disconnected before the import');
  if (foreignKeys !== undefined) await node.timelines.changeSettings(named, { foreignKeys });
  const { engine, log } = await node.volume(name);
  if (log.volume !== named.volume) throw droppedWhileWaiting(name);
  await beforeWrite?.();
  return { ...(await engine.importDatabase(source, onProgress)), volume: log.volume };
}

/** Rejects with VOLUME_DROPPED unless `volume` still has the name. */
export async function requireNamed(node: ComputeNode, name: string, volume: string): Promise<NamedVolume> {
  const named = await node.directory.lookup(name);
  if (named?.volume !== volume) throw droppedWhileWaiting(name);
  return named;
}

/**
 * Throws NOT_EMPTY before a large file is sent in vain. Returns null if the volume does not exist. A client that has
 * looked at the name earlier says what it saw with the parameter `new=true` or `if-tenant=ID`.
 */
export async function refuseUnlessEmpty(
  node: ComputeNode,
  name: string,
  seen?: URLSearchParams,
): Promise<NamedVolume | null> {
  checkVolumeName(name);
  const named = await node.directory.lookup(name);
  if (!isOfTenant(named, (seen?.get('if-tenant') ?? undefined) as VolumeId | undefined))
    throw droppedWhileWaiting(name);
  if (named === null) return null;
  if (!(await isEmpty(node, name))) {
    throw new TidemarkError('NOT_EMPTY', `volume '${name}' already has tables`, {
      nextStep: 'Specify a volume that does not exist yet.',
    });
  }
  if (seen?.get('new') === 'true') throw volumeExists(name);
  return named;
}

export async function isEmpty(node: ComputeNode, name: string): Promise<boolean> {
  const { engine } = await node.volume(name);
  await using connection = closing(await engine.connect({ readonly: true, isInternal: true }));
  const [rows] = await runQueries(connection, [{ sql: 'SELECT count(*) FROM sqlite_schema', args: [] }]);
  return rows?.[0]?.[0] === 0n;
}

/** Adds to the error that an empty volume remains. The file was accepted, so the import can be retried. */
function withEmptyVolume(error: unknown, name: string): unknown {
  if (!isTidemarkError(error) || ['OUTCOME_UNKNOWN', 'VOLUME_DROPPED'].includes(error.code)) return error;
  return new TidemarkError(error.code, error.message, {
    cause: error,
    nextStep: `${error.nextStep ?? 'Retry the import.'} Volume '${name}' was created for the import, and is empty.`,
  });
}
