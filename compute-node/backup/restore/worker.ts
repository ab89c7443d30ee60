/** This worker thread rebuilds a database file from a backup and checks it, so that no commit is delayed. */
import { dirname } from 'node:path';
import { parentPort, workerData } from 'node:worker_threads';
import { MasterKeys, masterKey } from '../../../src/adapters/encryption/master-keys.ts';
import { freeSpaceOf, requireFreeSpace } from '../../../src/adapters/free-space.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { checkDatabase } from '../../engine/worker/import/check-database.ts';
import { failThread } from '../../engine/worker/thread/fail-thread.ts';
import { lowerThreadPriority } from '../../engine/worker/thread/thread-priority.ts';
import { openArchive } from '../archive/archive.ts';
import { chooseState, stateText } from './choose.ts';
import { labelDamage, olderDamage } from './inspect.ts';
import type { FromRebuild, RebuildSetup, RebuiltState } from './messages.ts';
import { PageFile } from './page-file.ts';
import { replay } from './replay.ts';

function report(message: FromRebuild): void {
  parentPort?.postMessage(message);
}

async function rebuild(setup: RebuildSetup): Promise<RebuiltState> {
  const { selection, path, scratchKey } = setup;
  const [newest, ...older] = setup.masterKeys.map(masterKey);
  const { archive } = await openArchive(
    setup.url,
    newest === undefined ? null : new MasterKeys([newest, ...older]),
  );
  const { survey, bound, isPastEnd } = await chooseState(archive, selection, setup.nowMicros);
  const notes: string[] = [];
  const onDamaged = (piece: string | null, why: string): void => {
    notes.push(why);
    report({ kind: 'damaged', piece, why });
  };
  for (const { piece, why } of labelDamage(survey)) onDamaged(piece, why);
  const route = survey.catalogue.route(bound) ?? [];
  if (setup.readsAll) for (const { piece, why } of await olderDamage(survey, route)) onDamaged(piece, why);
  const folder = dirname(path);
  // Storage nodes may share the disk that holds temporary files.
  if (scratchKey !== null)
    requireFreeSpace(await freeSpaceOf(folder)(), route[0]?.sizeBytes ?? 0, dirname(folder));
  const file = new PageFile(path, scratchKey);
  try {
    const state = await replay(survey, bound, file, {
      onProgress: ({ doneBytes: done, totalBytes }) =>
        report({ kind: 'progress', progress: { phase: 'reading', done, total: totalBytes ?? done } }),
      onDamaged: ({ name }, why) => onDamaged(name, why),
    });
    const sizeBytes = file.finish();
    if (setup.isChecked && sizeBytes > 0) notes.push(...(await check(setup, sizeBytes)));
    if (isPastEnd) notes.push(`the backup has no commit after ${stateText(state)}`);
    return { id: survey.archive.id, state, sizeBytes, ...sqlSettingsOf(survey.label ?? {}), notes };
  } finally {
    file.close();
  }
}

async function check(
  { selection, path, scratchKey }: RebuildSetup,
  sizeBytes: number,
): Promise<readonly string[]> {
  report({ kind: 'progress', progress: { phase: 'checking', done: 0, total: sizeBytes } });
  const result = await checkDatabase({
    kind: 'check',
    filePath: path,
    scratch: scratchKey === null ? null : { key: scratchKey, sizeBytes },
    convertTo: null,
    isReadWhole: true,
    isThorough: true,
    isPartial: true,
  });
  if (result.kind === 'fits') return result.rowWarnings;
  throw new TidemarkError('CORRUPT', `the database from the backup of '${selection.name}' ${result.why}`, {
    nextStep:
      'The volume itself may have had this problem. Specify an earlier point in time, or skip the check with --no-check.',
  });
}

/** Converts a file system error to IO_ERROR. Rethrows unexpected errors, which are bugs. */
function failureOf(error: unknown, { path }: RebuildSetup): TidemarkError {
  if (isTidemarkError(error)) return error;
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) throw error;
  return new TidemarkError('IO_ERROR', `${path} cannot be written: ${message}`, {
    nextStep:
      'A restore needs free space for the whole database there. Set TMPDIR, or --temp-dir on a compute node, to move temporary files.',
  });
}

lowerThreadPriority();
// No top-level await: on Node.js 22 and 24, terminating a thread during one can abort the whole process.
rebuild(workerData as RebuildSetup)
  .then(
    (rebuilt) => report({ kind: 'done', rebuilt }),
    (error: unknown) => {
      const { code, message, nextStep } = failureOf(error, workerData as RebuildSetup);
      report({ kind: 'failed', code, message, nextStep });
    },
  )
  .catch(failThread);
