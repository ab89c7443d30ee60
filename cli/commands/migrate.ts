/** `tidemark migrate` applies a folder of SQL migrations to the volumes that lack them. */
import { type Command, Option } from 'commander';
import { DEFAULT_JOBS, migrateAll } from '../../client/migrate/all-volumes.ts';
import type { FolderOptions, RunOptions } from '../../client/migrate/api.ts';
import { FORMAT_NAMES, readFolder } from '../../client/migrate/folder.ts';
import { isPattern, selectVolumes } from '../../client/migrate/select-volumes.ts';
import { MigrateReport, someNames } from '../reports/migrate-report.ts';
import { isConfirmed } from '../terminal/confirm.ts';
import type { CliContext } from '../terminal/context.ts';
import { EXIT_FAILURE } from '../terminal/exit.ts';
import { printableJson } from '../terminal/width.ts';
import { collect } from './repeated-option.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';

interface MigrateFlags extends TargetFlags, FolderOptions, RunOptions {
  readonly yes?: boolean;
  readonly json?: boolean;
}

export function addMigrateCommand(program: Command, context: CliContext): void {
  addTargetOptions(program.command('migrate'))
    .description('Apply the migrations in a folder to each volume that lacks them.')
    .argument(
      '<FOLDER>',
      'folder of Drizzle, Prisma, dbmate, goose or golang-migrate, or with numbered .sql files',
    )
    .argument(
      '[VOLUME...]',
      "volumes, or patterns such as 'tenant-*'; default the volume in the URL, or main",
    )
    .option('--dry-run', 'migrate an expiring clone instead, and show what would change and be lost')
    .addOption(
      new Option('--status', 'list the volumes that lack migrations; exit with 1 if there are any').conflicts(
        'dryRun',
      ),
    )
    .option('--to <MIGRATION>', 'stop after the migration with this name or number')
    .option(
      '--jobs <N>',
      `volumes to migrate at once, after the first has succeeded (default ${DEFAULT_JOBS})`,
      Number,
    )
    .option('--keep-going', 'go on with the other volumes after one has failed')
    .addOption(
      new Option('--format <TOOL>', 'tool whose folder it is; recognized by default').choices(FORMAT_NAMES),
    )
    .option('--journal <TABLE>', "journal table, if it is not the tool's default")
    .addOption(
      new Option(
        '--foreign-keys <MODE>',
        'check them before each commit (default), enforce them and run cascades, or ignore them',
      ).choices(['check', 'on', 'off']),
    )
    .option('--baseline <MIGRATION>', 'record the migrations up to this one without running them, or "none"')
    .option('--allow-changed <MIGRATION>', 'accept that this applied file has changed; repeatable', collect)
    .option('--allow-out-of-order', 'apply migrations that are older than an applied one')
    .addOption(
      new Option(
        '--resolve <OUTCOME>',
        'say what became of a migration that its tool left unfinished',
      ).choices(['applied', 'rolled-back']),
    )
    .option('-y, --yes', 'do not ask before migrating the volumes of a pattern')
    .option('--json', 'print JSON')
    .action((path: string, given: readonly string[], flags: MigrateFlags) =>
      migrate(context, path, given, flags),
    );
}

async function migrate(
  context: CliContext,
  path: string,
  given: readonly string[],
  flags: MigrateFlags,
): Promise<void> {
  context.finishWithoutReader();
  const target = targetOf(flags, context);
  const folder = await readFolder(path, flags);
  const wanted = given.length > 0 ? given : [target.volume];
  const volumes = await selectVolumes(target, wanted);
  // A script has no one to ask, and running a folder again is harmless.
  const mustAsk =
    wanted.some(isPattern) && context.stdin.isTTY === true && !(flags.yes || flags.status || flags.dryRun);
  if (mustAsk && !(await isConfirmed(context, `Migrate ${someNames(volumes)}?`))) {
    context.stdout.write('Nothing was changed.\n');
    return;
  }
  const report = new MigrateReport(context, flags, volumes.length);
  const result = await migrateAll(
    target,
    folder,
    { wanted, volumes },
    { ...flags, onProgress: (one) => report.show(one) },
  ).finally(() => report.stop());
  if (flags.json === true) context.stdout.write(`${printableJson(result)}\n`);
  else report.end(result);
  if (result.volumes.some(({ state }) => state === 'failed' || (state === 'behind' && flags.status)))
    context.setExitCode(EXIT_FAILURE);
}
