/** `tidemark diff` compares two points in time and outputs text, JSON, Markdown or a SQLite changeset. */
import { existsSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { type Compared, DifferencesClient } from '../../../client/features/diff/differences.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { DiffText } from './differences-report.ts';
import { diffMarkdown } from './markdown-report.ts';
import { type CliContext, paced } from '../../terminal/context.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import { writeWhole } from '../../text/write-file.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';

interface DiffFlags extends TargetFlags {
  readonly table?: string;
  readonly markdown?: boolean;
  readonly changeset?: string;
  readonly force?: boolean;
}

export function addDiffCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'diff')
    .description('Show the row and schema changes between two volumes or points in time.')
    .argument('<FROM[@WHEN]>', 'volume or point in time: main, main@-15m, main@lsn:123, main@SNAPSHOT')
    .argument('<TO[@WHEN]>', 'the same volume, a clone of it, or the volume that it was cloned from')
    .option('--table <NAME>', 'compare only this table')
    .option('--json', 'print one JSON object per line')
    .addOption(
      new Option('--markdown', 'print a summary for a comment, without the values of rows').conflicts([
        'json',
        'changeset',
      ]),
    )
    .option('--changeset <FILE>', 'write a changeset in the format of SQLite’s session extension')
    .option('--force', 'overwrite the file if it exists')
    .action(async (from: string, to: string, flags: DiffFlags) => {
      for (const text of [from, to]) checkVolume(splitPointInTime(text).name);
      const compared: Compared = { from, to, ...(flags.table === undefined ? {} : { table: flags.table }) };
      const client = new DifferencesClient(targetOf(flags, context));
      if (flags.markdown === true)
        context.stdout.write(diffMarkdown(from, to, await client.summary(compared)));
      else if (flags.changeset === undefined) await show(client, compared, flags.json === true, context);
      else await save(client, compared, flags.changeset, flags, context);
    });
}

async function show(
  client: DifferencesClient,
  compared: Compared,
  isJson: boolean,
  context: CliContext,
): Promise<void> {
  const write = paced(context.stdout);
  const text = new DiffText(context.style);
  for await (const event of client.diff(compared)) {
    if (isJson) await write(`${printableJson(event)}\n`);
    else await write(event.kind === 'end' ? text.end() : text.linesOf(event));
  }
}

async function save(
  client: DifferencesClient,
  compared: Compared,
  file: string,
  { force, json }: DiffFlags,
  context: CliContext,
): Promise<void> {
  const { bytes, rows } = await client.changeset(compared);
  if (force !== true && existsSync(file))
    throw new TidemarkError('IO_ERROR', `${file} already exists`, {
      nextStep: 'Choose another file, or add --force to overwrite it.',
    });
  await writeWhole(file, (handle) => handle.writeFile(bytes)).catch((cause: Error) => {
    throw new TidemarkError('IO_ERROR', `cannot write ${file}: ${cause.message}`, {
      cause,
      nextStep: 'Choose a writable location.',
    });
  });
  if (json === true) {
    const summary = { ...compared, file, bytes: bytes.length, rows };
    context.stdout.write(`${printableJson(summary)}\n`);
    return;
  }
  context.stdout.write(`Wrote ${rows} changed rows to ${printable(file)} (${formatBytes(bytes.length)})\n`);
}
