/** `tidemark migrate` applies a folder of SQL migrations to the volumes that lack them. */
import { type Command, Option } from 'commander';
import { DEFAULT_JOBS } from '../../../client/remote/each-volume.ts';
import { migrateAll } from '../../../client/features/migrate/all-volumes.ts';
import type { FolderOptions, RunOptions } from '../../../client/features/migrate/api.ts';
import { readFolder } from '../../../client/features/migrate/folder.ts';
import { isPattern, selectVolumes } from '../../../client/remote/select-volumes.ts';
import { jobFor } from '../../../client/features/migrate/migrate-volumes.ts';
import { MigrateReport } from './migrate-report.ts';
import { someNames } from '../../terminal/volume-progress.ts';
import { isConfirmed } from '../../terminal/confirm.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { printableJson } from '../../terminal/width.ts';
import { addFolderOptions } from './folder-options.ts';
import { addFollowOptions, type FollowFlags, followRequestOf } from '../deploy/follow-options.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface MigrateFlags extends TargetFlags, FolderOptions, RunOptions, FollowFlags {
  readonly yes?: boolean;
}

export function addMigrateCommand(program: Command, context: CliContext): void {
  const command = targetCommand(program, 'migrate')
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
    .option(
      '--jobs <N>',
      `volumes to migrate at once, after the first has succeeded (default ${DEFAULT_JOBS})`,
      Number,
    )
    .option('--keep-going', 'go on with the other volumes after one has failed')
    .option('-y, --yes', 'do not ask before migrating the volumes of a pattern')
    .option('--json', 'print JSON');
  addFolderOptions(command).option(
    '--online',
    'migrate a copy while writers continue, verify it, and switch to it; the options below need this',
  );
  addFollowOptions(command).action((path: string, given: readonly string[], flags: MigrateFlags) =>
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
  const target = await locate(targetOf(flags, context));
  const options = { ...flags, ...followRequestOf(flags) };
  const work = await jobFor(options);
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
    { ...options, onProgress: (one) => report.show(one) },
    work,
  ).finally(() => report.stop());
  if (flags.json === true) context.stdout.write(`${printableJson(result)}\n`);
  else report.end(result, wanted);
  if (result.volumes.some(({ state }) => state === 'failed' || (state === 'behind' && flags.status)))
    context.setExitCode(EXIT_FAILURE);
}
