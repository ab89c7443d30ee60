/** `tidemark status` shows the cluster as one compute node sees it. */
import { type Command, Option } from 'commander';
import { isVolumePattern } from '../../src/access/roles.ts';
import { machineFindings } from '../../compute-node/features/machines/findings.ts';
import { undoing } from '../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, orElse, TidemarkError } from '../../src/base/errors.ts';
import { VOLUME_NAME_PATTERN } from '../../src/base/limits.ts';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import {
  ATTENTION_QUERY,
  MAX_SHOWN_VOLUMES,
  narrowed,
  statusOverview,
} from '../../client/remote/status-overview.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import { backupHeading, backupStatusText } from '../features/backup/backup-report.ts';
import { findMachine } from '../features/machines/this-machine.ts';
import { findingsSection } from '../reports/findings-report.ts';
import { globalText } from '../features/global/global-report.ts';
import { statementsText } from '../reports/statements-report.ts';
import { renderStatus } from '../reports/status-report.ts';
import { isSummary } from '../reports/status-volumes.ts';
import { watchStatus } from '../reports/status-watch.ts';
import { addPageOptions, nextPageText, type PageFlags } from './page-options.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { printableFields, printableJson } from '../terminal/width.ts';

interface StatusFlags extends TargetFlags, PageFlags {
  readonly watch?: boolean;
  readonly all?: boolean;
  readonly attention?: boolean;
}

export function addStatusCommand(program: Command, context: CliContext): void {
  addTargetOptions(
    addPageOptions(program.command('status')).description(
      'Show whether the cluster is well, and its nodes, volumes and running statements.',
    ),
  )
    .argument(
      '[VOLUME|URL]',
      'show only this volume, or those that match a pattern with *; if no volume has that name, it is taken as the address of a compute node',
    )
    .addOption(
      new Option('--watch', "show each storage node's lag and state on one screen, every second").conflicts([
        'all',
        'attention',
        'limit',
        'after',
        'json',
      ]),
    )
    .addOption(
      new Option('--all', `show every volume, even if there are more than ${MAX_SHOWN_VOLUMES}`).conflicts([
        'attention',
        'limit',
        'after',
      ]),
    )
    .option('--attention', 'list only the volumes that need attention, the most urgent first')
    .option('--json', 'print JSON')
    .action(async (place: string | undefined, flags: StatusFlags) => {
      if (flags.watch === true) {
        if (place !== undefined && !place.includes(':')) {
          throw badRequest('--watch shows the whole cluster, and takes no volume', {
            nextStep: 'Omit the name, or give a compute node with --url.',
          });
        }
        return watchStatus(new AdminClient(targetOf(flags, context, place)), context);
      }
      const report = await reportOf(place, flags, context).catch(
        undoing(() => showMachines(place, flags, context)),
      );
      const { style } = context;
      const backupText = isSummary(report) ? backupHeading : backupStatusText;
      const more = nextPageText(report, report.volumes.length, isSummary(report) ? '--attention ' : '');
      const backup = report.backup == null ? '' : `\n${backupText(report.backup, style)}`;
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
          : renderStatus(report, style) +
            more +
            regions +
            backup +
            statementsText(report.statements ?? [], style);
      await paced(context.stdout)(text);
    });
}

/** While no compute node responds, the agent of this machine still knows why. */
async function showMachines(
  place: string | undefined,
  flags: StatusFlags,
  context: CliContext,
): Promise<void> {
  const isPlain = place === undefined && flags.json !== true && !(flags.url ?? context.env.TIDEMARK_URL);
  const own = isPlain ? findMachine(context) : null;
  if (own === null) return;
  const { OwnAgent } = await import('../features/machines/tasks/own-agent.ts');
  const report = await Promise.try(() => new OwnAgent(own).report()).catch(orElse(null));
  const findings = report === null ? [] : printableFields(machineFindings(report));
  for (const line of findingsSection(findings, context.style).slice(1)) context.stdout.write(`${line}\n`);
}

async function reportOf(
  place: string | undefined,
  flags: StatusFlags,
  context: CliContext,
): Promise<ClusterReport> {
  const statusAt = async (url?: string, pattern?: string): Promise<ClusterReport> =>
    requestStatus(new AdminClient(targetOf(flags, context, url)), flags, pattern);
  if (place?.includes('*') && isVolumePattern(place))
    return narrowed(await statusAt(undefined, place), place);
  if (place === undefined || place === 'localhost' || !VOLUME_NAME_PATTERN.test(place))
    return statusAt(place);
  // Without a cluster at the default address, the name can only be a host.
  const report = await statusAt(undefined, place).catch((error: unknown) => {
    if (isTidemarkError(error, 'BAD_REQUEST') || isTidemarkError(error, 'UNSUPPORTED')) throw error;
    return null;
  });
  if (report === null) return statusAt(place);
  if (!report.attention?.volumes && !report.volumes.some(({ name }) => name === place)) {
    return statusAt(place).catch((error: unknown) => {
      if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
      throw new TidemarkError('UNAVAILABLE', `there is no volume '${place}', and ${error.message}`, {
        nextStep: 'List the volumes with `tidemark volumes`, or give the URL of a compute node.',
      });
    });
  }
  return narrowed(report, place);
}

async function requestStatus(
  admin: AdminClient,
  { json, all, attention, limit, after }: StatusFlags,
  pattern: string | undefined,
): Promise<ClusterReport> {
  if (attention !== true && limit === undefined && after === undefined) {
    if (json === true || all === true) return admin.status();
    if (pattern === undefined) return statusOverview(admin);
    return admin.call('GET /-/status', { query: { pattern, limit: MAX_SHOWN_VOLUMES } });
  }
  const defaults = attention === true ? ATTENTION_QUERY : { limit: MAX_SHOWN_VOLUMES };
  return admin.call('GET /-/status', {
    query: { ...defaults, limit: limit ?? defaults.limit, pattern, after },
  });
}
