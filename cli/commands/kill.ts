/** `tidemark kill` cancels a running statement. */
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import { killedText } from '../reports/statements-report.ts';
import type { CliContext } from '../terminal/context.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from './target-options.ts';

export function addKillCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'kill')
    .description('Cancel a running statement. Its client receives an error.')
    .argument('<ID>', 'statement id, as shown by `tidemark status`')
    .option('--json', 'print JSON')
    .action(async (id: string, flags: TargetFlags) => {
      const killed = await new AdminClient(targetOf(flags, context)).killStatement(id);
      printResult(context, flags, killed, killedText(killed));
    });
}
