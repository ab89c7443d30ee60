/** `tidemark export` copies a volume into a SQLite database file. */
import type { FileHandle } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { locate } from '../../../client/remote/locate.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import { installDatabaseFile } from '../../../src/adapters/replace-database.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import type { CliContext } from '../../terminal/context.ts';
import { formatDuration, ProgressBar } from '../../terminal/progress.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import { refuseExisting, writeWhole } from '../../text/write-file.ts';

interface ExportFlags extends TargetFlags {
  readonly force?: boolean;
  readonly asIs?: boolean;
}

export function addExportCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'export')
    .description('Write a volume or a point in time to a SQLite database file.')
    .argument('<VOLUME[@WHEN]>')
    .argument('<FILE>')
    .option('--force', 'overwrite the file if it exists')
    .option('--as-is', 'export although libSQL must run REINDEX before it can use the file')
    .option('--json', 'print the summary as JSON')
    .action(async (volume: string, file: string, flags: ExportFlags) => {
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

/** Returns the volume as a stream of SQLite file bytes, with its size and LSN if the server sends them. */
async function exportDatabase(
  admin: AdminClient,
  volume: string,
  isAsIs?: boolean,
): Promise<{
  readonly body: AsyncIterable<Buffer>;
  readonly sizeBytes: number | null;
  readonly lsn: number | null;
  /** Those of SQLean's functions that the schema calls. */
  readonly sqleanFunctions: readonly string[];
}> {
  const response = await admin.open(
    'GET /-/volumes/NAME/database',
    { names: [volume], query: { 'as-is': isAsIs } },
    null,
  );
  const {
    'content-length': length,
    'tidemark-lsn': lsn,
    'tidemark-sqlean-functions': functions,
  } = response.headers;
  return {
    body: response as AsyncIterable<Buffer>,
    sizeBytes: length === undefined ? null : Number(length),
    lsn: lsn === undefined ? null : Number(lsn),
    sqleanFunctions: functions === undefined ? [] : String(functions).split(','),
  };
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
