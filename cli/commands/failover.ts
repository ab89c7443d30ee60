/** `tidemark failover` makes another compute node the primary of a volume. */
import type { Command } from 'commander';
import { AdminClient } from '../client/admin.ts';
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
        'Move a volume to another compute node, before its own is stopped. Clients notice a pause; `tidemark status` shows who has what.',
      ),
  )
    .argument('[VOLUME]', 'which one', DEFAULT_VOLUME)
    .option('--to <NODE>', 'the compute node that is to have it; default: whichever answers')
    .option('--json', 'as JSON')
    .action(async (volume: string, flags: FailoverFlags) => {
      const moved = await new AdminClient(targetOf(flags, context)).failOver(volume, flags.to);
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(moved)}\n`
          : printable(`${moved.name} is at compute node ${moved.to} now (${moved.url}).\n`),
      );
    });
}
