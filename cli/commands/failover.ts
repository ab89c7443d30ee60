/** `tidemark failover` makes another compute node the primary of a volume. */
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import type { CliContext } from '../terminal/context.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { printable } from '../terminal/width.ts';

const DEFAULT_VOLUME = 'main';

interface FailoverFlags extends TargetFlags {
  readonly to?: string;
  readonly json?: boolean;
}

export function addFailoverCommand(program: Command, context: CliContext): void {
  addTargetOptions(
    program
      .command('failover')
      .description(
        'Make another compute node the primary of a volume, before you stop the current one. Clients see a pause. `tidemark status` shows each primary.',
      ),
  )
    .argument('[VOLUME]', 'volume to fail over', DEFAULT_VOLUME)
    .option('--to <NODE>', 'compute node that becomes the primary; default: any node that responds')
    .option('--json', 'print JSON')
    .action(async (volume: string, flags: FailoverFlags) => {
      const moved = await new AdminClient(targetOf(flags, context)).failOver(volume, flags.to);
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(moved)}\n`
          : printable(`The primary of ${moved.name} is now compute node ${moved.to} (${moved.url}).\n`),
      );
    });
}
