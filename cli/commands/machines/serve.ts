/** `tidemark serve` runs a machine that `init` or `join` has set up. */
import type { Command } from 'commander';
import { type DataFlags, MACHINE_DATA_OPTION, requireMachine } from '../../machine/this-machine.ts';
import { PROTECTION_SETTINGS } from '../../process/protection-settings.ts';
import { addSharedFlags, flagValue, resolveSharedSettings } from '../../process/settings.ts';
import type { CliContext } from '../../terminal/context.ts';
import { launch } from './launch.ts';

export function addServeCommand(program: Command, context: CliContext): void {
  const command = program
    .command('serve')
    .summary('Run a machine that `init` or `join` has set up.')
    .description(
      'Run a machine that `init` or `join` has set up: two storage nodes and a compute node. ' +
        'Its settings are in the file settings.env of its directory.',
    );
  command.option(...MACHINE_DATA_OPTION, flagValue(command));
  addSharedFlags(command, PROTECTION_SETTINGS);
  command.action((flags: DataFlags) => {
    const { overrideProtection } = resolveSharedSettings(PROTECTION_SETTINGS, flags, {});
    return launch(requireMachine(flags, context), context, { overridden: overrideProtection });
  });
}
