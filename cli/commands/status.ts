/** `tidemark status` shows the cluster as one compute node sees it. */
import type { Command } from 'commander';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import { backupStatusText } from '../reports/backup-report.ts';
import { globalText } from '../reports/global-report.ts';
import { statementsText } from '../reports/statements-report.ts';
import { renderStatus } from '../reports/status-report.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { printableFields, printableJson } from '../terminal/width.ts';

export function addStatusCommand(program: Command, context: CliContext): void {
  addTargetOptions(
    program
      .command('status')
      .description('Show nodes, zones, volumes, LSNs, epochs, lag, sizes and running statements.'),
  )
    .argument(
      '[VOLUME|URL]',
      'show only this volume; if no volume has that name, it is taken as the address of a compute node',
    )
    .option('--json', 'print JSON')
    .action(async (place: string | undefined, flags: TargetFlags & { readonly json?: boolean }) => {
      const report = await reportOf(place, flags, context);
      const { style } = context;
      const backup = report.backup == null ? '' : `\n${backupStatusText(report.backup, style)}`;
      const global = (report.computeNodes ?? [])
        .flatMap((node) => node.global ?? [])
        .filter(({ name }) => report.volumes.some((volume) => volume.name === name));
      const regions =
        global.length === 0
          ? ''
          : `\n${style.bold('Regions')}\n${globalText(printableFields(global), style)}`;
      const text =
        flags.json === true
          ? `${printableJson(report, 2)}\n`
          : renderStatus(report, style) + regions + backup + statementsText(report.statements ?? [], style);
      await paced(context.stdout)(text);
    });
}

async function reportOf(
  place: string | undefined,
  flags: TargetFlags,
  context: CliContext,
): Promise<ClusterReport> {
  const statusAt = async (url?: string): Promise<ClusterReport> =>
    new AdminClient(targetOf(flags, context, url)).status();
  if (place === undefined || place === 'localhost' || !VOLUME_NAME_PATTERN.test(place))
    return statusAt(place);
  // Without a cluster at the default address, the name can only be a host.
  const report = await statusAt().catch(() => null);
  if (report === null) return statusAt(place);
  if (!report.volumes.some(({ name }) => name === place)) {
    return statusAt(place).catch((error: unknown) => {
      if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
      throw new TidemarkError('UNAVAILABLE', `there is no volume '${place}', and ${error.message}`, {
        nextStep: 'List the volumes with `tidemark volumes`, or give the URL of a compute node.',
      });
    });
  }
  const { volumes, backup, statements = [] } = report;
  return {
    ...report,
    volumes: volumes.filter(({ name }) => name === place),
    backup:
      backup == null ? null : { ...backup, volumes: backup.volumes.filter(({ name }) => name === place) },
    statements: statements.filter(({ volume }) => volume.replace(/[~@].*$/s, '') === place),
  };
}
