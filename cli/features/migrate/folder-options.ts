/** The options that say which migrations of a folder run, and how. */
import { type Command, Option } from 'commander';
import { FORMAT_NAMES } from '../../../client/features/migrate/folder.ts';
import { collect } from '../../commands/repeated-option.ts';

export function addFolderOptions(command: Command): Command {
  return command
    .option('--to <MIGRATION>', 'stop after the migration with this name or number')
    .addOption(
      new Option('--format <TOOL>', 'tool whose folder it is; recognized by default').choices(FORMAT_NAMES),
    )
    .option('--journal <TABLE>', "journal table, if it is not the tool's default")
    .option('--encoding <NAME>', 'encoding of all files that have no byte-order mark, if it is not UTF-8')
    .addOption(
      new Option(
        '--foreign-keys <MODE>',
        'check them before each commit (default), enforce them and run cascades, or ignore them',
      ).choices(['check', 'on', 'off']),
    )
    .option('--baseline <MIGRATION>', 'record the migrations up to this one without running them, or "none"')
    .option('--allow-changed <MIGRATION>', 'accept that this applied file has changed; repeatable', collect)
    .option('--allow-out-of-order', 'apply migrations that are older than an applied one')
    .option(
      '--allow-unclear <MIGRATION>',
      'run this file as it is, despite a doubtful comment, order or quoted name, or a similar file; repeatable',
      collect,
    )
    .option('--ignore <PATH>', 'leave out this file or subfolder; * stands for any text; repeatable', collect)
    .addOption(
      new Option(
        '--resolve <OUTCOME>',
        'say what became of a migration that its tool left unfinished',
      ).choices(['applied', 'rolled-back']),
    );
}
