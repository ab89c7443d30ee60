/**
 * `tidemark clone`, `drop`, `backtrack` and `window` copy and drop volumes, move them to another point in
 * time, and set how much history they keep.
 */
import type { Command } from 'commander';
import { checkVolume, DEFAULT_URL, originsOf, type Target } from '../../client/remote/target.ts';
import { isPattern } from '../../client/remote/select-volumes.ts';
import { TimelinesClient } from '../../client/remote/timelines.ts';
import type { Backtracked } from '../../compute-node/timelines/api.ts';
import { badRequest, isTidemarkError } from '../../src/base/errors.ts';
import { formatTime, parsePointInTime } from '../../src/timeline/point-in-time.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs, pointInTimeText } from '../terminal/points-in-time.ts';
import { shellWord } from '../terminal/shell-word.ts';
import {
  addContinueOption,
  addVolumesOptions,
  fixedTime,
  onVolumes,
  type Outcome,
  PATTERN_HELP,
  unchanged,
  type VolumesFlags,
} from './on-volumes.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from './target-options.ts';
import { locate } from '../../client/remote/locate.ts';
import { renderWindow } from '../reports/timelines-report.ts';
import { clone, type CloneFlags } from './clone.ts';

interface BacktrackFlags extends TargetFlags, VolumesFlags {
  readonly to: string;
  readonly force?: boolean;
  readonly again?: boolean;
  readonly undo?: boolean;
}

interface DropFlags extends TargetFlags, VolumesFlags {
  readonly force?: boolean;
  readonly skipBackup?: boolean;
}

export function addTimelineCommands(program: Command, context: CliContext): void {
  targetCommand(program, 'clone')
    .description('Create a writable copy of a volume instantly, regardless of its size.')
    .argument('<SOURCE[@WHEN]>', 'volume or point in time: main, main@-15m, main@lsn:123, main@SNAPSHOT')
    .argument('<NEW>', 'name of the clone')
    .option(
      '--expires-in <DURATION>',
      'drop the clone after this long, such as 2h or 7d, unless it has clones or snapshots',
    )
    .option('--backup', 'back the clone up although it expires')
    .option('--json', 'print JSON')
    .action((source: string, name: string, flags: CloneFlags) => clone(source, name, flags, context));

  addVolumesOptions(targetCommand(program, 'drop'))
    .description('Drop a volume. Its clones keep the data that they need. Only a backup can restore it.')
    .argument('<VOLUME>', `volume, ${PATTERN_HELP}`)
    .option('-y, --yes', 'skip the confirmation prompt')
    .option('--force', 'drop the volume even if it is in use, and end its sessions')
    .option('--skip-backup', 'drop the volume even if its backup lacks the latest commits')
    .action((wanted: string, flags: DropFlags) => drop(wanted, flags, context));

  addContinueOption(addVolumesOptions(targetCommand(program, 'backtrack')))
    .description('Rewind a volume to a point in time, instantly and in place, or move it forward again.')
    .argument('<VOLUME>', `volume, ${PATTERN_HELP}`)
    .requiredOption('--to <WHEN>', 'timestamp, relative time such as -15m, lsn:N or snapshot name')
    .option('--force', "backtrack a global volume even if that may end a region's replication")
    .option(
      '--again',
      'with a pattern, also backtrack the volumes that an earlier run has backtracked to WHEN',
    )
    .option('--undo', "undo a pattern's backtrack to WHEN: each volume returns to where it was just before")
    .option('-y, --yes', 'do not ask before backtracking the volumes of a pattern')
    .action((wanted: string, flags: BacktrackFlags) => backtrack(wanted, flags, context));

  targetCommand(program, 'window')
    .description('Show or set the history window: how far back a volume can be read and backtracked.')
    .argument('<VOLUME>')
    .argument('[DURATION]', 'new window of up to 72h, such as 90m or 1d12h; 0 keeps no history')
    .option('--json', 'print JSON')
    .action(async (name: string, duration: string | undefined, flags: TargetFlags) => {
      checkVolume(name);
      const client = new TimelinesClient(await locate(targetOf(flags, context)));
      const window =
        duration === undefined
          ? await client.window(name)
          : await client.setWindow(name, durationMs(duration));
      printResult(context, flags, window, renderWindow(name, window));
    });
}

async function drop(wanted: string, flags: DropFlags, context: CliContext): Promise<void> {
  if (!isPattern(wanted)) checkVolume(wanted);
  const target = await locate(targetOf(flags, context));
  const [its, it, noun] = isPattern(wanted) ? ['Their', 'them', 'volumes'] : ['Its', 'it', 'volume'];
  let risk = flags.skipBackup
    ? `${its} backup may lack the latest commits`
    : `Only a backup can restore ${it}`;
  if (flags.yes !== true && !isPattern(wanted)) {
    // The drop itself reports any failure.
    const settings = await new TimelinesClient(target).settings(wanted).catch(() => null);
    if (settings?.isBackedUp === false) risk = 'It has no backup, so nothing can restore it';
  }
  await onVolumes(context, flags, {
    ...{ target, wanted, declined: 'Nothing was dropped.\n' },
    question: (volumes) => `Drop ${noun} ${volumes}? ${risk}.`,
    work: (name) =>
      new TimelinesClient(target).drop(name, flags.force === true, flags.skipBackup).then(
        (result) => ({ result, text: `Dropped volume ${result.name}.\n` }),
        (error: unknown) =>
          isPattern(wanted) && isTidemarkError(error, 'VOLUME_NOT_FOUND')
            ? unchanged(name, 'was dropped meanwhile')
            : Promise.reject(error),
      ),
  });
}

async function backtrack(wanted: string, flags: BacktrackFlags, context: CliContext): Promise<void> {
  const isMany = isPattern(wanted);
  if (!isMany) checkVolume(wanted);
  const pointInTime = parsePointInTime(flags.to);
  const startedAtMs = flags.continue ?? Date.now();
  const to = isMany ? fixedTime(pointInTime, startedAtMs) : flags.to;
  const target = await locate(targetOf(flags, context));
  const isUndo = flags.undo === true;
  const request = (name: string, again: boolean): Promise<Backtracked> =>
    new TimelinesClient(target).backtrack(name, to, {
      force: flags.force === true,
      ...((isMany || isUndo) && { once: flags.to, again, undo: flags.undo }),
    });
  const work = async (name: string): Promise<Outcome> => {
    let result = await request(name, flags.again === true && flags.continue === undefined);
    if (result.repeats !== undefined) {
      const { to, atMicros } = result.repeats;
      const earlier = `was backtracked to ${to} at ${formatTime(atMicros)}`;
      if (flags.continue !== undefined && atMicros >= startedAtMs * 1_000)
        return { ...unchanged(name, `${earlier}, and keeps its writes since`), result };
      if (flags.again !== true) {
        throw badRequest(`it ${earlier} by an earlier run, and was left as it is`, {
          nextStep:
            'To discard its writes since, add --again. To continue that run, add the --continue that it printed.',
        });
      }
      result = await request(name, true);
    }
    const { undo } = result;
    const done = `Backtracked volume ${name} to ${pointInTimeText(result.to.point.lsn, result.to.committedAtMicros)}.`;
    const undoing = `To undo the backtrack:\n  tidemark backtrack ${name} --to ${undo}${urlOption(target)}`;
    return {
      result,
      text: isMany ? `${done} It was at ${undo}.\n` : `${done}\nIt was at ${undo}. ${undoing}\n`,
    };
  };
  const aim = isUndo ? `where they were before the backtrack to ${flags.to}` : to;
  const question = (volumes: string): string | null =>
    isMany ? `Backtrack ${volumes} to ${aim}, which undoes their later writes?` : null;
  const states = await onVolumes(context, flags, { target, wanted, question, work, startedAtMs });
  const isComplete = states.length > 0 && states.every((state) => state === 'done' || state === 'unchanged');
  if (isMany && !isUndo && isComplete && flags.json !== true)
    context.stdout.write(
      `To undo it for all: tidemark backtrack ${shellWord(wanted)} --to ${shellWord(flags.to)} --undo${urlOption(target)}\n`,
    );
}

/** Returns the `--url` option that a printed command needs to reach the same compute node. */
function urlOption(target: Target): string {
  const urls = originsOf(target).join();
  return urls === DEFAULT_URL ? '' : ` --url ${urls}`;
}
