/** `tidemark restore-rows` restores selected rows from a point in time and leaves the rest unchanged. */
import type { Command } from 'commander';
import { DifferencesClient } from '../../../client/features/diff/differences.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { restoreText } from './differences-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { addDeclarationOptions, type DeclarationFlags } from './declaration-options.ts';
import { addDryRunOptions, type ExpectFlags, expectLine } from './expect-option.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface RestoreFlags extends TargetFlags, DeclarationFlags, ExpectFlags {
  readonly overwrite?: boolean;
  readonly asIs?: boolean;
  readonly newIds?: boolean;
  readonly exact?: boolean;
}

export function addRestoreRowsCommand(program: Command, context: CliContext): void {
  const command = targetCommand(program, 'restore-rows')
    .description('Restore selected rows from a point in time, and leave all other rows unchanged.')
    .argument('<VOLUME@WHEN>', 'point in time that has the rows: main@-15m, main@lsn:123, main@SNAPSHOT')
    .argument(
      '<SELECT>',
      "query that selects the rows at that point in time: 'SELECT * FROM orders WHERE customer = 7'; separate several with semicolons",
    );
  addDeclarationOptions(command)
    .option('--overwrite', 'also restore rows that now have different values')
    .option('--new-ids', 'insert those rows under new ids instead, and keep the rows that have their ids now')
    .option(
      '--exact',
      'make whole tables what they were: overwrite rows, and delete those that were added since',
    )
    .option('--as-is', 'declare that the rows need no conversion, although a migration has not seen them');
  addDryRunOptions(command)
    .option('--json', 'print JSON')
    .action(async (from: string, select: string, flags: RestoreFlags) => {
      checkVolume(splitPointInTime(from).name);
      const isDryRun = flags.dryRun === true;
      const client = new DifferencesClient(targetOf(flags, context));
      const restored = await client.restoreRows({
        from,
        select,
        overwrite: flags.overwrite === true,
        dryRun: isDryRun,
        ...{ newIds: flags.newIds, exact: flags.exact, expect: flags.expect },
        ...(flags.asIs === true && { asIs: true }),
        renames: flags.rename,
        drops: flags.drop,
      });
      printResult(
        context,
        flags,
        restored,
        restoreText(restored, isDryRun, context.style) + expectLine(restored),
      );
      if (restored.different > restored.overwritten) context.setExitCode(EXIT_FAILURE);
    });
}
