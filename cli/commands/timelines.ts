/**
 * `tidemark clone`, `drop`, `backtrack` and `window` copy and drop volumes, move them to another point in
 * time, and set how much history they keep.
 */
import type { Command } from 'commander';
import { parsePointInTime, splitPointInTime } from '../../src/timeline/point-in-time.ts';
import { checkVolume, DEFAULT_URL, type Target, targetUrl, withVolume } from '../../client/remote/target.ts';
import { ignoredByOlderRelease, TimelinesClient } from '../../client/remote/timelines.ts';
import { isConfirmed } from '../terminal/confirm.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs, lifetimeMs, pointInTimeText } from '../terminal/points-in-time.ts';
import { expiryText, renderWindow } from '../reports/timelines-report.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';

interface TimelineFlags extends TargetFlags {
  readonly json?: boolean;
}

export function addTimelineCommands(program: Command, context: CliContext): void {
  addTargetOptions(
    program
      .command('clone')
      .description('Create a writable copy of a volume instantly, regardless of its size.'),
  )
    .argument('<SOURCE[@WHEN]>', 'volume or point in time: main, main@-15m, main@lsn:123, main@SNAPSHOT')
    .argument('<NEW>', 'name of the clone')
    .option(
      '--expires-in <DURATION>',
      'drop the clone after this long, such as 2h or 7d, unless it has clones or snapshots',
    )
    .option('--json', 'print JSON')
    .action(async (source: string, name: string, flags: TimelineFlags & { readonly expiresIn?: string }) => {
      checkVolume(splitPointInTime(source).name);
      checkVolume(name);
      const target = targetOf(flags, context);
      const expiresInMs = lifetimeMs(flags.expiresIn ?? 'never') ?? undefined;
      const clone = await new TimelinesClient(target).clone(source, name, expiresInMs);
      const { from, expiresAtMicros } = clone;
      if (expiresInMs !== undefined && expiresAtMicros === undefined)
        throw ignoredByOlderRelease(
          `volume ${name} was created without an expiry, which this compute node does not support`,
        );
      print(
        context,
        flags,
        clone,
        `Volume ${clone.name} is a clone of ${from.name} at ${pointInTimeText(from.point.lsn, from.committedAtMicros)}.\n` +
          `Its URL is ${targetUrl(withVolume(target, clone.name))}, and it shares unchanged data with ${from.name}.\n` +
          (expiresAtMicros === undefined ? '' : `It ${expiryText(expiresAtMicros)}.\n`),
      );
    });

  addTargetOptions(
    program
      .command('drop')
      .description('Drop a volume. Its clones keep the data that they need. Only a backup can restore it.'),
  )
    .argument('<VOLUME>')
    .option('--yes', 'skip the confirmation prompt')
    .option('--force', 'drop the volume even if it is in use, and end its sessions')
    .option('--json', 'print JSON')
    .action(
      async (name: string, flags: TimelineFlags & { readonly yes?: boolean; readonly force?: boolean }) => {
        checkVolume(name);
        const target = targetOf(flags, context);
        if (
          flags.yes !== true &&
          !(await isConfirmed(context, `Drop volume ${name}? Only a backup can restore it.`))
        ) {
          context.stdout.write('Nothing was dropped.\n');
          return;
        }
        const dropped = await new TimelinesClient(target).drop(name, flags.force === true);
        print(context, flags, dropped, `Dropped volume ${dropped.name}.\n`);
      },
    );

  addTargetOptions(
    program
      .command('backtrack')
      .description('Rewind a volume to a point in time, instantly and in place, or move it forward again.'),
  )
    .argument('<VOLUME>')
    .requiredOption('--to <WHEN>', 'timestamp, relative time such as -15m, lsn:N or snapshot name')
    .option('--force', 'backtrack a global volume even if --max-lag may stop it afterwards')
    .option('--json', 'print JSON')
    .action(
      async (name: string, flags: TimelineFlags & { readonly to: string; readonly force?: boolean }) => {
        checkVolume(name);
        parsePointInTime(flags.to);
        const target = targetOf(flags, context);
        const done = await new TimelinesClient(target).backtrack(name, flags.to, flags.force === true);
        print(
          context,
          flags,
          done,
          `Backtracked volume ${done.name} to ${pointInTimeText(done.to.point.lsn, done.to.committedAtMicros)}.\n` +
            `It was at ${done.undo}. To undo the backtrack:\n  tidemark backtrack ${done.name} --to ${done.undo}${urlOption(target)}\n`,
        );
      },
    );

  addTargetOptions(
    program
      .command('window')
      .description('Show or set the history window: how far back a volume can be read and backtracked.'),
  )
    .argument('<VOLUME>')
    .argument('[DURATION]', 'new window of up to 72h, such as 90m or 1d12h; 0 keeps no history')
    .option('--json', 'print JSON')
    .action(async (name: string, duration: string | undefined, flags: TimelineFlags) => {
      checkVolume(name);
      const client = new TimelinesClient(targetOf(flags, context));
      const window =
        duration === undefined
          ? await client.window(name)
          : await client.setWindow(name, durationMs(duration));
      print(context, flags, window, renderWindow(name, window));
    });
}

function print(context: CliContext, flags: TimelineFlags, result: object, text: string): void {
  context.stdout.write(flags.json === true ? `${JSON.stringify(result)}\n` : text);
}

/** Returns the `--url` option that a printed command needs to reach the same compute node. */
function urlOption({ httpOrigin }: Target): string {
  return httpOrigin === DEFAULT_URL ? '' : ` --url ${httpOrigin}`;
}
