/** Takes a directory's lock for `tidemark up`. A keeper that no application needs gives the directory up. */
import { setTimeout as sleep } from 'node:timers/promises';
import { isTidemarkError } from '../../src/base/errors.ts';
import {
  connectToKeeper,
  KEEPER_POLL_MS,
  KEEPER_TIMEOUT_MS,
  OTHERS,
  readEndpoint,
  sendGoodbye,
  UP,
} from './keeper-protocol.ts';
import { type DirectoryLock, lockDirectory, ownerOf } from './lock.ts';

/** Throws IN_USE if another `up` has the directory, or if applications that do not yield use its keeper. */
export async function takeDirectory(directory: string): Promise<DirectoryLock> {
  const untilMs = performance.now() + KEEPER_TIMEOUT_MS;
  for (;;) {
    const isNeeded = (await dismissKeeper(directory)) === OTHERS;
    try {
      return lockDirectory(directory);
    } catch (error) {
      // A keeper also holds the lock while it starts and stops its nodes, and then it cannot be asked.
      const isFinal = isNeeded || ownerOf(directory)?.isForPrograms === false;
      if (isFinal || !isTidemarkError(error, 'IN_USE') || performance.now() >= untilMs) throw error;
    }
    await sleep(KEEPER_POLL_MS);
  }
}

/** Asks the keeper to stop, and returns its response. Returns null if no keeper listens. */
async function dismissKeeper(directory: string): Promise<string | null> {
  const endpoint = readEndpoint(directory);
  const keeper = endpoint === null ? null : await connectToKeeper(endpoint);
  if (keeper === null) return null;
  keeper.write(UP);
  return sendGoodbye(keeper);
}
