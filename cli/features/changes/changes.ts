/** `tidemark changes` prints a volume's change stream (docs/guides/changes.md). */
import { fdatasync, fstatSync } from 'node:fs';
import { access, constants, readFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { type Command, Option } from 'commander';
import { parseCursor } from '../../../compute-node/features/changes/format/cursor.ts';
import { goneIs } from '../../../src/adapters/file-errors.ts';
import { badRequest, type TidemarkError } from '../../../src/base/errors.ts';
import { type ChangesQuery, followChanges } from '../../../client/features/changes/remote.ts';
import { checkVolume } from '../../../client/remote/target.ts';
import type { CliContext, OutputStream } from '../../terminal/context.ts';
import { EXIT_INTERRUPTED, EXIT_OK } from '../../terminal/exit.ts';
import { PipedCommand } from './piped-command.ts';
import { printable, printableJsonText } from '../../terminal/width.ts';
import { writeWhole } from '../../text/write-file.ts';
import { collect } from '../../commands/repeated-option.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { locate } from '../../../client/remote/locate.ts';

interface ChangesFlags extends TargetFlags, Omit<ChangesQuery, 'with-schema'> {
  readonly cursorFile?: string;
  readonly format: string;
  readonly withSchema?: boolean;
  readonly pipeTo?: string;
}

/** After a signal, the command waits this long for its output to be read, so that it can save the cursor. */
const EXIT_TIMEOUT_MS = 2_000;

export function addChangesCommand(program: Command, context: CliContext): void {
  targetCommand(program, 'changes')
    .description('Stream the row and schema changes of a volume, one JSON object per line.')
    .argument('[VOLUME]', 'the volume (default: the one in the URL, or main)')
    .option('--snapshot', 'begin with all rows')
    .option('--from <CURSOR|WHEN>', 'start after a cursor or a point in time, such as -15m (default: now)')
    .option('--table <NAME>', 'stream only this table; may be repeated', collect)
    .option('--cursor-file <FILE>', 'keep the cursor in this file, and resume from it if it exists')
    .option(
      '--pipe-to <COMMAND>',
      'run COMMAND on each batch of lines, and save the cursor once it has succeeded',
    )
    .option('--net', 'when behind, merge the waiting commits into one')
    .addOption(
      new Option('--format <FORMAT>', 'format of the lines')
        .choices(['tidemark', 'debezium'])
        .default('tidemark'),
    )
    .option('--with-schema', 'with --format debezium, add Kafka Connect’s schema to each line')
    .option('--keyed', 'with --format debezium, print the key, a tab and the value')
    .option('--tombstones', 'with --keyed, print the key without a value after each delete')
    .action((volume: string | undefined, flags: ChangesFlags) => printChanges(volume, flags, context));
}

async function printChanges(
  name: string | undefined,
  flags: ChangesFlags,
  context: CliContext,
): Promise<void> {
  const { snapshot, table, net, format, withSchema, keyed, tombstones, pipeTo } = flags;
  if (format !== 'debezium' && (withSchema === true || keyed === true))
    throw badRequest('--with-schema and --keyed need --format debezium');
  if (tombstones === true && keyed !== true) throw badRequest('--tombstones needs --keyed');
  if (flags.cursorFile !== undefined && pipeTo === undefined) refusePipe(context.stdout);
  const target = await locate(targetOf(flags, context));
  const volume = name ?? target.volume;
  checkVolume(volume);
  const file = flags.cursorFile === undefined ? null : new CursorFile(flags.cursorFile, context.stdout);
  const from = (await file?.read()) ?? flags.from;
  const query = { from, snapshot, table, net, format, 'with-schema': withSchema, keyed, tombstones };
  const command = pipeTo === undefined ? null : new PipedCommand(pipeTo, (cursor) => file?.save(cursor));
  const onReconnect = ({ message }: TidemarkError): void =>
    void context.stderr.write(`${printable(message)}; reconnecting\n`);

  let printing = Promise.resolve();
  let isExiting = false;
  const exit = (signal: NodeJS.Signals): void => {
    isExiting = true;
    command?.abandon();
    const code = signal === 'SIGINT' ? EXIT_INTERRUPTED : EXIT_OK;
    setTimeout(() => process.exit(code), EXIT_TIMEOUT_MS);
    printing
      .then(() => file?.saved())
      .then(
        () => process.exit(code),
        () => undefined,
      );
  };
  process.once('SIGINT', exit).once('SIGTERM', exit);
  try {
    for await (const { text, cursor } of followChanges(target, volume, query, onReconnect)) {
      if (isExiting) return;
      printing =
        command?.write(printableJsonText(text), cursor) ??
        flush(context.stdout, text).then(() => file?.save(cursor));
      await printing;
    }
  } finally {
    await (command?.flush() ?? Promise.resolve()).finally(() => file?.saved());
  }
}

/** Lines in a pipe are lost with their reader, and the cursor would already have passed them. */
function refusePipe(stdout: OutputStream): void {
  const { fd } = stdout as { readonly fd?: number };
  const stats = fd === undefined ? null : fstatSync(fd);
  if (stats === null || !(stats.isFIFO() || stats.isSocket())) return;
  throw badRequest(
    '--cursor-file cannot be used with a pipe, because its reader confirms nothing and may lose changes',
    {
      nextStep:
        "Pass the consumer as --pipe-to 'COMMAND', or append the output to a file. A consumer can also store each cursor itself, and pass it to --from.",
    },
  );
}

function flush(stdout: OutputStream, text: string): Promise<void> {
  if (text === '') return Promise.resolve();
  // A reader that has gone away ends the process, so the promise need not settle then.
  return new Promise((resolve) => stdout.write(printableJsonText(text), (error) => error ?? resolve()));
}

/** Holds a cursor whose lines have left this process. It is saved in the background, the newest one first. */
class CursorFile {
  readonly #path: string;
  readonly #stdout: OutputStream;
  #newest: string | undefined;
  #written: string | undefined;
  #saving = Promise.resolve();
  #failure: unknown = null;

  constructor(path: string, stdout: OutputStream) {
    this.#path = path;
    this.#stdout = stdout;
  }

  /** Returns undefined if the file does not exist yet. */
  async read(): Promise<string | undefined> {
    await access(dirname(this.#path), constants.W_OK);
    const text = await readFile(this.#path, 'utf8').catch(goneIs(undefined));
    if (typeof text !== 'string') return undefined;
    if (parseCursor(text.trim()) !== null) return text.trim();
    throw badRequest(`${this.#path} does not contain a cursor`, {
      nextStep: 'Choose another file, or delete this one to start again.',
    });
  }

  /** Throws if an earlier cursor could not be saved. */
  save(cursor: string | undefined): void {
    if (this.#failure !== null) throw this.#failure;
    if (cursor === this.#newest) return;
    this.#newest = cursor;
    this.#saving = this.#saving
      .then(() => this.#write())
      .catch((error: unknown) => {
        this.#failure = error;
      });
  }

  async saved(): Promise<void> {
    await this.#saving;
    if (this.#failure !== null) throw this.#failure;
  }

  async #write(): Promise<void> {
    const cursor = this.#newest;
    if (cursor === this.#written) return;
    // If the output is a file, its lines must survive a power cut before the cursor does.
    const { fd } = this.#stdout as { readonly fd?: number };
    if (fd !== undefined) await new Promise((resolve) => fdatasync(fd, resolve));
    await writeWhole(this.#path, (handle) => handle.writeFile(`${cursor}\n`));
    this.#written = cursor;
  }
}
