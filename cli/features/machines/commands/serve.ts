/** `tidemark serve` runs a machine that `init` or `join` has set up. */
import type { Command } from 'commander';
import { keySourceIn } from '../../../../src/adapters/encryption/key-source.ts';
import { nodeEnvironment, readSettings } from '../settings-file.ts';
import { type DataFlags, MACHINE_DATA_OPTION, requireMachine, type ThisMachine } from '../this-machine.ts';
import { PROTECTION_SETTINGS } from '../../../process/protection-settings.ts';
import { addSharedFlags, flagValue, resolveSharedSettings } from '../../../process/settings.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { launch } from './launch.ts';
import {
  loadNodeSettings,
  type NodeSettingsFeature,
  withFeatureSettings,
} from '../../../process/feature-settings.ts';

export function addServeCommand(
  program: Command,
  context: CliContext,
  features: readonly NodeSettingsFeature[],
): void {
  const command = program
    .command('serve')
    .summary('Run a machine that `init` or `join` has set up.')
    .description(
      'Run a machine that `init` or `join` has set up: two storage nodes and a compute node. ' +
        'Its settings are in the file settings.env of its directory.',
    );
  command.option(...MACHINE_DATA_OPTION, flagValue(command));
  addSharedFlags(command, PROTECTION_SETTINGS);
  command.option('--check', 'only check the settings, as a rolling restart does first');
  command.action(async (flags: DataFlags & { readonly check?: boolean }) => {
    const own = requireMachine(flags, context);
    if (flags.check === true) return checkSettings(own, context, features);
    const { overrideProtection } = resolveSharedSettings(PROTECTION_SETTINGS, flags, {});
    return launch(own, context, { overridden: overrideProtection });
  });
}

async function checkSettings(
  { directory }: ThisMachine,
  context: CliContext,
  features: readonly NodeSettingsFeature[],
): Promise<void> {
  const env = nodeEnvironment(context.env, readSettings(directory));
  const compute = await import('../../../commands/compute-node.ts');
  const storage = await import('../../../commands/storage-node.ts');
  resolveSharedSettings(withFeatureSettings(compute.SETTINGS, await loadNodeSettings(features)), {}, env);
  resolveSharedSettings(storage.SETTINGS, {}, env);
  keySourceIn(env);
  context.stdout.write('The settings are valid.\n');
}
