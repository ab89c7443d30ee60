/** Turns an empty directory into a machine's. If that fails, it leaves nothing behind. */
import { existsSync, readdirSync, rmdirSync } from 'node:fs';
import { dirname } from 'node:path';
import { lockDirectory } from '../../../../client/local-cluster/lock.ts';
import { makeDirectory, makePrivate } from '../../../../src/adapters/durable-files.ts';
import { fileError, isFileError } from '../../../../src/adapters/file-errors.ts';
import { deferred } from '../../../../src/base/cleanup.ts';
import { TidemarkError, unlessThrown } from '../../../../src/base/errors.ts';
import { type MachineFile, writeMachine } from '../directory.ts';
import { type Variables, writeSettings } from '../settings-file.ts';

/** What a file system or an interrupted `init` or `join` leaves in a directory that is no machine yet. */
const LEFTOVER = /^(?:lost\+found|up\.lock.*|settings\.env(?:\.new)?|machine\.json\.new)$/;

export interface NewMachine {
  readonly file: MachineFile;
  readonly settings: Variables;
}

/** Calls `make` only when the directory is known to be usable, because that may use an invitation up. */
export async function createMachine(
  directory: string,
  make: () => Promise<NewMachine>,
): Promise<MachineFile> {
  const created: string[] = [];
  for (let path = directory; !existsSync(path); path = dirname(path)) created.push(path);
  // Only an empty directory can be removed.
  using _empty = deferred(() => created.map((path) => unlessThrown(() => rmdirSync(path), null)));
  requireEmpty(directory);
  await makeDirectory(directory).catch((error: unknown) => {
    throw isFileError(error) ? fileError('cannot use the data directory', directory, error) : error;
  });
  using _lock = deferred(lockDirectory(directory).release);
  // Another command may have finished before the lock was taken.
  requireEmpty(directory);
  const { file, settings } = await make();
  await makePrivate(directory);
  await writeSettings(directory, settings);
  await writeMachine(directory, file);
  return file;
}

/** Throws NOT_EMPTY unless a machine may be created in the directory. */
function requireEmpty(directory: string): void {
  const foreign = existsSync(directory) ? readdirSync(directory).filter((name) => !LEFTOVER.test(name)) : [];
  if (foreign.length === 0) return;
  const isLocalCluster = foreign.includes('cluster.json');
  const content = isLocalCluster
    ? 'has the data of `tidemark up`'
    : `is not empty: it contains ${foreign[0]}`;
  const moving = isLocalCluster ? ' Move the volumes with `tidemark export` and `tidemark import`.' : '';
  throw new TidemarkError('NOT_EMPTY', `${directory} ${content}`, {
    nextStep: `Choose an empty or a new directory with --data DIR.${moving}`,
  });
}
