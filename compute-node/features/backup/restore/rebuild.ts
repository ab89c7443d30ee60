/** Restores a point in time to a checked database file. It needs the store and the key, but no cluster. */
import { addAbortListener } from 'node:events';
import { access, realpath } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { startThread } from '../../../../src/adapters/node-flags.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { installDatabaseFile, lockDatabase } from '../../../../src/adapters/replace-database.ts';
import type { MasterKeys } from '../../../../src/adapters/encryption/master-keys.ts';
import { newScratchKey } from '../../../../src/adapters/encryption/scratch-file.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { ImportSource } from '../../../engine/api.ts';
import { openPages } from '../../../engine/database-file/page-file.ts';
import {
  cannotWriteTo,
  makeTempFolder,
  removeAbandonedFolders,
  type TempFolder,
} from '../../../engine/scratch/temp-folder.ts';
import type { TrialOutcome } from '../upload/context.ts';
import type { RestoreSelection } from './choose.ts';
import type { FromRebuild, RebuildSetup, Rebuilt, RestoreProgress } from './messages.ts';

export interface RebuildOptions {
  readonly url: string;
  readonly masters: MasterKeys | null;
  readonly selection: RestoreSelection;
  /** Aborts the restore with INTERRUPTED and leaves no file behind. */
  readonly signal: AbortSignal;
  /** Whether SQLite checks the restored database. The default is true. */
  readonly isChecked?: boolean;
  /** See `Assembly`. The default is false. */
  readonly isOwnName?: boolean;
  /** The reference time for a relative point in time. The default is now. */
  readonly nowMicros?: number;
  /** Also read the pieces that this state does not need. */
  readonly readsAll?: boolean;
  readonly isTrial?: boolean;
  /** The place for a temporary file. The default is the system's temporary folder. */
  readonly tempDirectory?: string;
  readonly onProgress?: (progress: RestoreProgress) => void;
  readonly onDamaged?: (piece: string | null, why: string) => void;
}

export type UseRebuilt<T> = (rebuilt: Rebuilt, source: ImportSource) => Promise<T>;

const WORKER_URL = new URL('./worker.js', import.meta.url);
const RESTORE_PREFIX = 'tidemark-restore-';

/** Restores to a file, or to the target of a link. It appears only when it is complete, checked and flushed. */
export async function rebuildFile(options: RebuildOptions, file: string): Promise<Rebuilt> {
  const path = await realpath(file).catch(() => file);
  // A file that is in use is refused before a long restore, and again after it.
  (await lockDatabase(path))?.[Symbol.dispose]();
  const parent = dirname(path);
  await access(parent).catch((cause: Error) => {
    throw cannotWriteTo(parent, cause);
  });
  const prefix = `.${basename(path)}.`;
  await removeAbandonedFolders(prefix, parent);
  await using folder = await makeTempFolder(prefix, parent);
  const partial = join(folder.path, 'database');
  const rebuilt = await run(options, partial, null);
  await installDatabaseFile(partial, path);
  return rebuilt;
}

/** Restores to an encrypted temporary file, which is deleted when `use` ends. */
export async function withRebuilt<T>(options: RebuildOptions, use: UseRebuilt<T>): Promise<T> {
  await using folder = await makeRestoreFolder(options.tempDirectory);
  const path = join(folder.path, 'database');
  const key = newScratchKey();
  return await withPages(await run(options, path, key), path, key, use);
}

export async function makeRestoreFolder(tempDirectory: string | undefined): Promise<TempFolder> {
  await removeAbandonedFolders(RESTORE_PREFIX, tempDirectory);
  return makeTempFolder(RESTORE_PREFIX, tempDirectory);
}

export async function withPages<T>(
  rebuilt: Rebuilt,
  path: string,
  key: Uint8Array,
  use: UseRebuilt<T>,
): Promise<T> {
  await using file = closing(await openPages(path, key));
  return await use(rebuilt, { ...file, pages: rebuilt.sizeBytes / PAGE_SIZE_BYTES, notes: rebuilt.notes });
}

/** Runs a trial restore. Rejects only with errors that reveal nothing about the backup's condition. */
export async function tryRebuild(options: RebuildOptions): Promise<TrialOutcome> {
  const damaged: string[] = [];
  let problem: string | null = null;
  const onDamaged = (piece: string | null, why: string): void => {
    if (piece !== null) damaged.push(piece);
    problem = why;
  };
  try {
    await withRebuilt({ ...options, onDamaged, isTrial: true }, async () => {});
  } catch (error) {
    if (!isTidemarkError(error, 'CORRUPT') && !isTidemarkError(error, 'NO_BACKUP')) throw error;
    problem = error.message;
  }
  return { problem, damaged };
}

async function run(options: RebuildOptions, path: string, scratchKey: Uint8Array | null): Promise<Rebuilt> {
  const { url, masters, selection, signal, isChecked = true, readsAll = false } = options;
  const masterKeys = masters?.ids.flatMap((id) => masters.get(id)?.bytes ?? []) ?? [];
  const { nowMicros = nodeClock.now().wallMicros, isOwnName = false } = options;
  const setup: RebuildSetup = {
    url,
    masterKeys,
    selection,
    nowMicros,
    path,
    scratchKey,
    isChecked,
    readsAll,
    isOwnName,
    isTrial: options.isTrial,
  };
  await using worker = startThread(WORKER_URL, { workerData: setup });
  const { promise, resolve, reject } = Promise.withResolvers<Rebuilt>();
  using _ = addAbortListener(signal, () =>
    reject(new TidemarkError('INTERRUPTED', 'the restore was interrupted; its partial output was removed')),
  );
  worker.once('error', (cause: Error) =>
    reject(new TidemarkError('INTERNAL', `the restore failed: ${cause.message}`, { cause })),
  );
  worker.on('message', (message: FromRebuild) => {
    if (message.kind === 'progress') options.onProgress?.(message.progress);
    else if (message.kind === 'damaged') options.onDamaged?.(message.piece, message.why);
    else if (message.kind === 'done') resolve(message.rebuilt);
    else reject(new TidemarkError(message.code, message.message, message));
  });
  return await promise;
}
