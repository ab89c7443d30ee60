/** `tidemark global` replicates a volume to other regions, and changes which region is its primary. */
import type { Command } from 'commander';
import { endedBefore } from '../../../client/remote/unreachable.ts';
import type { GlobalStatus, PageProgress } from '../../../compute-node/features/global/api.ts';
import { MAX_MAX_LAG_MS, MIN_MAX_LAG_MS } from '../../../compute-node/features/global/link/limits.ts';
import { deferred } from '../../../src/base/cleanup.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { AdminClient } from '../../../client/remote/admin.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { wholeNumber } from '../../process/settings.ts';
import { detachedText, globalText, primaryRegionOf, verifiedText } from './global-report.ts';
import { isConfirmed } from '../../terminal/confirm.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { durationMs } from '../../terminal/points-in-time.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import { printableFields, printableLine } from '../../terminal/width.ts';
import {
  printResult,
  targetAndVolume,
  targetCommand,
  type TargetFlags,
  targetOf,
  VOLUME_DEFAULT_HELP,
} from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface GlobalFlags extends TargetFlags {
  readonly yes?: boolean;
  /** One region for `switchover`, and any number for `add`. */
  readonly to?: string | readonly string[];
  readonly region?: string;
  readonly maxLag?: string;
  readonly allowDataLoss?: boolean;
  readonly keyGap?: string;
  readonly force?: boolean;
}

type Action = (admin: AdminClient, name: string, flags: GlobalFlags) => Promise<void>;

/** Outside a terminal, progress is printed this often. */
const LOGGED_PROGRESS_MS = 5_000;
const NO_TIMEOUT = 0;
const YES = ['-y, --yes', 'do not ask for confirmation'] as const;

export function addGlobalCommand(program: Command, context: CliContext): void {
  const global = program
    .command('global')
    .description('Replicate a volume to other regions; switch over to one, or promote one after an outage.');
  const command = (word: string, description: string): Command =>
    targetCommand(global, word).description(description).option('--json', 'print JSON');
  const sub = (word: string, description: string, action: Action): Command =>
    command(word, description)
      .argument('[VOLUME]', `name of the volume, which is the same in every region; ${VOLUME_DEFAULT_HELP}`)
      .action(async (given: string | undefined, flags: GlobalFlags) => {
        const [target, name] = await targetAndVolume(flags, context, given);
        context.finishWithoutReader();
        await action(new AdminClient(target), name, flags);
      });
  const print = <Result>(flags: GlobalFlags, result: Result, text: (result: Result) => string): void => {
    printResult(context, flags, result, text(printableFields(result)));
  };
  const isWanted = async (flags: GlobalFlags, question: string): Promise<boolean> => {
    if (flags.yes === true || (await isConfirmed(context, question))) return true;
    context.stdout.write('Nothing was changed.\n');
    return false;
  };
  const primaryText = (status: GlobalStatus): string =>
    `Region ${primaryRegionOf(status)} is the primary region of ${status.name}.\n`;

  sub(
    'add',
    'Copy the volume to other regions, and keep those copies current.',
    async (admin, name, flags) => {
      const maxLagMs = flags.maxLag === undefined ? null : maxLagOf(flags.maxLag);
      const regions = [...new Set(flags.to)];
      for (const to of regions) {
        const lines = admin.lines('POST /-/global/NAME', { names: [name], body: { to, maxLagMs } });
        const status = await resultOf(context, printableLine(`Copying ${name} to ${to}`), lines);
        // The last status lists every region, so the JSON is one document.
        if (flags.json !== true || to === regions.at(-1))
          print(flags, status, () => `Region ${to} now follows ${name}, and serves its clients.\n`);
      }
    },
  )
    .requiredOption(
      '--to <REGION>',
      'a secondary region, as named in --peer-region; can be repeated',
      (region: string, earlier: readonly string[] = []) => [...earlier, region],
    )
    .option(
      '--max-lag <DURATION>',
      'stop writes while one of these regions is further behind than this, such as 5s',
    );

  command('status', 'Show the roles, the lag and the last contact.')
    .argument('[VOLUME]', 'show only this volume')
    .action(async (name: string | undefined, flags: GlobalFlags) => {
      if (name !== undefined) checkVolume(name);
      const admin = new AdminClient(await locate(targetOf(flags, context)));
      const names = name === undefined ? (await admin.call('GET /-/global')).volumes : [name];
      const volumes = await Promise.all(
        names.map((one) => admin.call('GET /-/global/NAME', { names: [one] })),
      );
      print(flags, name === undefined ? { volumes } : volumes[0], () =>
        volumes.length === 0
          ? 'No volume is replicated to another region. Begin with `tidemark global add VOLUME --to REGION`.\n'
          : globalText(printableFields(volumes), context.style),
      );
    });

  sub('verify', 'Compare every page of all regions, without blocking any.', async (admin, name, flags) => {
    const result = await resultOf(
      context,
      `Verifying ${name}`,
      admin.lines('POST /-/global/NAME/verify', { names: [name], body: { region: flags.region ?? null } }),
    );
    print(flags, result, verifiedText);
    if (result.differingPages > 0) context.setExitCode(EXIT_FAILURE);
  }).option('--region <REGION>', 'compare this region only with that one');

  sub(
    'switchover',
    'Make another region the primary region, without losing a commit.',
    async (admin, name, flags) => {
      const to = flags.to as string;
      if (!(await isWanted(flags, `Make ${to} the primary region of ${name}?`))) return;
      print(
        flags,
        await admin.call('POST /-/global/NAME/switchover', { names: [name], body: { to } }, NO_TIMEOUT),
        primaryText,
      );
    },
  )
    .requiredOption('--to <REGION>', 'the new primary region')
    .option(...YES);

  sub(
    'promote',
    'Make this region the primary region, even if the current one is lost.',
    async (admin, name, flags) => {
      const keyGap = flags.keyGap === undefined ? {} : { keyGap: wholeNumber(0)(flags.keyGap) };
      const body = { allowDataLoss: flags.allowDataLoss === true, force: flags.force === true, ...keyGap };
      const loss = body.allowDataLoss ? ', without the commits that have not arrived here' : '';
      if (!(await isWanted(flags, `Make this the primary region of ${name}${loss}?`))) return;
      const { maxLagMs, role, region, otherRegion } = await admin.call('GET /-/global/NAME', {
        names: [name],
      });
      if (role === 'primary')
        context.stderr.write(
          `${printableLine(`Region ${region} is already the primary. To promote ${otherRegion}, send this command there.`)}\n`,
        );
      if (body.allowDataLoss && maxLagMs !== null && role === 'secondary')
        context.stderr.write(
          `Waiting about ${Math.ceil(maxLagMs / 1_000)} s, until the old primary region must have stopped writing (--max-lag).\n`,
        );
      const result = await admin.call('POST /-/global/NAME/promote', { names: [name], body }, NO_TIMEOUT);
      for (const warning of result.warnings ?? []) context.stderr.write(`${printableLine(warning)}\n`);
      print(flags, result, primaryText);
    },
  )
    .option(
      '--allow-data-loss',
      'do not wait for the primary region; without this flag, the command is a switchover',
    )
    .option('--key-gap <N>', 'advance every AUTOINCREMENT counter by this much; default 1000000')
    .option(
      '--force',
      'promote even if another region has more commits, or --max-lag may not be enforced yet',
    )
    .option(...YES);

  sub(
    'detach',
    'End the replication to a region. Its copy becomes an independent volume.',
    async (admin, name, flags) => {
      const { region = null } = flags;
      const question =
        region === null
          ? `End the replication of ${name}, and make both copies writable?`
          : `Detach region ${region} from ${name}, and make its copy an independent, writable volume?`;
      if (!(await isWanted(flags, question))) return;
      const body = { force: flags.force === true, region };
      print(
        flags,
        await admin.call('POST /-/global/NAME/detach', { names: [name], body }, NO_TIMEOUT),
        (result) => detachedText(result, region),
      );
    },
  )
    .option('--region <REGION>', 'the region to detach; required if the volume is in more than two')
    .option('--force', 'detach even without contact; two regions may then accept writes')
    .option(...YES);
}

function maxLagOf(text: string): number {
  const maxLagMs = /^\d+$/.test(text) ? 0 : Math.round(durationMs(text));
  if (maxLagMs >= MIN_MAX_LAG_MS && maxLagMs <= MAX_MAX_LAG_MS) return maxLagMs;
  throw badRequest('--max-lag must be a duration between 1s and 1h, such as 5s');
}

/** Shows the progress on stderr, and returns the result. */
async function resultOf<End extends { readonly kind: 'end' }>(
  { stderr }: CliContext,
  label: string,
  lines: AsyncIterable<({ readonly kind: 'progress' } & PageProgress) | End>,
): Promise<Omit<End, 'kind'>> {
  const bar = new ProgressBar(stderr, label, 'bytes');
  let loggedAtMs = performance.now();
  using _ = deferred(() => bar.clear());
  for await (const line of lines) {
    if (line.kind === 'end') {
      const { kind: _, ...result } = line;
      return result;
    }
    bar.update(line.donePages * PAGE_SIZE_BYTES, line.totalPages * PAGE_SIZE_BYTES);
    if (stderr.isTTY === true || performance.now() - loggedAtMs < LOGGED_PROGRESS_MS) continue;
    stderr.write(`${label}: ${Math.floor((100 * line.donePages) / line.totalPages)}%\n`);
    loggedAtMs = performance.now();
  }
  throw endedBefore('its result', 'OUTCOME_UNKNOWN', 'Run `tidemark global status` before you retry.');
}
