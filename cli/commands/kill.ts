/** `tidemark kill` cancels a running statement. */
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import { killedText } from '../reports/statements-report.ts';
import type { CliContext } from '../terminal/context.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { printableJson } from '../terminal/width.ts';

export function addKillCommand(program: Command, context: CliContext): void {
  addTargetOptions(
    program.command('kill').description('Cancel a running statement. Its client receives an error.'),
  )
    .argument('<ID>', 'statement id, as shown by `tidemark status`')
    .option('--json', 'print JSON')
    .action(async (id: string, flags: TargetFlags & { readonly json?: boolean }) => {
      const killed = await new AdminClient(targetOf(flags, context)).killStatement(id);
      context.stdout.write(flags.json === true ? `${printableJson(killed)}\n` : killedText(killed));
    });
}
