/** `tidemark undo` reverts one commit and keeps all later ones. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { DifferencesClient } from '../../../client/features/diff/differences.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import type { ConflictPolicy } from '../../../compute-node/engine/api.ts';
import { undoText } from './differences-report.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { addDeclarationOptions, type DeclarationFlags } from './declaration-options.ts';
import { addDryRunOptions, type ExpectFlags, expectLine } from './expect-option.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface UndoFlags extends TargetFlags, DeclarationFlags, ExpectFlags {
  readonly policy: ConflictPolicy;
  readonly asIs?: boolean;
  readonly newIds?: boolean;
}

export function addUndoCommand(program: Command, context: CliContext): void {
  const command = targetCommand(program, 'undo')
    .description('Revert one commit, and keep all later ones.')
    .argument('<VOLUME>', 'the volume')
    .argument('<LSN>', 'the commit, as `tidemark log` shows it: lsn:123 or 123', parseLsn)
    .addOption(
      new Option(
        '--policy <POLICY>',
        'for rows that have changed again: ours keeps them, theirs reverts them',
      )
        .choices(['abort', 'ours', 'theirs'])
        .default('abort'),
    );
  addDeclarationOptions(command)
    .option('--new-ids', 'bring a deleted row back under a new id if another row has taken its own')
    .option('--as-is', 'declare that the rows need no conversion, although a migration has not seen them');
  addDryRunOptions(command)
    .option('--json', 'print JSON')
    .action(async (volume: string, lsn: number, flags: UndoFlags) => {
      checkVolume(volume);
      const { policy, asIs, newIds, expect, dryRun = false, rename: renames, drop: drops } = flags;
      const client = new DifferencesClient(targetOf(flags, context));
      const undone = await client.undo({ volume, lsn, policy, asIs, newIds, expect, dryRun, renames, drops });
      printResult(
        context,
        flags,
        undone,
        undoText(undone, volume, dryRun, context.style) + expectLine(undone),
      );
      if (undone.unsettled > 0) context.setExitCode(EXIT_FAILURE);
    });
}

function parseLsn(text: string): number {
  const digits = /^(?:lsn:)?(\d{1,15})$/.exec(text)?.[1];
  if (digits === undefined) throw new InvalidArgumentError('It must be an LSN, such as lsn:123.');
  return Number(digits);
}
