/** `tidemark volumes` lists, creates and configures volumes. */
import { type Command, Option } from 'commander';
import { AdminClient } from '../client/admin.ts';
import { checkVolume, targetUrl, withVolume } from '../client/target.ts';
import { TimelinesClient } from '../client/timelines.ts';
import type { CliContext } from '../terminal/context.ts';
import { renderVolumes } from '../reports/timelines-report.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';

interface VolumesFlags extends TargetFlags {
  readonly json?: boolean;
}

interface SettingsFlags extends VolumesFlags {
  readonly foreignKeys?: Switch;
}

type Switch = 'on' | 'off';

export function addVolumesCommand(program: Command, context: CliContext): void {
  const volumes = program.command('volumes').description('List, create and configure volumes (databases).');
  addTargetOptions(
    volumes
      .command('list', { isDefault: true })
      .description(
        'List the volumes and the space that they use on six nodes, with each clone below its parent.',
      ),
  )
    .option('--json', 'print JSON')
    .action(async (flags: VolumesFlags) => {
      const list = await new TimelinesClient(targetOf(flags, context)).volumes();
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify({ volumes: list }, null, 2)}\n`
          : renderVolumes(list, context.style),
      );
    });
  addTargetOptions(volumes.command('create').description('Create an empty volume.'))
    .argument('<NAME>', 'volume name, of a–z, 0–9 and "-"')
    .addOption(foreignKeysOption().default('on'))
    .option('--json', 'print JSON')
    .action(async (name: string, flags: SettingsFlags) => {
      checkVolume(name);
      const target = targetOf(flags, context);
      const created = await new AdminClient(target).createVolume(name, flags.foreignKeys !== 'off');
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(created)}\n`
          : `Created volume ${name} at ${targetUrl(withVolume(target, name))}\n`,
      );
    });
  addTargetOptions(volumes.command('set').description('Change the settings of a volume.'))
    .argument('<NAME>')
    .addOption(foreignKeysOption().makeOptionMandatory())
    .option('--json', 'print JSON')
    .action(async (name: string, flags: SettingsFlags) => {
      checkVolume(name);
      const client = new TimelinesClient(targetOf(flags, context));
      const settings = await client.changeSettings(name, { foreignKeys: flags.foreignKeys === 'on' });
      const { foreignKeys } = settings;
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(settings)}\n`
          : `Volume ${name} ${foreignKeys ? 'enforces foreign keys. Existing rows that violate them are kept: PRAGMA foreign_key_check lists them' : 'does not enforce foreign keys'}.\n`,
      );
    });
}

function foreignKeysOption(): Option {
  return new Option(
    '--foreign-keys <on|off>',
    'enforce foreign key constraints; a connection can override this',
  ).choices(['on', 'off']);
}
