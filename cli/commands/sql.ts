/** `tidemark sql` runs the SQL shell interactively, on a script from stdin, or on `-e` arguments. */
import type { Command } from 'commander';
import type { SqlClient } from '../../compute-node/sql-client/sql-client.ts';
import { deferred } from '../../src/base/cleanup.ts';
import { badRequest, type TidemarkError } from '../../src/base/errors.ts';
import { HranaSqlClient } from '../../client/remote/hrana-client.ts';
import type { Target } from '../../client/remote/target.ts';
import { type CliContext, paced } from '../terminal/context.ts';
import { EXIT_FAILURE, EXIT_INTERRUPTED } from '../terminal/exit.ts';
import { defaultHistoryPath, History } from '../shell/history.ts';
import { MODES, type Mode } from '../shell/render/renderer.ts';
import { Shell } from '../shell/shell.ts';
import type { Dialect, Settings, ShellFeature } from '../shell/state.ts';
import { encodingNamed } from '../../client/text/text-reader.ts';
import { streamScript } from '../../client/text/text-file.ts';
import { collect } from './repeated-option.ts';
import { addShellOptions, type ShellFlags } from './shell-options.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { locate, locatePlace, printedUrl } from '../../client/remote/locate.ts';
import { unescapeBlanks } from '../text/words.ts';

export interface SqlFlags extends TargetFlags, ShellFlags {
  readonly execute: readonly string[];
}

interface PatternFlags extends SqlFlags {
  readonly jobs?: number;
  readonly yes?: boolean;
}

/** A `*` after a `?` belongs to the token in a URL. */
const PATTERN = /^[^?]*\*/;

/** No volume, pattern or URL has a blank or a semicolon after its first word, or begins with a dot. */
const IS_SQL = /^\s*(?:[a-z]+(?:\s+\S|[;(])|\.[a-z])/i;

/** A shell has the commands of a dialect, or else the core's and those of the features. */
interface ShellKind {
  readonly dialect?: Dialect;
  readonly features?: readonly ShellFeature[];
}

type ShellSetup = ShellFlags & ShellKind;

/** Matches scripts that may write. False positives are possible, such as a keyword inside a string. */
const MAY_WRITE =
  /\b(?:insert|update|delete|replace\s+into|create|drop|alter|backtrack|vacuum|analyze|reindex)\b|^\s*\.(?:im|r|dump.*>)/im;

export function addSqlCommand(
  program: Command,
  context: CliContext,
  features: readonly ShellFeature[],
): void {
  const command = program
    .command('sql')
    .description('Open a SQL shell on a volume. If stdin is not a terminal, run the SQL from stdin.')
    .argument(
      '[VOLUME]',
      "volume, point in time, URL or pattern: dev, main@-15m, http://127.0.0.1:8080/dev/, 'tenant-*'",
    )
    .option('-e, --execute <SQL>', 'run this SQL and exit; can be repeated', collect, [])
    .option('--jobs <N>', 'with a pattern: volumes to run the statement on at once (default 4)', Number)
    .option('-y, --yes', 'with a pattern: do not ask before a statement that writes');
  addShellOptions(addTargetOptions(command)).action(
    async (place: string | undefined, flags: PatternFlags) => {
      if (place !== undefined && IS_SQL.test(place)) {
        throw badRequest('the argument names the volume, but it looks like SQL', {
          nextStep: 'Put -e before the SQL, as in: tidemark sql main -e "SELECT 1"',
        });
      }
      const here = targetOf(flags, context);
      if (place !== undefined && PATTERN.test(place))
        await runOnMany(context, await locate(here), place, flags);
      else await runShell(context, await locatePlace(place, here), flags, { features });
    },
  );
}

async function runOnMany(
  context: CliContext,
  target: Target,
  place: string,
  flags: PatternFlags,
): Promise<void> {
  const { runOnPattern } = await import('../shell/many/run-on-pattern.ts');
  let piped = '';
  if (flags.execute.length === 0 && context.stdin.isTTY !== true)
    for await (const text of stdinText(context, flags)) piped += text;
  await runOnPattern(context, {
    target,
    place,
    scripts: [...flags.execute, piped],
    jobs: flags.jobs,
    isConfirmed: flags.yes === true,
    mode: modeOf(flags),
    headers: flags.headers !== false,
    separator: flags.separator === undefined ? undefined : unescapeBlanks(flags.separator),
  });
}

/** Runs the statements after `-e`, or else those from stdin or from the user. */
export function runShell(
  context: CliContext,
  target: Target,
  given: SqlFlags,
  kind: ShellKind,
): Promise<void> {
  const flags = { ...given, ...kind };
  if (flags.execute.length > 0) {
    const script = flags.execute.map((text) => (/;\s*$|^\s*\./.test(text) ? `${text}\n` : `${text};\n`));
    return runShellScript(context, target, flags, script, null);
  }
  if (context.stdin.isTTY === true) return runShellInteractive(context, target, flags);
  return runShellScript(context, target, flags, stdinText(context, flags), null);
}

/**
 * Runs a script and sets the exit code to 1 if anything failed, or 130 if it was interrupted. Resolving
 * `stopped` has the same effect as Ctrl-C.
 */
export async function runShellScript(
  context: CliContext,
  target: Target,
  flags: ShellSetup,
  script: AsyncIterable<string> | Iterable<string>,
  name: string | null,
  stopped?: Promise<void>,
): Promise<void> {
  const shell = await openShell(context, target, flags, false);
  let isInterrupted = false;
  const onInterrupt = (): void => {
    if (isInterrupted) process.exit(EXIT_INTERRUPTED);
    isInterrupted = true;
    shell.isQuitting = true;
    void shell.interrupt();
    // The shell may be waiting for more input.
    context.stdin.destroy();
  };
  let mayWrite = false;
  const look = (text: string): void => {
    mayWrite ||= MAY_WRITE.test(text);
    if (mayWrite) context.finishWithoutReader();
  };
  if (Array.isArray(script)) script.forEach(look);
  async function* watched(): AsyncGenerator<string> {
    for await (const text of script) {
      look(text);
      yield text;
    }
  }
  process.on('SIGINT', onInterrupt);
  void stopped?.then(() => {
    if (!isInterrupted) onInterrupt();
  });
  try {
    const isComplete = await shell.runScript(watched(), name);
    if (isComplete && mayWrite && !shell.isQuitting && !shell.client.isAutocommit) throw leftOpen();
  } catch (error) {
    await shell.failWith(error, null);
  } finally {
    process.removeListener('SIGINT', onInterrupt);
    shell.close();
  }
  if (isInterrupted) context.setExitCode(EXIT_INTERRUPTED);
  else if (shell.exitCode !== 0) context.setExitCode(shell.exitCode);
  else if (shell.hasFailed) context.setExitCode(EXIT_FAILURE);
}

/** A truncated script, such as half a dump, must not appear to have loaded successfully. */
function leftOpen(): TidemarkError {
  return badRequest('the script ended inside a transaction, which was rolled back', {
    nextStep: 'Check that the script is complete, and end the transaction with COMMIT or ROLLBACK.',
  });
}

/** Runs the interactive shell until the user quits or `stopped` resolves. */
export async function runShellInteractive(
  context: CliContext,
  target: Target,
  flags: ShellSetup,
  stopped?: Promise<void>,
): Promise<void> {
  const shell = await openShell(context, target, flags, true);
  const { runInteractive } = await import('../shell/interactive.ts');
  const { bold, dim } = context.style;
  using _ = deferred(() => shell.close());
  await runInteractive({
    shell,
    history: new History(flags.history ?? defaultHistoryPath(context.env)),
    input: context.stdin,
    output: context.stdout,
    greeting: `${flags.dialect?.name ?? `${bold('Tidemark')} at`} ${await printedUrl(target, target.volume)}   ${dim('.help lists commands, Ctrl-D exits')}\n`,
    ...(stopped === undefined ? {} : { stopped }),
  });
  if (shell.exitCode !== 0) context.setExitCode(shell.exitCode);
}

export async function* stdinText(context: CliContext, flags: ShellFlags): AsyncGenerator<string> {
  try {
    yield* streamScript(context.stdin, encodingOf(flags));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_STREAM_PREMATURE_CLOSE') throw error;
  }
}

async function openShell(
  context: CliContext,
  target: Target,
  flags: ShellSetup,
  isInteractive: boolean,
): Promise<Shell> {
  const { dialect, features = [] } = flags;
  const connect =
    dialect?.connect ??
    ((where: Target): Promise<SqlClient> => HranaSqlClient.open(where, { keepsSettings: true }));
  const settings: Partial<Settings> = {
    mode: modeOf(flags),
    headers: flags.headers !== false,
    encoding: encodingOf(flags),
  };
  const client = await connect(target);
  const shell = new Shell({
    dialect,
    features,
    client,
    target,
    connect,
    write: paced(context.stdout),
    writeError: paced(context.stderr),
    style: context.style,
    errorStyle: context.errorStyle,
    isInteractive,
    isTerminal: context.stdout.isTTY === true,
    settings,
    progress: context.stderr.isTTY === true && dialect === undefined ? context.stderr : null,
  });
  if (flags.separator !== undefined) shell.setSeparator(unescapeBlanks(flags.separator));
  return shell;
}

function encodingOf({ encoding }: ShellFlags): string | null {
  return encoding === undefined ? null : encodingNamed(encoding);
}

function modeOf(flags: ShellFlags): Mode {
  if (flags.json === true) return 'json';
  if (flags.csv === true) return 'csv';
  if (flags.mode === undefined) return 'table';
  const mode = MODES.find((known) => known === flags.mode);
  if (mode !== undefined) return mode;
  throw badRequest(`"${flags.mode}" is not a valid output mode`, {
    nextStep: `Choose one of ${MODES.join(', ')}.`,
  });
}
