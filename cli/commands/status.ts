/** `tidemark status` shows the cluster as one compute node sees it. */
import { type Command, Option } from 'commander';
import { isVolumePattern } from '../../src/access/roles.ts';
import { undoing } from '../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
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
import { statementsText } from '../reports/statements-report.ts';
import { renderStatus } from '../reports/status-report.ts';
import { isSummary } from '../reports/status-volumes.ts';
import { watchStatus } from '../reports/status-watch.ts';
import { addPageOptions, nextPageText, type PageFlags } from './page-options.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { printableJson } from '../terminal/width.ts';
import { linesAt, loadStatusParts, type StatusFeature, type StatusPart } from '../reports/status-part.ts';

interface StatusFlags extends TargetFlags, PageFlags {
  readonly watch?: boolean;
  readonly all?: boolean;
  readonly attention?: boolean;
}

export function addStatusCommand(
  program: Command,
  context: CliContext,
  features: readonly StatusFeature[],
): void {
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
      const parts = await loadStatusParts(features);
      const report = await reportOf(place, flags, context, parts).catch(
        undoing(() => explainOutage(place, flags, context)),
      );
      const { style } = context;
      const more = nextPageText(report, report.volumes.length, isSummary(report) ? '--attention ' : '');
      const appendix = () => linesAt('appendix', parts, report, style).map((line) => `\n${line}`);
      const text =
        flags.json === true
          ? `${printableJson(report, 2)}\n`
          : renderStatus(report, style, parts) +
            more +
            appendix().join('') +
            statementsText(report.statements ?? [], style);
      await paced(context.stdout)(text);
    });
}

async function explainOutage(
  place: string | undefined,
  flags: StatusFlags,
  context: CliContext,
): Promise<void> {
  const isPlain = place === undefined && flags.json !== true && !(flags.url ?? context.env.TIDEMARK_URL);
  if (!isPlain) return;
  for (const line of (await context.ownCluster?.explainOutage()) ?? []) context.stdout.write(`${line}\n`);
}

async function reportOf(
  place: string | undefined,
  flags: StatusFlags,
  context: CliContext,
  parts: readonly StatusPart[],
): Promise<ClusterReport> {
  const statusAt = async (url?: string, pattern?: string): Promise<ClusterReport> =>
    requestStatus(new AdminClient(targetOf(flags, context, url)), flags, pattern);
  if (place?.includes('*') && isVolumePattern(place))
    return narrowed(await statusAt(undefined, place), place, parts);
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
  return narrowed(report, place, parts);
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
