/** The `tidemark` command: runs a subcommand, and turns its outcome into an exit code. */
import { fileURLToPath } from 'node:url';
import { Command, CommanderError } from 'commander';
import { BUILD_VERSION } from '../src/adapters/build-info.ts';
import { isTidemarkError } from '../src/base/errors.ts';
import { addCommands } from './command-groups.ts';
import { COMMAND_FEATURES } from './features/list.ts';
import type { CliContext } from './terminal/context.ts';
import { EXIT_FAILURE, EXIT_OK, EXIT_USAGE, errorBody, errorText } from './terminal/exit.ts';
import { styleFor } from './terminal/style.ts';
import { checkArguments } from './text/arguments.ts';
import { printable, printableJson } from './terminal/width.ts';

let mustFinish = false;
const context: CliContext = {
  stdin: process.stdin,
  stdout: process.stdout,
  stderr: process.stderr,
  env: process.env,
  commandPath: fileURLToPath(new URL('./main.js', import.meta.url)),
  style: styleFor(process.stdout.isTTY === true, process.env),
  errorStyle: styleFor(process.stderr.isTTY === true, process.env),
  setExitCode: (code) => {
    process.exitCode = code;
  },
  finishWithoutReader: () => {
    mustFinish = true;
  },
};

const program = new Command('tidemark')
  .description('A distributed SQL database: SQLite over a log-structured quorum store.')
  .version(BUILD_VERSION)
  .showHelpAfterError('(see --help)')
  .configureOutput({ outputError: (text, write) => write(printable(text)) })
  .exitOverride();

const [, , word] = process.argv;
if (word !== '--version') await addCommands(program, context, COMMAND_FEATURES, word);
overrideExits(program);

// A closed pipe (`| head`) is not a failure, but it must not hide one or interrupt important work.
for (const stream of [process.stdout, process.stderr]) {
  stream.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code !== 'EPIPE') throw error;
    if (!mustFinish) process.exit();
  });
}

try {
  checkArguments(process.argv);
  await program.parseAsync();
} catch (error) {
  process.exitCode = report(error);
}
// An explicit exit keeps a lingering socket or a library's timer from holding the process open.
process.stdout.write('', () => process.exit());

function report(error: unknown): number {
  // Commander has already printed the message.
  if (error instanceof CommanderError) return error.exitCode === 0 ? EXIT_OK : EXIT_USAGE;
  if (process.argv.includes('--json')) {
    process.stderr.write(`${printableJson({ error: errorBody(error) })}\n`);
  } else {
    process.stderr.write(errorText(error, context.errorStyle));
  }
  return isTidemarkError(error, 'BAD_REQUEST') ? EXIT_USAGE : EXIT_FAILURE;
}

/** Applies `exitOverride` to every subcommand, because subcommands do not inherit it. */
function overrideExits(command: Command): void {
  for (const sub of command.commands) {
    sub.exitOverride();
    overrideExits(sub);
  }
}
