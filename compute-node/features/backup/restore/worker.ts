/** This worker thread rebuilds a database file from a backup and checks it, so that no commit is delayed. */
import { parentPort, workerData } from 'node:worker_threads';
import { MasterKeys, masterKey } from '../../../../src/adapters/encryption/master-keys.ts';
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { checkDatabase } from '../../import/check-database.ts';
import { failThread } from '../../../engine/worker/thread/fail-thread.ts';
import { lowerThreadPriority } from '../../../engine/worker/thread/thread-priority.ts';
import { openArchive } from '../archive/archive.ts';
import { assemble } from './assemble.ts';
import { chooseState } from './choose.ts';
import type { FromRebuild, RebuildSetup, Rebuilt } from './messages.ts';

function report(message: FromRebuild): void {
  parentPort?.postMessage(message);
}

async function rebuild(setup: RebuildSetup): Promise<Rebuilt> {
  const [newest, ...older] = setup.masterKeys.map(masterKey);
  const { archive } = await openArchive(
    setup.url,
    newest === undefined ? null : new MasterKeys([newest, ...older]),
  );
  const selection = { ...setup.selection, isOwnName: setup.isOwnName };
  return assemble(await chooseState(archive, selection, setup.nowMicros), setup, {
    report,
    checkDatabase,
  });
}

lowerThreadPriority();
// No top-level await: terminating a thread during one can abort the whole process.
rebuild(workerData as RebuildSetup)
  .then(
    (rebuilt) => report({ kind: 'done', rebuilt }),
    (error: unknown) => {
      if (!isTidemarkError(error)) throw error;
      const { code, message, nextStep } = error;
      report({ kind: 'failed', code, message, nextStep });
    },
  )
  .catch(failThread);
