/** Carries out `tidemark clone`, and says what it has made. */
import { locate, printedUrl } from '../../client/remote/locate.ts';
import { checkVolume, type Target } from '../../client/remote/target.ts';
import { TimelinesClient } from '../../client/remote/timelines.ts';
import type { Clone } from '../../compute-node/timelines/api.ts';
import { splitPointInTime } from '../../src/timeline/point-in-time.ts';
import { expiryText } from '../reports/timelines-report.ts';
import type { CliContext } from '../terminal/context.ts';
import { lifetimeMs, pointInTimeText } from '../terminal/points-in-time.ts';
import { printResult, type TargetFlags, targetOf } from './target-options.ts';

export interface CloneFlags extends TargetFlags {
  readonly expiresIn?: string;
  readonly backup?: boolean;
}

export async function clone(
  source: string,
  name: string,
  flags: CloneFlags,
  context: CliContext,
): Promise<void> {
  const { target, expiresInMs } = await prepareClone(source, name, flags, context);
  const made = await new TimelinesClient(target).clone(
    source,
    name,
    expiresInMs ?? undefined,
    'user',
    flags.backup,
  );
  printResult(context, flags, made, await cloneText(target, name, made));
}

/** Checks the arguments, and finds the compute node. */
export async function prepareClone(
  source: string,
  name: string,
  flags: CloneFlags,
  context: CliContext,
): Promise<{ readonly target: Target; readonly expiresInMs: number | null | undefined }> {
  checkVolume(splitPointInTime(source).name);
  checkVolume(name);
  const target = await locate(targetOf(flags, context));
  return { target, expiresInMs: flags.expiresIn === undefined ? undefined : lifetimeMs(flags.expiresIn) };
}

/** The words around the parent's name, where they differ from those for a new clone. */
interface CloneWords {
  readonly verb?: string;
  readonly kind?: string;
  readonly relation?: string;
}

export async function cloneText(
  target: Target,
  name: string,
  { from, expiresAtMicros, isBackedUp }: Clone,
  { verb = 'is', kind = 'a clone', relation = 'shares unchanged data with' }: CloneWords = {},
): Promise<string> {
  return (
    `Volume ${name} ${verb} ${kind} of ${from.name} at ${pointInTimeText(from.point.lsn, from.committedAtMicros)}.\n` +
    `Its URL is ${await printedUrl(target, name)}, and it ${relation} ${from.name}.\n` +
    (expiresAtMicros === undefined ? '' : `It ${expiryText(expiresAtMicros)}.\n`) +
    (isBackedUp === false ? 'It is not backed up, because it expires and was made without --backup.\n' : '')
  );
}
