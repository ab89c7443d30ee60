/** The option that binds a merge, an undo or a row restore to its dry run. */
import { type Command, InvalidArgumentError } from 'commander';
import type { SeenOutcome } from '../../../compute-node/features/diff/seen.ts';

export interface ExpectFlags {
  readonly dryRun?: boolean;
  readonly expect?: SeenOutcome;
}

export function addDryRunOptions(command: Command): Command {
  return command
    .option('--dry-run', 'show what would change without applying it')
    .option('--expect <PREVIEW>', 'apply only what the dry run showed that printed this value', parseSeen);
}

/** Returns the last line of a run that has changed nothing. A node of the previous release has no `seen`. */
export function expectLine({
  applied,
  seen,
}: {
  readonly applied: boolean;
  readonly seen?: SeenOutcome;
}): string {
  if (applied || seen === undefined) return '';
  const { volume, lsn, from, digest } = seen;
  return `To apply only what is shown here, add --expect ${[volume, lsn, from.volume, from.lsn, digest].join(':')}\n`;
}

function parseSeen(text: string): SeenOutcome {
  const [, volume, lsn, source, sourceLsn, digest] =
    /^(\w+):(\d{1,15}):(\w+):(\d{1,15}):(\w+)$/.exec(text) ?? [];
  if (volume === undefined || source === undefined || digest === undefined)
    throw new InvalidArgumentError('It must be the value that --dry-run has printed.');
  return { volume, lsn: Number(lsn), from: { volume: source, lsn: Number(sourceLsn) }, digest };
}
