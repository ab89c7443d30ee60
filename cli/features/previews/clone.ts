/** `tidemark clone --reset` replaces a clone under its URL, and `--mask` makes a copy without sensitive values. */
import type { Command } from 'commander';
import { PreviewsClient } from '../../../client/features/previews/previews.ts';
import { readScript } from '../../../client/text/text-file.ts';
import type { Preview } from '../../../compute-node/timelines/api.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { KIB } from '../../../src/base/limits.ts';
import { clone, type CloneFlags, cloneText, prepareClone } from '../../commands/clone.ts';
import { addOptionsBefore, commandAt } from '../../commands/extend.ts';
import { collect } from '../../commands/repeated-option.ts';
import { printResult } from '../../commands/target-options.ts';
import { isConfirmed } from '../../terminal/confirm.ts';
import type { CliContext } from '../../terminal/context.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import { printableLine } from '../../terminal/width.ts';

interface PreviewFlags extends CloneFlags {
  readonly reset?: boolean;
  readonly yes?: boolean;
  readonly mask?: string;
  readonly accept?: string[];
  readonly encoding?: string;
}

/** The mask is a field of a request whose body may have 64 KiB. */
const MAX_MASK_BYTES = 60 * KIB;

export function extendClone(program: Command, context: CliContext): void {
  const command = commandAt(program, 'clone');
  addOptionsBefore(command, '--json', () =>
    command
      .option('--reset', 'if NEW exists and was made from SOURCE, replace it under the same URL')
      .option('--yes', 'reset a volume without an expiry, and skip the confirmation prompt')
      .option(
        '--mask <FILE>',
        'make a full copy instead, and run this SQL on it before any client can connect',
      )
      .option(
        '--accept <TABLE.COLUMN>',
        'place that may keep values which the mask has removed; repeatable',
        collect,
      )
      .option('--encoding <NAME>', "encoding of the mask's file, if it is not UTF-8"),
  );
  command.action(async (source: string, name: string, flags: PreviewFlags) => {
    if (flags.accept !== undefined && flags.mask === undefined) throw badRequest('--accept needs --mask');
    const isPlain = flags.reset !== true && flags.mask === undefined;
    await (isPlain ? clone : preview)(source, name, flags, context);
  });
}

async function preview(
  source: string,
  name: string,
  flags: PreviewFlags,
  context: CliContext,
): Promise<void> {
  const { reset, accept, mask, encoding = null } = flags;
  const { target, expiresInMs } = await prepareClone(source, name, flags, context);
  const client = new PreviewsClient(target);
  const body = { source, name, expiresInMs, backup: flags.backup };
  const question = `Reset volume ${name} to ${source}? Only a backup can restore its rows and its history.`;
  const mustAsk = reset === true && flags.yes !== true && (await client.isPermanent(name));
  if (mustAsk && !(await isConfirmed(context, question))) {
    context.stdout.write('Nothing was reset.\n');
    return;
  }
  const made =
    mask === undefined
      ? await client.reset(body)
      : await maskedClone(client, { ...body, reset, accept, mask: await readMask(mask, encoding) }, context);
  const words = {
    ...(made.wasReset && { verb: 'was reset, and is' }),
    ...(mask !== undefined && { kind: 'a masked copy', relation: 'cannot be merged into' }),
  };
  printResult(context, flags, made, await cloneText(target, name, made, words));
  for (const warning of made.warnings ?? []) context.stderr.write(`Warning: ${printableLine(warning)}\n`);
}

async function readMask(path: string, encoding: string | null): Promise<string> {
  let sql = '';
  for await (const text of readScript(path, encoding)) {
    sql += text;
    if (Buffer.byteLength(JSON.stringify(sql)) <= MAX_MASK_BYTES) continue;
    throw new TidemarkError(
      'TOO_LARGE',
      `${path} exceeds the ${formatBytes(MAX_MASK_BYTES)} that a mask may have`,
      {
        nextStep: 'Compute the replacements in SQL instead of listing them.',
      },
    );
  }
  return sql;
}

function maskedClone(
  client: PreviewsClient,
  body: Parameters<PreviewsClient['mask']>[0],
  { stderr }: CliContext,
): Promise<Preview> {
  const barOf = (phase: string) => new ProgressBar(stderr, `${phase} ${body.name}`, 'bytes');
  const bars = { reading: barOf('Copying to'), masking: barOf('Masking'), loading: barOf('Loading') };
  return client
    .mask(body, ({ phase, doneBytes, totalBytes }) => bars[phase].update(doneBytes, totalBytes))
    .finally(() => {
      for (const bar of Object.values(bars)) bar.clear();
    });
}
