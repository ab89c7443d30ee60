/** `tidemark usage` shows what each volume has used. */
import { type Command, Option } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import type { TenantUsage } from '../../../compute-node/features/tenants/usage/report.ts';
import { MAX_PAGE_ENTRIES } from '../../../src/access/paging.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { createRenderer } from '../../shell/render/create.ts';
import { MODES, type Mode } from '../../shell/render/renderer.ts';
import type { CliContext } from '../../terminal/context.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface UsageFlags extends TargetFlags {
  readonly from?: string;
  readonly to?: string;
  readonly all?: boolean;
  readonly partial?: boolean;
  readonly mode: Mode;
  readonly headers: boolean;
}

const TOTALS = ['rowsRead', 'rowsWritten', 'statements', 'storageBytes'] as const;
const COLUMNS = ['name', ...TOTALS, 'state', 'from', 'to', 'tenantId'];
/** Tables are for people, and leave out the last columns. */
const TABLE_COLUMNS = COLUMNS.indexOf('from');

export function addUsageCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'usage')
    .description('Show the rows read and written, the statements and the size of each volume.')
    .argument('[PATTERN]', "a volume, or a pattern such as 'tenant-*'")
    .option('--from <TIME>', 'start, as a date or an RFC 3339 time (default: the start of the UTC month)')
    .option('--to <TIME>', 'end, which is not included (default: the end of the current UTC month)')
    .option('--all', 'include the volumes of dry runs, deployments and coding agents')
    .option('--partial', 'accept a report that lacks volumes or the latest counts of a compute node')
    .addOption(new Option('--mode <MODE>', 'output format').choices(MODES).default('table'))
    .addOption(new Option('--json', 'short for --mode json').implies({ mode: 'json' }))
    .addOption(new Option('--csv', 'short for --mode csv').implies({ mode: 'csv' }))
    .option('--no-headers', 'omit column names')
    .action((pattern: string | undefined, flags: UsageFlags) => showUsage(context, pattern, flags));
}

async function showUsage(context: CliContext, pattern: string | undefined, flags: UsageFlags): Promise<void> {
  const client = new AdminClient(targetOf(flags, context));
  const tenants: TenantUsage[] = [];
  const missing = new Set<string>();
  let { from, to } = flags;
  let after: string | undefined;
  let omitted = 0;
  do {
    const query = {
      pattern,
      from,
      to,
      after,
      all: flags.all,
      partial: flags.partial,
      limit: MAX_PAGE_ENTRIES,
    };
    const page = await client.call('GET /-/usage', { query });
    tenants.push(...page.volumes);
    for (const node of page.missingNodes) missing.add(node);
    omitted += page.omittedTenants;
    if (!page.coversPattern && after === undefined)
      context.stderr.write('note: this lists only the volumes that your token may read\n');
    // The month may end between two pages.
    ({ from, to } = page);
    after = page.next ?? undefined;
  } while (after !== undefined);
  if (tenants.length === 0 && omitted === 0 && pattern !== undefined) {
    throw new TidemarkError('VOLUME_NOT_FOUND', `no volume matches '${pattern}' in that period`, {
      nextStep: 'List the volumes that your token may read with `tidemark volumes`.',
    });
  }
  tenants.sort((a, b) => a.name.localeCompare(b.name, 'en') || Number(b.isDropped) - Number(a.isDropped));
  const isBrief =
    flags.mode === 'table' && tenants.every((tenant) => tenant.from === from && tenant.to === to);
  if (isBrief) context.stdout.write(`Usage from ${from} to ${to}\n`);
  await print(context, flags, tenants, isBrief ? TABLE_COLUMNS : COLUMNS.length);
  if (omitted > 0) {
    context.stderr.write(
      `warning: dropped volumes are left out (${omitted}); use a token with the role admin on their names\n`,
    );
  }
  if (missing.size === 0) return;
  context.stderr.write(
    `warning: the latest usage on these compute nodes may be missing: ${[...missing].join(', ')}\n`,
  );
}

async function print(
  { stdout, style }: CliContext,
  { mode, headers }: UsageFlags,
  tenants: readonly TenantUsage[],
  columns: number,
): Promise<void> {
  const options = { headers, nullText: null, separator: '|', style, showRowCount: false };
  const renderer = createRenderer(mode, (text) => void stdout.write(text), options);
  await renderer.begin(COLUMNS.slice(0, columns).map((name) => ({ name, declaredType: null })));
  await renderer.rows(
    tenants.map(({ name, total, isDropped, from, to, tenantId }) => {
      const totals = TOTALS.map((field) => (total[field] === null ? null : BigInt(total[field])));
      return [name, ...totals, isDropped ? 'dropped' : 'live', from, to, tenantId].slice(0, columns);
    }),
  );
  await renderer.end(true);
}
