/** `tidemark trace` runs a statement, and shows how its commit became durable. */
import type { Command } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import { locate } from '../../client/remote/locate.ts';
import { withVolume } from '../../client/remote/target.ts';
import { traceText } from '../reports/trace-report.ts';
import type { CliContext } from '../terminal/context.ts';
import { printResult, targetCommand, type TargetFlags, targetOf } from './target-options.ts';

export function addTraceCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'trace')
    .description(
      'Run and commit a statement, and show its redo records and the storage nodes that acknowledged them.',
    )
    .argument('<VOLUME>', 'volume to run the statement on')
    .argument('<SQL>', 'one statement; its changes are real, and stay')
    .option('--json', 'print JSON')
    .action(async (volume: string, sql: string, flags: TargetFlags) => {
      const target = withVolume(await locate(targetOf(flags, context)), volume);
      const commit = await new AdminClient(target).trace(sql);
      printResult(context, flags, { commit }, traceText(commit, context.style));
    });
}
