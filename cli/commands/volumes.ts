/** `tidemark volumes` lists, creates and configures volumes. */
import { type Command, Option } from 'commander';
import { TidemarkError } from '../../src/base/errors.ts';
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
  readonly concurrentTransactions?: Switch;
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
    .addOption(concurrentOption())
    .option('--json', 'print JSON')
    .action(async (name: string, flags: SettingsFlags) => {
      checkVolume(name);
      const target = targetOf(flags, context);
      const created = await new AdminClient(target).createVolume(
        name,
        flags.foreignKeys !== 'off',
        isOn(flags.concurrentTransactions),
      );
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(created)}\n`
          : `Created volume ${name} at ${targetUrl(withVolume(target, name))}\n`,
      );
    });
  addTargetOptions(volumes.command('set').description('Change the settings of a volume.'))
    .argument('<NAME>')
    .addOption(foreignKeysOption())
    .addOption(concurrentOption())
    .option('--json', 'print JSON')
    .action(async (name: string, flags: SettingsFlags, command: Command) => {
      const [foreignKeys, concurrentTransactions] = [flags.foreignKeys, flags.concurrentTransactions].map(
        isOn,
      );
      if (foreignKeys === undefined && concurrentTransactions === undefined)
        command.error('error: specify --foreign-keys or --concurrent-transactions');
      checkVolume(name);
      const client = new TimelinesClient(targetOf(flags, context));
      const settings = await client.changeSettings(name, { foreignKeys, concurrentTransactions });
      // An older release ignores the field.
      if (concurrentTransactions === true && !settings.concurrentTransactions) {
        throw new TidemarkError(
          'UNSUPPORTED',
          'this compute node has no setting for concurrent transactions',
          {
            nextStep: 'Update all nodes, then run `tidemark upgrade`.',
          },
        );
      }
      if (flags.json === true) {
        context.stdout.write(`${JSON.stringify(settings)}\n`);
        return;
      }
      if (foreignKeys !== undefined)
        context.stdout.write(`Volume ${name} ${foreignKeysText(foreignKeys)}.\n`);
      if (concurrentTransactions !== undefined)
        context.stdout.write(`Volume ${name} ${concurrentText(concurrentTransactions)}.\n`);
    });
}

function isOn(value: Switch | undefined): boolean | undefined {
  return value === undefined ? undefined : value === 'on';
}

function foreignKeysText(isEnforced: boolean): string {
  return isEnforced
    ? 'enforces foreign keys. Existing rows that violate them are kept: PRAGMA foreign_key_check lists them'
    : 'does not enforce foreign keys';
}

function concurrentText(isConcurrent: boolean): string {
  return isConcurrent
    ? 'runs interactive BEGIN IMMEDIATE transactions concurrently. Applications must retry after SQLITE_BUSY_SNAPSHOT'
    : 'takes the writer lock at BEGIN IMMEDIATE';
}

function concurrentOption(): Option {
  return new Option(
    '--concurrent-transactions <on|off>',
    'run interactive BEGIN IMMEDIATE transactions concurrently; applications must retry conflicts',
  ).choices(['on', 'off']);
}

function foreignKeysOption(): Option {
  return new Option(
    '--foreign-keys <on|off>',
    'enforce foreign key constraints; a connection can override this',
  ).choices(['on', 'off']);
}
