/** `tidemark status`: the cluster as a compute node sees it. */
import type { Command } from 'commander';
import { AdminClient } from '../client/admin.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import { backupStatusText } from '../reports/backup-report.ts';
import { statementsText } from '../reports/statements-report.ts';
import { renderStatus } from '../reports/status-report.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';

export function addStatusCommand(program: Command, context: CliContext): void {
  addTargetOptions(
    program
      .command('status')
      .description('Show nodes, zones, volumes, LSNs, epochs, lag, sizes, running statements.'),
  )
    .argument('[URL]', 'compute node')
    .option('--json', 'as JSON')
    .action(async (url: string | undefined, flags: TargetFlags & { readonly json?: boolean }) => {
      const report = await new AdminClient(targetOf(flags, context, url)).status();
      const { style } = context;
      const backup = report.backup == null ? '' : `\n${backupStatusText(report.backup, style)}`;
      const text =
        flags.json === true
          ? `${JSON.stringify(report, null, 2)}\n`
          : renderStatus(report, style) + backup + statementsText(report.statements ?? [], style);
      await paced(context.stdout)(text);
    });
}
