/** Assembles a chosen state in a file, and checks it. This blocks its thread. */
import { dirname } from 'node:path';
import { freeSpaceOf, requireFreeSpace } from '../../../../src/adapters/free-space.ts';
import { closing } from '../../../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { sqlSettingsOf } from '../../../../src/register/settings.ts';
import type { CheckResult, CheckSetup } from '../../import/messages.ts';
import { severalVolumes } from './candidates.ts';
import { type ChosenState, stateText } from './choose.ts';
import { labelDamage, olderDamage } from './inspect.ts';
import type { Assembly, FromRebuild, Rebuilt } from './messages.ts';
import { PageFile } from './page-file.ts';
import { presentOf, profileOfCopy, profileOfRecovery } from './profile.ts';
import { replay } from './replay.ts';

interface Tools {
  readonly report: (message: FromRebuild) => void;
  readonly checkDatabase: (setup: CheckSetup) => Promise<CheckResult>;
}

export function assemble(chosen: ChosenState, setup: Assembly, tools: Tools): Promise<Rebuilt> {
  return build(chosen, setup, tools).catch((error: unknown) => {
    throw failureOf(error, setup);
  });
}

async function build(chosen: ChosenState, setup: Assembly, tools: Tools): Promise<Rebuilt> {
  const { survey, holders, bound, isPastEnd } = chosen;
  const { selection, path, scratchKey, isOwnName } = setup;
  const { report } = tools;
  const notes = [...chosen.notes];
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
  using file = closing(new PageFile(path, scratchKey));
  const state = await replay(survey, bound, file, {
    onProgress: ({ doneBytes: done, totalBytes }) =>
      report({ kind: 'progress', progress: { phase: 'reading', done, total: totalBytes ?? done } }),
    onDamaged: ({ name }, why) => onDamaged(name, why),
  });
  const sizeBytes = file.finish();
  // An empty volume may have been created only to receive the dropped one.
  if (sizeBytes === 0 && chosen.hasPassedOver) throw severalVolumes(selection.name, holders);
  if (setup.isChecked && sizeBytes > 0) notes.push(...(await check(setup, sizeBytes, tools)));
  if (isPastEnd) notes.push(`the backup has no commit after ${stateText(state)}`);
  const { profile, losses } = isOwnName ? profileOfRecovery(survey, holders) : profileOfCopy(survey);
  const settings = sqlSettingsOf(survey.label ?? {});
  // The limit is the tenant's, while the other settings go with the schema.
  const { maxBytes } = sqlSettingsOf(presentOf(survey, holders)?.label ?? settings);
  return {
    id: survey.archive.id,
    state,
    sizeBytes,
    ...settings,
    maxBytes,
    notes: [...notes, ...losses],
    profile,
  };
}

async function check(
  { selection, path, scratchKey, isTrial }: Assembly,
  sizeBytes: number,
  { report, checkDatabase }: Tools,
): Promise<readonly string[]> {
  report({ kind: 'progress', progress: { phase: 'checking', done: 0, total: sizeBytes } });
  const result = await checkDatabase({
    kind: 'check',
    filePath: path,
    scratch: scratchKey === null ? null : { key: scratchKey, sizeBytes },
    convertTo: null,
    isThorough: true,
    isPartial: true,
  });
  if (result.kind === 'fits') {
    const { rowWarnings, wrongResults } = result;
    // A file goes to a program with its own SQLite and functions, and a trial judges only the backup.
    if (wrongResults.length === 0 || scratchKey === null || isTrial) return [...rowWarnings, ...wrongResults];
    throw new TidemarkError(
      'UNSUPPORTED',
      `the backup of '${selection.name}' is intact, but ${wrongResults.join('; ')}`,
      {
        nextStep:
          'Restore it as it was with --no-check (over HTTP, "check": false), and make that repair before clients use it.',
      },
    );
  }
  throw new TidemarkError('CORRUPT', `the database from the backup of '${selection.name}' ${result.why}`, {
    nextStep:
      'The volume itself may have had this problem. Specify an earlier point in time, or skip the check with --no-check.',
  });
}

/** Converts a file system error to IO_ERROR. Rethrows unexpected errors, which are bugs. */
function failureOf(error: unknown, { path }: Assembly): TidemarkError {
  if (isTidemarkError(error)) return error;
  const { syscall, message } = error as NodeJS.ErrnoException;
  if (syscall === undefined) throw error;
  return new TidemarkError('IO_ERROR', `${path} cannot be written: ${message}`, {
    nextStep:
      'A restore needs free space for the whole database there. Set TMPDIR, or --temp-dir on a compute node, to move temporary files.',
  });
}
