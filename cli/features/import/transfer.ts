/** `tidemark import` and `tidemark export` copy whole SQLite database files into and out of volumes. */
import { existsSync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { basename, resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { DatabaseFile } from '../../../client/features/import/database-file.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { installDatabaseFile } from '../../../src/adapters/replace-database.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import type { CliContext } from '../../terminal/context.ts';
import { formatDuration, ProgressBar } from '../../terminal/progress.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import { writeWhole } from '../../text/write-file.ts';
import {
  targetAndVolume,
  targetCommand,
  type TargetFlags,
  targetOf,
  VOLUME_DEFAULT_HELP,
} from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';
import { exportDatabase, importDatabase } from '../../../client/features/import/transfer.ts';

interface TransferFlags extends TargetFlags {
  readonly force?: boolean;
  readonly asIs?: boolean;
  readonly partial?: boolean;
  readonly foreignKeys?: 'on' | 'off';
  readonly sqlean?: boolean;
  readonly textIndexes?: 'rebuild' | 'keep';
}

export function addImportCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'import')
    .description('Load a SQLite database file into an empty volume.')
    .argument('<FILE>', 'SQLite database file to import')
    .argument('[VOLUME]', `target volume, created if it does not exist; ${VOLUME_DEFAULT_HELP}`)
    .option(
      '--partial',
      'skip unusable virtual tables but keep their underlying tables; replace broken UTF-16',
    )
    .addOption(
      new Option(
        '--foreign-keys <on|off>',
        'whether the volume enforces foreign keys; needed if the file violates them',
      ).choices(['on', 'off']),
    )
    .option(
      '--sqlean',
      "the schema means SQLean's functions where it calls their names, not the application's own",
    )
    .addOption(
      new Option(
        '--text-indexes <rebuild|keep>',
        'what to do with a full-text index that does not match its content table',
      ).choices(['rebuild', 'keep']),
    )
    .option('--json', 'print the summary as JSON')
    .action(async (file: string, given: string | undefined, flags: TransferFlags) => {
      const [target, volume] = await targetAndVolume(flags, context, given);
      const database = await DatabaseFile.open(file);
      const { sizeBytes } = database;
      const admin = new AdminClient(target);
      const sending = new ProgressBar(context.stderr, `Sending ${basename(file)}`, 'bytes');
      const importing = new ProgressBar(context.stderr, `Importing ${basename(file)}`, 'bytes');
      const startedMs = performance.now();
      try {
        const outcome = await importDatabase(
          admin,
          volume,
          database,
          {
            isPartial: flags.partial,
            foreignKeys: flags.foreignKeys === undefined ? undefined : flags.foreignKeys === 'on',
            usesSqlean: flags.sqlean,
            textIndexes: flags.textIndexes,
          },
          (done, total) => importing.update(done, total),
          (done) => sending.update(done, sizeBytes),
        );
        importing.clear();
        const elapsedMs = performance.now() - startedMs;
        context.stdout.write(
          flags.json === true
            ? `${printableJson({ volume, file, bytes: sizeBytes, ...outcome, elapsedMs: Math.round(elapsedMs) })}\n`
            : `${formatBytes(sizeBytes)} into volume ${volume} in ${formatDuration(elapsedMs)} ` +
                `(${outcome.pages} pages, LSN ${outcome.lsn})\n`,
        );
        if (flags.json === true) return;
        for (const note of outcome.notes) context.stderr.write(`Note: ${printable(note)}\n`);
      } finally {
        sending.clear();
        importing.clear();
        database.close();
      }
    });
}

export function addExportCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'export')
    .description('Write a volume or a point in time to a SQLite database file.')
    .argument('<VOLUME[@WHEN]>')
    .argument('<FILE>')
    .option('--force', 'overwrite the file if it exists')
    .option('--as-is', 'export although libSQL must run REINDEX before it can use the file')
    .option('--json', 'print the summary as JSON')
    .action(async (volume: string, file: string, flags: TransferFlags) => {
      checkVolume(splitPointInTime(volume).name);
      const path = resolve(file);
      if (flags.force !== true) refuseExisting(path);
      const startedMs = performance.now();
      const admin = new AdminClient(await locate(targetOf(flags, context)));
      const { body, sizeBytes, lsn, sqleanFunctions } = await exportDatabase(admin, volume, flags.asIs);
      const bar = new ProgressBar(context.stderr, `Exporting ${volume}`, 'bytes');
      const bytes = await saveDatabase(path, body, sizeBytes, (done) => bar.update(done, sizeBytes)).finally(
        () => bar.clear(),
      );
      const elapsedMs = performance.now() - startedMs;
      context.stdout.write(
        flags.json === true
          ? `${printableJson({ volume, file, bytes, lsn, sqleanFunctions, elapsedMs: Math.round(elapsedMs) })}\n`
          : `${formatBytes(bytes)} into ${printable(file)} in ${formatDuration(elapsedMs)}${lsn === null ? '' : ` (LSN ${lsn})`}\n`,
      );
      if (flags.json === true || sqleanFunctions.length === 0) return;
      const calls = printable(sqleanFunctions.map((name) => `${name}()`).join(', '));
      context.stderr.write(
        `Note: the schema calls ${calls}. Load the SQLean extension in programs that use this file, and import it with --sqlean.\n`,
      );
    });
}

export function refuseExisting(path: string): void {
  if (existsSync(path)) {
    throw new TidemarkError('IO_ERROR', `${path} already exists`, {
      nextStep: 'Add --force to overwrite it.',
    });
  }
}

async function saveDatabase(
  path: string,
  body: AsyncIterable<Buffer>,
  sizeBytes: number | null,
  onProgress: (doneBytes: number) => void,
): Promise<number> {
  const fill = async (file: FileHandle): Promise<number> => {
    let bytes = 0;
    for await (const chunk of body) {
      await file.writeFile(chunk);
      bytes += chunk.length;
      onProgress(bytes);
    }
    if (sizeBytes === null || bytes === sizeBytes) return bytes;
    throw new TidemarkError('UNAVAILABLE', `the export ended after ${bytes} of ${sizeBytes} bytes`, {
      nextStep: 'No partial file was left. Run the export again.',
    });
  };
  try {
    return await writeWhole(path, fill, installDatabaseFile);
  } catch (cause) {
    if (cause instanceof TidemarkError) throw cause;
    throw new TidemarkError(
      'IO_ERROR',
      `cannot write ${path}: ${cause instanceof Error ? cause.message : cause}`,
      {
        cause,
        nextStep:
          'No partial file was left. Check that the compute node is running and that the disk has free space.',
      },
    );
  }
}
