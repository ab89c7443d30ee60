/** `tidemark import` copies a whole SQLite database file into a volume. */
import { basename } from 'node:path';
import { type Command, Option } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { DatabaseFile } from '../../../client/features/import/database-file.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import type { CliContext } from '../../terminal/context.ts';
import { formatDuration, ProgressBar } from '../../terminal/progress.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import {
  targetAndVolume,
  targetCommand,
  type TargetFlags,
  VOLUME_DEFAULT_HELP,
} from '../../commands/target-options.ts';
import { importDatabase } from '../../../client/features/import/transfer.ts';

interface ImportFlags extends TargetFlags {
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
    .action(async (file: string, given: string | undefined, flags: ImportFlags) => {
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
