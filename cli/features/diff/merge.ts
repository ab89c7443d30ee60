/** `tidemark merge` applies the changes made in a clone to its parent, or the parent's to the clone. */
import { type Command, Option } from 'commander';
import { DifferencesClient } from '../../../client/features/diff/differences.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import type { ConflictPolicy } from '../../../compute-node/engine/api.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { mergeText } from './differences-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { addDeclarationOptions, type DeclarationFlags } from './declaration-options.ts';
import { addDryRunOptions, type ExpectFlags, expectLine } from './expect-option.ts';
import { collect } from '../../commands/repeated-option.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface MergeFlags extends TargetFlags, DeclarationFlags, ExpectFlags {
  readonly base?: string;
  readonly policy: ConflictPolicy;
  readonly journal?: string[];
  readonly asIs?: boolean;
}

export function addMergeCommand(program: Command, context: CliContext): void {
  const command = targetCommand(program, 'merge')
    .description('Atomically apply to one volume the changes made in another since they diverged.')
    .argument('<FROM[@WHEN]>', 'volume to take the changes from')
    .argument('<INTO>', 'volume to apply the changes to')
    .addOption(
      new Option('--policy <POLICY>', 'how to resolve rows that both volumes changed; abort merges nothing')
        .choices(['abort', 'ours', 'theirs'])
        .default('abort'),
    )
    .option(
      '--base <VOLUME@WHEN>',
      'take the changes in FROM since this point in time, instead of since the last merge or since the volumes diverged',
    );
  addDeclarationOptions(command)
    .option(
      '--journal <TABLE>',
      'declare that the application records its migrations in this table; repeatable',
      collect,
    )
    .option(
      '--as-is',
      'declare that the schema changes came without statements that convert, fill or delete rows',
    );
  addDryRunOptions(command)
    .option('--json', 'print JSON')
    .action(async (from: string, into: string, flags: MergeFlags) => {
      checkVolume(splitPointInTime(from).name);
      checkVolume(into);
      const { base, policy } = flags;
      if (base !== undefined) checkVolume(splitPointInTime(base).name);
      const isDryRun = flags.dryRun === true;
      const client = new DifferencesClient(targetOf(flags, context));
      const merged = await client.merge({
        ...{ from, into, policy, dryRun: isDryRun, renames: flags.rename, drops: flags.drop },
        asIs: flags.asIs,
        journals: flags.journal,
        base,
        expect: flags.expect,
      });
      printResult(
        context,
        flags,
        merged,
        mergeText(merged, from, into, isDryRun, context.style) + expectLine(merged),
      );
      if (merged.unsettled > 0) context.setExitCode(EXIT_FAILURE);
    });
}
