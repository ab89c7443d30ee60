/**
 * `tidemark upgrade` completes an upgrade by raising the cluster's level. The processes may then use the
 * features of the new release, and a downgrade is no longer possible.
 */
import type { Command } from 'commander';
import { type LevelReport, requireUnblocked } from '../../compute-node/cluster/level-report.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { isConfirmed } from '../terminal/confirm.ts';
import type { CliContext } from '../terminal/context.ts';
import { targetCommand, type TargetFlags, targetOf } from './target-options.ts';
import { printableFields } from '../terminal/width.ts';
import { convertVolumes, openVolumes } from './upgrade-volumes.ts';
import { NEWEST_SQLITE_LEVEL } from '../../src/level/levels.ts';

interface UpgradeFlags extends TargetFlags {
  readonly yes?: boolean;
}

export function addUpgradeCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'upgrade')
    .description(
      'Raise the cluster level once every process runs the new release. You cannot downgrade afterwards.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .option('--json', 'print JSON')
    .action(async (flags: UpgradeFlags) => {
      const target = targetOf(flags, context);
      const client = new AdminClient(target);
      const before = await client.level();
      // Otherwise the obstacle could vanish before the next request, and the level would rise unconfirmed.
      requireUnblocked(before);
      const mayRise = before.possible > before.level;
      if (mayRise && flags.yes !== true && !(await isConfirmed(context, questionOf(before)))) {
        context.stdout.write(`The cluster stays at level ${before.level}.\n`);
        return;
      }
      const volumes = await openVolumes(client);
      const after = before.level === before.highest ? before : await client.raiseLevel();
      context.stdout.write(
        flags.json === true ? `${JSON.stringify(after)}\n` : endText(before, printableFields(after)),
      );
      if (after.level < NEWEST_SQLITE_LEVEL) return;
      const progress = flags.json === true ? context.stderr : context.stdout;
      await convertVolumes(volumes, target, (line) => progress.write(`${line}\n`));
    });
}

function questionOf({ level, possible }: LevelReport): string {
  return (
    `Raise the cluster from level ${level} to ${possible}? ` +
    'Releases that do not support that level will be unable to open its data or join it.'
  );
}

function endText(before: LevelReport, { level, highest, hindrances }: LevelReport): string {
  const outcome =
    level === before.level
      ? `The cluster is already at level ${level}.`
      : `The cluster is now at level ${level}; it was at level ${before.level}.`;
  const rest =
    level === highest
      ? []
      : [`Level ${highest} is not available yet:`, ...hindrances.map((why) => `  ${why}`)];
  return `${[outcome, ...rest].join('\n')}\n`;
}
