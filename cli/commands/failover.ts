/** `tidemark failover` makes another compute node the primary of a volume. */
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import type { CliContext } from '../terminal/context.ts';
import { targetAndVolume, targetCommand, type TargetFlags, VOLUME_DEFAULT_HELP } from './target-options.ts';
import { printable } from '../terminal/width.ts';

interface FailoverFlags extends TargetFlags {
  readonly to?: string;
}

export function addFailoverCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'failover')
    .description(
      'Make another compute node the primary of a volume, before you stop the current one. Clients see a pause. `tidemark status` shows each primary.',
    )
    .argument('[VOLUME]', `volume to fail over; ${VOLUME_DEFAULT_HELP}`)
    .option('--to <NODE>', 'compute node that becomes the primary; default: any node that responds')
    .option('--json', 'print JSON')
    .action(async (given: string | undefined, flags: FailoverFlags) => {
      const [target, volume] = await targetAndVolume(flags, context, given);
      const moved = await new AdminClient(target).failOver(volume, flags.to);
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(moved)}\n`
          : printable(`The primary of ${moved.name} is now compute node ${moved.to} (${moved.url}).\n`),
      );
    });
}
