/** `tidemark salvage` reads the disks of a cluster that no longer opens, and writes a backup store (../salvage/). */
import { relative, resolve, sep } from 'node:path';
import type { Command } from 'commander';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { parseNodeList } from '../../../src/register/node-list.ts';
import { addSharedFlags, resolveSharedSettings } from '../../process/settings.ts';
import { openMutualTls, TLS_SETTINGS } from '../../process/tls-settings.ts';
import { countsOf, outcomeLines, type SalvageOutcome, summaryLine } from './report.ts';
import type { SalvageProgress, SalvageResult } from './salvage.ts';
import type { CliContext, OutputStream } from '../../terminal/context.ts';
import { EXIT_FAILURE } from '../../terminal/exit.ts';
import { ProgressBar } from '../../terminal/progress.ts';
import { printable, printableJson } from '../../terminal/width.ts';
import { type BackupFlags, interruptible, mastersOf } from '../backup/backup-options.ts';

interface SalvageFlags extends BackupFlags {
  readonly nodes?: string;
  readonly data?: readonly string[];
  readonly to: string;
  readonly stoppedTogether?: boolean;
}

/** Where the output is no terminal, progress takes a line this often. */
const PROGRESS_LINE_MS = 5_000;

export function addSalvageCommand(program: Command, context: CliContext): void {
  const command = program
    .command('salvage')
    .description(
      'Read the disks of a cluster that no longer opens, and write what they still have to a new backup store.',
    )
    .option('--nodes <LIST>', 'running storage nodes to read, however few: az1-a=az1@host:7100,…')
    .option('--data <DIR...>', 'data directories of stopped storage nodes, or of `tidemark up` or open()')
    .requiredOption(
      '--to <URL>',
      'store to write, which has no backups yet: a directory or s3://BUCKET/PREFIX',
    )
    .option('--stopped-together', 'declare that no disk is an older image, which large volumes may need')
    .option(
      '--encryption-key-file <FILE>',
      'file with the master key of encrypted disks, which also encrypts the store (TIDEMARK_ENCRYPTION_KEY_FILE)',
    )
    .option(
      '--encryption-key-command <CMD>',
      'command that prints the master key, as an alternative to a key file (TIDEMARK_ENCRYPTION_KEY_COMMAND)',
    )
    .option('--json', 'print JSON')
    .action(async (flags: SalvageFlags) => {
      context.finishWithoutReader();
      const startedMs = performance.now();
      const result = await interruptible((signal) => run(flags, context, signal));
      report(result, flags, context, Math.round(performance.now() - startedMs));
    });
  addSharedFlags(command, TLS_SETTINGS);
}

async function run(flags: SalvageFlags, context: CliContext, signal: AbortSignal): Promise<SalvageResult> {
  const { data = [] } = flags;
  const nodes = flags.nodes === undefined ? [] : parseNodeList(flags.nodes);
  if (nodes.length + data.length === 0) {
    throw badRequest('there are no disks to read', {
      nextStep:
        'List running storage nodes with --nodes, or give the directories of stopped ones with --data.',
    });
  }
  const { kind, url } = parseLocation(flags.to);
  const around = data.find(
    (path) => kind === 'directory' && relative(resolve(path), url).split(sep)[0] !== '..',
  );
  if (around !== undefined) {
    throw badRequest(`${url} is inside ${around}, which a salvage does not change`, {
      nextStep: 'Specify another directory with --to.',
    });
  }
  const { openArchive } = await import('../../../compute-node/features/backup/archive/archive.ts');
  const { OpenDisks } = await import('./open-disks.ts');
  const { requireEmpty, salvage } = await import('./salvage.ts');
  const keys = await mastersOf(flags, context);
  const { archive } = await openArchive(url, keys);
  const progress = new Progress(context.stderr);
  const onProgress = (step: SalvageProgress): void => progress.show(step);
  const onOutcome = (outcome: SalvageOutcome): void => {
    if (flags.json === true) return;
    progress.clear();
    context.stdout.write(outcomeLines(outcome));
  };
  const opened = new OpenDisks({ keys, signal, onProgress });
  try {
    await requireEmpty(archive);
    if (nodes.length > 0)
      await opened.addNodes(
        nodes,
        await openMutualTls(resolveSharedSettings(TLS_SETTINGS, flags, context.env), silentLogger),
      );
    if (data.length > 0) await opened.addDirectories(data);
    const { disks, unread } = opened;
    const haveStoppedTogether = flags.stoppedTogether === true;
    return await salvage({ disks, unread, archive, haveStoppedTogether, onProgress, onOutcome });
  } finally {
    progress.clear();
    await opened.close();
    archive.store.close();
  }
}

function report(result: SalvageResult, flags: SalvageFlags, context: CliContext, elapsedMs: number): void {
  const { volumes, disks, unread, mayLackMetadata } = result;
  const counts = countsOf(volumes);
  if (counts.failed) context.setExitCode(EXIT_FAILURE);
  const notes = [
    ...unread.map(({ name, why }) => `${name} was not read: ${why}`),
    mayLackMetadata &&
      'fewer than three intact disks have the metadata, so bound tokens must be issued again, and recent volumes, drops, settings and blocks may be missing',
    counts.failed && 'more disks may recover the volumes that failed; see also --stopped-together',
    'these disks show nothing that happened after they were last in use',
  ].filter((note) => typeof note === 'string');
  if (flags.json === true) {
    context.stdout.write(`${printableJson({ ...result, counts, notes, elapsedMs })}\n`);
    return;
  }
  context.stdout.write(summaryLine(volumes, disks.length, elapsedMs));
  for (const note of notes) context.stderr.write(`Note: ${printable(note)}\n`);
  if (counts.salvaged) {
    const restore = `tidemark restore ${printable(flags.to)}`;
    context.stderr.write(
      `Next: \`${restore} '*'\` fills a new cluster, and \`${restore} VOLUME --file FILE\` makes a file.\n`,
    );
  }
}

/** Shows a bar on a terminal, and occasional lines elsewhere. */
class Progress {
  readonly #stderr: OutputStream;
  #bar: { readonly what: string; readonly drawn: ProgressBar } | null = null;
  #lineAtMs = performance.now();

  constructor(stderr: OutputStream) {
    this.#stderr = stderr;
  }

  show({ what, unit, done, total }: SalvageProgress): void {
    if (this.#bar?.what !== what) {
      this.clear();
      this.#bar = { what, drawn: new ProgressBar(this.#stderr, what, unit) };
    }
    this.#bar.drawn.update(done, total);
    if (this.#stderr.isTTY === true || performance.now() < this.#lineAtMs + PROGRESS_LINE_MS) return;
    this.#lineAtMs = performance.now();
    const amount = unit === 'bytes' ? formatBytes : String;
    this.#stderr.write(`${printable(what)}: ${amount(done)} of ${amount(total)}\n`);
  }

  clear(): void {
    this.#bar?.drawn.clear();
  }
}
