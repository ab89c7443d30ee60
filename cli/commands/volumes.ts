/** `tidemark volumes` lists, creates and configures volumes. */
import { type Command, Option } from 'commander';
import { AdminClient } from '../../client/remote/admin.ts';
import { locate, printedUrl } from '../../client/remote/locate.ts';
import { isPattern, selectVolumes } from '../../client/remote/select-volumes.ts';
import { checkVolume, type Target } from '../../client/remote/target.ts';
import { TimelinesClient } from '../../client/remote/timelines.ts';
import { listVolumes } from '../../client/remote/volume-pages.ts';
import { VOLUME_ORDERS } from '../../src/access/paging.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import { PURPOSES } from '../../src/register/purpose.ts';
import type { SettingsChange } from '../../src/register/settings.ts';
import { byteCount } from '../process/settings.ts';
import { expiryText, renderVolumes } from '../reports/timelines-report.ts';
import { VOLUME_COLUMNS, volumeListText } from '../reports/volumes-report.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import { lifetimeMs } from '../terminal/points-in-time.ts';
import { printableJson } from '../terminal/width.ts';
import { addPageOptions, nextPageText, type PageFlags } from './page-options.ts';
import { addTargetOptions, targetCommand, type TargetFlags, targetOf } from './target-options.ts';

export interface ListFlags extends TargetFlags, PageFlags {
  readonly order?: string;
  readonly purpose?: string;
}

export interface SettingsFlags extends TargetFlags {
  readonly foreignKeys?: Switch;
  readonly concurrentTransactions?: Switch;
  readonly maxSize?: string;
  readonly expiresIn?: string;
}

type Switch = 'on' | 'off';

export function addVolumesCommand(program: Command, context: CliContext): void {
  const volumes = program.command('volumes').description('List, create and configure volumes (databases).');
  addTargetOptions(addPageOptions(volumes.command('list', { isDefault: true })))
    .description(
      "List the volumes and the space that they use on six nodes, with each clone below its parent. With a pattern, an order, a purpose or a page, list their size, last use and this month's usage.",
    )
    .argument('[PATTERN]', 'a name in which * stands for any characters')
    .addOption(
      new Option('--order <ORDER>', 'by name, or the largest, latest or busiest first').choices(
        VOLUME_ORDERS,
      ),
    )
    .addOption(new Option('--purpose <PURPOSE>', 'list only the volumes with this purpose').choices(PURPOSES))
    .option('--json', 'print JSON')
    .action(async (pattern: string | undefined, flags: ListFlags) => {
      await paced(context.stdout)(await listText(pattern, flags, context));
    });
  targetCommand(volumes, 'create')
    .description('Create an empty volume.')
    .argument('<NAME>', 'volume name, of a–z, 0–9 and "-"')
    .addOption(foreignKeysOption().default('on'))
    .addOption(concurrentOption())
    .addOption(maxSizeOption())
    .option('--json', 'print JSON')
    .action(async (name: string, flags: SettingsFlags) => {
      checkVolume(name);
      const target = await locate(targetOf(flags, context));
      const created = await new AdminClient(target).createVolume(
        name,
        flags.foreignKeys !== 'off',
        isOn(flags.concurrentTransactions),
        maxBytesOf(flags),
      );
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(created)}\n`
          : `Created volume ${name} at ${await printedUrl(target, name)}\n`,
      );
    });
  targetCommand(volumes, 'set')
    .description('Change the settings of a volume.')
    .argument('<NAME>', 'a volume, or with only --group a pattern')
    .addOption(foreignKeysOption())
    .addOption(concurrentOption())
    .addOption(maxSizeOption())
    .option(
      '--expires-in <DURATION|never>',
      'change when a clone with an expiry is dropped, counted from now',
    )
    .option('--json', 'print JSON')
    .action((wanted: string, flags: SettingsFlags, command: Command) => {
      if (!hasChange(flags))
        command.error('error: specify --foreign-keys, --concurrent-transactions, --max-size or --expires-in');
      return setVolumes(wanted, flags, context);
    });
}

export function hasChange({
  foreignKeys,
  concurrentTransactions,
  maxSize,
  expiresIn,
}: SettingsFlags): boolean {
  return (foreignKeys ?? concurrentTransactions ?? maxSize ?? expiresIn) !== undefined;
}

/** A feature's change to one volume. It returns fields for the JSON, and texts that complete "the volume …". */
type FurtherChange = (
  target: Target,
  name: string,
) => Promise<{ readonly result: object; readonly texts: readonly string[] }>;

/** Only a `further` change can apply to a pattern. */
export async function setVolumes(
  wanted: string,
  flags: SettingsFlags,
  context: CliContext,
  further?: FurtherChange,
): Promise<void> {
  const change = {
    foreignKeys: isOn(flags.foreignKeys),
    concurrentTransactions: isOn(flags.concurrentTransactions),
    maxBytes: maxBytesOf(flags),
  };
  const { expiresIn } = flags;
  const changes = changeTexts(change);
  if (!isPattern(wanted) || hasChange(flags)) checkVolume(wanted);
  const target = await locate(targetOf(flags, context));
  const client = new TimelinesClient(target);
  for (const name of await selectVolumes(target, [wanted])) {
    const more = await further?.(target, name);
    const expiry = expiresIn === undefined ? null : await client.changeExpiry(name, lifetimeMs(expiresIn));
    const settings = await (changes.length === 0
      ? client.settings(name)
      : client.changeSettings(name, change));
    const lines = [
      ...changes,
      ...(expiry === null ? [] : [expiryText(expiry.expiresAtMicros)]),
      ...(more?.texts ?? []),
    ];
    context.stdout.write(
      flags.json === true
        ? `${JSON.stringify({ ...settings, ...expiry, ...more?.result })}\n`
        : lines.map((line) => `Volume ${name} ${line}.\n`).join(''),
    );
  }
}

export async function listText(
  pattern: string | undefined,
  flags: ListFlags,
  context: CliContext,
  columns = VOLUME_COLUMNS,
): Promise<string> {
  const { order, purpose, limit, after, json } = flags;
  const query = { pattern, order, purpose, limit, after };
  const target = await locate(targetOf(flags, context));
  const admin = new AdminClient(target);
  if (Object.values(query).every((value) => value === undefined)) {
    const volumes = await new TimelinesClient(target).volumes();
    if (json === true) return `${JSON.stringify({ volumes }, null, 2)}\n`;
    return renderVolumes(volumes, context.style, (await listVolumes(admin, { restricted: true })).volumes);
  }
  const page = await listVolumes(admin, query);
  if (json === true) return `${printableJson(page, 2)}\n`;
  return volumeListText(page.volumes, context.style, columns) + nextPageText(page, page.volumes.length);
}

/** Each text completes "the volume …". */
function changeTexts({ foreignKeys, concurrentTransactions, maxBytes }: SettingsChange): string[] {
  return [
    ...(foreignKeys === undefined ? [] : [foreignKeysText(foreignKeys)]),
    ...(concurrentTransactions === undefined ? [] : [concurrentText(concurrentTransactions)]),
    ...(maxBytes === undefined
      ? []
      : [maxBytes === null ? 'has no maximum size' : `has a maximum size of ${formatBytes(maxBytes)}`]),
  ];
}

function maxBytesOf({ maxSize }: SettingsFlags): number | null | undefined {
  if (maxSize === undefined) return undefined;
  return maxSize === 'none' ? null : byteCount()(maxSize);
}

function maxSizeOption(): Option {
  return new Option(
    '--max-size <BYTES|none>',
    'refuse writes that would grow the database beyond this size, such as 10GiB',
  );
}

function isOn(value: Switch | undefined): boolean | undefined {
  return value === undefined ? undefined : value === 'on';
}

function foreignKeysText(isEnforced: boolean): string {
  return isEnforced
    ? 'enforces foreign keys. Existing rows that violate them are kept: PRAGMA foreign_key_check lists them'
    : 'does not enforce foreign keys';
}

function concurrentText(isConcurrent: boolean): string {
  return isConcurrent
    ? 'runs interactive BEGIN IMMEDIATE transactions concurrently. Applications must retry after SQLITE_BUSY_SNAPSHOT'
    : 'takes the writer lock at BEGIN IMMEDIATE';
}

function concurrentOption(): Option {
  return new Option(
    '--concurrent-transactions <on|off>',
    'run interactive BEGIN IMMEDIATE transactions concurrently; applications must retry conflicts',
  ).choices(['on', 'off']);
}

function foreignKeysOption(): Option {
  return new Option(
    '--foreign-keys <on|off>',
    'enforce foreign key constraints; a connection can override this',
  ).choices(['on', 'off']);
}
