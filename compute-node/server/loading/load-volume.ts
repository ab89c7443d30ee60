/** Loads a database into a volume that is new or empty, for imports and restores. */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { BulkLoadSettings } from '../../bulk-load/api.ts';
import { bulkLoadDatabase } from '../../bulk-load/load-database.ts';
import { checkVolumeName } from '../../cluster/io/directory.ts';
import { runQueries } from '../../features/diff/engine-side.ts';
import type { ImportSource, TransferProgress } from '../../engine/api.ts';
import type { ComputeNode } from '../../node.ts';

interface LoadedInto {
  readonly name: string;
  /** True if the volume already exists, in which case it is empty. */
  readonly exists: boolean;
  /** If undefined, the volume keeps its setting, and a new one gets the default. */
  readonly foreignKeys: boolean | undefined;
  /** What else a bulk-loaded volume has from the start. */
  readonly first?: BulkLoadSettings;
  /** Aborts a bulk load when the client disconnects, since it would not know that the volume exists. */
  readonly signal: AbortSignal;
}

/** Loads the database by bulk load if possible, and otherwise through the log. */
export async function loadDatabase(
  node: ComputeNode,
  { name, exists, foreignKeys, first, signal }: LoadedInto,
  source: ImportSource,
  onProgress: (progress: TransferProgress) => void,
): Promise<{ readonly pages: number; readonly lsn: number }> {
  // The upload or the restore may have taken hours.
  if (exists) await node.blocks.require(name, 'write');
  if (exists || !node.bulkLoader.isPossible || source.pages === 0) {
    if (!exists) await node.ensureVolume(name);
    if (foreignKeys !== undefined) await node.timelines.changeSettings(name, { foreignKeys });
    const { engine } = await node.volume(name);
    return engine.importDatabase(source, onProgress).catch((error: unknown) => {
      throw exists ? error : withEmptyVolume(error, name);
    });
  }
  const bulkLoad = await node.bulkLoader.open(name, { ...first, foreignKeys });
  const abort = (): void => void bulkLoad.abort();
  signal.addEventListener('abort', abort);
  if (signal.aborted) abort();
  try {
    const filled = await bulkLoadDatabase(bulkLoad, source, onProgress);
    node.backup?.volumes.onChanged(name);
    return filled;
  } catch (error) {
    await bulkLoad.abort();
    throw error;
  } finally {
    signal.removeEventListener('abort', abort);
  }
}

/** Throws NOT_EMPTY before a large file is sent in vain. Returns false if the volume does not exist. */
export async function refuseUnlessEmpty(node: ComputeNode, name: string): Promise<boolean> {
  checkVolumeName(name);
  if (!(await node.hasVolume(name, { isFresh: true }))) return false;
  const { engine } = await node.volume(name);
  const connection = await engine.connect({ readonly: true, isInternal: true });
  try {
    const [rows] = await runQueries(connection, [{ sql: 'SELECT count(*) FROM sqlite_schema', args: [] }]);
    if (rows?.[0]?.[0] === 0n) return true;
  } finally {
    await connection.close();
  }
  throw new TidemarkError('NOT_EMPTY', `volume '${name}' already has tables`, {
    nextStep: 'Specify a volume that does not exist yet.',
  });
}

/** Adds to the error that an empty volume remains. The file was accepted, so the import can be retried. */
function withEmptyVolume(error: unknown, name: string): unknown {
  if (!isTidemarkError(error) || error.code === 'OUTCOME_UNKNOWN') return error;
  return new TidemarkError(error.code, error.message, {
    cause: error,
    nextStep: `${error.nextStep ?? 'Retry the import.'} Volume '${name}' was created for the import, and is empty.`,
  });
}
