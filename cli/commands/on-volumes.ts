/**
 * Runs a command on one volume, or on all that match a pattern. With a pattern, it asks once, shows progress, goes on
 * after a failure, and says how to continue after a failure or an interrupt.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { DEFAULT_JOBS, forEachVolume } from '../../client/remote/each-volume.ts';
import { isPattern, selectVolumes } from '../../client/remote/select-volumes.ts';
import type { Target } from '../../client/remote/target.ts';
import { badRequest, type ErrorBody, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { formatPointInTime, type PointInTime } from '../../src/timeline/point-in-time.ts';
import { isConfirmed } from '../terminal/confirm.ts';
import type { CliContext } from '../terminal/context.ts';
import { EXIT_FAILURE, EXIT_INTERRUPTED, errorBody, errorText } from '../terminal/exit.ts';
import { someNames, VolumeProgress } from '../terminal/volume-progress.ts';
import { printableJson } from '../terminal/width.ts';

export interface VolumesFlags {
  readonly json?: boolean;
  readonly yes?: boolean;
  readonly jobs?: number;
  /** When the run began that this command continues, in milliseconds. */
  readonly continue?: number;
}

export interface Outcome {
  /** `unchanged` means that there was nothing to do. The default is `done`. */
  readonly state?: 'done' | 'unchanged' | 'failed';
  readonly text: string;
  /** What `--json` prints. */
  readonly result?: object;
}

export interface VolumesCommand {
  readonly target: Target;
  /** A name or a pattern. */
  readonly wanted: string;
  /** Returns the question to ask first, or null for none. */
  readonly question?: (volumes: string) => string | null;
  readonly work: (volume: string, onActivity: (activity: string) => void) => Promise<Outcome>;
  /** The time for `--continue`, if the command needs it to tell its own work from that of an earlier run. */
  readonly startedAtMs?: number;
  /** The output if the user declines. */
  readonly declined?: string;
}

export const PATTERN_HELP = "or a pattern such as 'tenant-*'";

export function addVolumesOptions(command: Command): Command {
  const jobs = (text: string): number => {
    if (/^[1-9]\d{0,3}$/.test(text)) return Number(text);
    throw new InvalidArgumentError('It must be a whole number, at least 1.');
  };
  return command
    .option('--jobs <N>', `volumes of a pattern to work on at once (default ${DEFAULT_JOBS})`, jobs)
    .option('--json', 'print JSON');
}

export function addContinueOption(command: Command): Command {
  const startOf = (text: string): number => {
    const ms = /^\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(text) ? Date.parse(text) : Number.NaN;
    if (!Number.isNaN(ms)) return ms;
    throw new InvalidArgumentError('It must be the time that the unfinished command has printed.');
  };
  return command.option(
    '--continue <TIME>',
    'skip the volumes of a pattern that the run of this time has done',
    startOf,
  );
}

/** Returns a point in time that means the same for all volumes, however long the command takes. */
export function fixedTime(pointInTime: PointInTime, startedAtMs: number): string {
  if (pointInTime.kind === 'lsn') {
    throw badRequest('an LSN belongs to one volume, so it cannot be used with a pattern', {
      nextStep: 'Give a time, or the name of a snapshot.',
    });
  }
  if (pointInTime.kind !== 'ago') return formatPointInTime(pointInTime);
  return formatPointInTime({ kind: 'time', micros: startedAtMs * 1_000 - pointInTime.micros });
}

export function unchanged(volume: string, why: string): Outcome {
  return { state: 'unchanged', text: `${volume} ${why}.\n` };
}

/** Returns the state of each volume. With a name, a failure rejects. */
export async function onVolumes(
  context: CliContext,
  flags: VolumesFlags,
  { target, wanted, question, work, startedAtMs, declined = 'Nothing was changed.\n' }: VolumesCommand,
): Promise<readonly string[]> {
  const { stdout, stderr, errorStyle } = context;
  context.finishWithoutReader();
  const volumes = await selectVolumes(target, [wanted]);
  const asked = flags.yes === true ? null : question?.(someNames(volumes));
  if (asked != null && !(await isConfirmed(context, asked))) {
    stdout.write(declined);
    return [];
  }
  const progress = new VolumeProgress(context, volumes.length);
  const outcomes = new Map<string, Outcome & { readonly error?: ErrorBody }>();
  const runOne = async (volume: string): Promise<void> => {
    try {
      const outcome = await work(volume, (activity) => progress.running.set(volume, activity));
      outcomes.set(volume, outcome);
      progress.clear();
      if (flags.json !== true) stdout.write(outcome.text);
    } catch (error) {
      if (!isPattern(wanted) || !isTidemarkError(error)) throw error;
      const { code, message, nextStep } = errorBody(error);
      outcomes.set(volume, { state: 'failed', text: '', error: { code, message, nextStep } });
      progress.clear();
      stderr.write(
        errorText(
          new TidemarkError(error.code, `volume ${volume}: ${message}`, { ...(nextStep && { nextStep }) }),
          errorStyle,
        ),
      );
    } finally {
      progress.running.delete(volume);
      progress.done += 1;
    }
  };
  let isInterrupted = false;
  // A second signal ends the process.
  const interrupt = (): void => {
    isInterrupted = true;
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
    progress.clear();
    stderr.write('Stopping after the volumes that have begun. Interrupt again to stop at once.\n');
  };
  if (isPattern(wanted)) process.on('SIGINT', interrupt).on('SIGTERM', interrupt);
  await forEachVolume(volumes, flags, async (volume, turn) => {
    await turn();
    if (isInterrupted) return 'stop';
    await runOne(volume);
    return outcomes.get(volume)?.state === 'failed' ? 'go-on' : 'succeeded';
  }).finally(() => {
    progress.stop();
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  });

  const all = volumes.map((volume) => {
    const { state = 'done', result, error } = outcomes.get(volume) ?? { state: 'not-begun' };
    return { volume, state, result, error };
  });
  const inState = (wantedState: string): readonly string[] =>
    all.flatMap(({ volume, state }) => (state === wantedState ? volume : []));
  const failed = inState('failed');
  const left = inState('not-begun');
  if (failed.length + left.length > 0) context.setExitCode(left.length > 0 ? EXIT_INTERRUPTED : EXIT_FAILURE);
  const startedAt = startedAtMs === undefined ? undefined : new Date(startedAtMs).toISOString();
  if (flags.json === true)
    stdout.write(`${printableJson(isPattern(wanted) ? { volumes: all, startedAt } : all[0]?.result)}\n`);
  else if (isPattern(wanted)) {
    stdout.write(
      progress.summary({
        done: inState('done').length,
        unchanged: inState('unchanged').length,
        failed: failed.length,
        'not begun': left.length,
      }),
    );
    const unfinished = [
      ...(failed.length > 0 ? [`It has failed for ${someNames(failed)}.`] : []),
      ...(left.length > 0 ? [`It has not begun with ${someNames(left)}.`] : []),
    ];
    const option = startedAt === undefined ? '' : ` if you add --continue ${startedAt}`;
    if (unfinished.length > 0)
      stdout.write(`${unfinished.join(' ')} The same command continues with those${option}.\n`);
  }
  return all.map(({ state }) => state);
}
