/** `tidemark analyze` runs DuckDB's SQL on a local copy of a volume (docs/guides/analytics.md). */
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { foldName } from '../../../compute-node/engine/sql/names.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { parsePointInTime } from '../../../src/timeline/point-in-time.ts';
import { CopyClient } from './copy-client.ts';
import { defaultCopyPath } from './copy-file.ts';
import { copyDialect } from './copy-shell.ts';
import { duckdb } from './duckdb.ts';
import { LocalCopy, RUN_AGAIN } from './local-copy.ts';
import { Reconnects } from '../../../client/features/changes/reconnect.ts';
import { originsOf, type Target } from '../../../client/remote/target.ts';
import type { CliContext } from '../../terminal/context.ts';
import { EXIT_INTERRUPTED, EXIT_OK } from '../../terminal/exit.ts';
import { collect } from '../../commands/repeated-option.ts';
import { addShellOptions } from '../../commands/shell-options.ts';
import { runShell, type SqlFlags } from '../../commands/sql.ts';
import { addTargetOptions, targetOf } from '../../commands/target-options.ts';
import { locatePlace } from '../../../client/remote/locate.ts';

interface AnalyzeFlags extends SqlFlags {
  readonly copy?: string;
  readonly table: readonly string[];
  readonly follow?: boolean;
}

/** `--follow` leaves the file to other processes for this long between updates. */
const FOLLOW_PAUSE_MS = 1_000;

/** A signal has ended the command. */
class Signalled extends TidemarkError {
  readonly signal: NodeJS.Signals;

  constructor(signal: NodeJS.Signals) {
    super('INTERRUPTED', `interrupted by ${signal}`);
    this.signal = signal;
  }
}

export function addAnalyzeCommand(program: Command, context: CliContext): void {
  const command = program
    .command('analyze')
    .description('Run reports with DuckDB on a local copy of a volume, which is first brought up to date.')
    .argument('[VOLUME]', 'volume, point in time or URL: dev, main@-15m, http://127.0.0.1:8080/dev/')
    .option('-e, --execute <SQL>', 'run this SQL and exit; can be repeated', collect, [])
    .option('--copy <FILE>', 'keep the copy in this file (default: in your cache directory)')
    .option('--table <NAME>', 'copy only this table; can be repeated', collect, [])
    .option('--follow', 'keep the copy current until interrupted, and run -e after each update');
  addShellOptions(addTargetOptions(command)).action((place: string | undefined, flags: AnalyzeFlags) =>
    analyze(place, flags, context),
  );
}

async function analyze(place: string | undefined, flags: AnalyzeFlags, context: CliContext): Promise<void> {
  const here = targetOf(flags, context);
  const named = await locatePlace(place, here);
  // A routing label chooses where SQL runs, which does not concern a copy.
  const [, volume = '', when = null] = /^([^~@]*)[^@]*(?:@(.*))?$/s.exec(named.volume) ?? [];
  if (when !== null) parsePointInTime(when);
  if (when !== null && flags.follow === true)
    throw badRequest('a point in time never changes, so --follow has nothing to follow');
  duckdb();
  const selection = [...new Set(flags.table.map(foldName))].sort();
  const name = { origin: originsOf(named).join(), volume, isPast: when !== null, selection };
  const path = resolve(flags.copy ?? defaultCopyPath(name, context.env));
  const copy = new LocalCopy({
    target: { ...named, volume },
    when,
    selection,
    path,
    isDefaultPath: flags.copy === undefined,
    stderr: context.stderr,
  });
  const isInteractive = flags.execute.length === 0 && context.stdin.isTTY === true;
  try {
    if (flags.follow !== true) {
      const open = (): Promise<CopyClient> =>
        untilSignal((signal) => CopyClient.open(copy, isInteractive, signal));
      return await runShell(context, named, flags, { dialect: copyDialect(open) });
    }
    await untilSignal((signal) => follow(copy, () => runRound(copy, named, flags, context, signal), signal));
  } catch (error) {
    if (!isTidemarkError(error, 'INTERRUPTED')) throw error;
    if (flags.follow !== true) copy.say(`Interrupted. ${RUN_AGAIN}`);
    // SIGTERM is the ordinary end of a service.
    const isTerminated = error instanceof Signalled && error.signal === 'SIGTERM';
    context.setExitCode(flags.follow === true && isTerminated ? EXIT_OK : EXIT_INTERRUPTED);
  }
}

/** Updates the copy and runs the statements of `-e`. Returns false if one of them failed. */
async function runRound(
  copy: LocalCopy,
  target: Target,
  flags: SqlFlags,
  context: CliContext,
  signal: AbortSignal,
): Promise<boolean> {
  const client = await CopyClient.open(copy, false, signal);
  if (flags.execute.length === 0) {
    client.close();
    return true;
  }
  let hasFailed = false;
  const setExitCode = (code: number): void => {
    hasFailed = true;
    context.setExitCode(code);
  };
  await runShell({ ...context, setExitCode }, target, flags, { dialect: copyDialect(async () => client) });
  signal.throwIfAborted();
  return !hasFailed;
}

/** Runs rounds until one returns false. After the first, it outlasts any outage. */
async function follow(copy: LocalCopy, round: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
  const reconnects = new Reconnects('service', copy.sayOutage);
  for (let goesOn = await round(); goesOn;) {
    await sleep(FOLLOW_PAUSE_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
    try {
      await copy.untilChanged(signal);
      goesOn = await round();
      reconnects.noteProgress();
    } catch (error) {
      await reconnects.pauseAfter(error, signal);
    }
  }
}

/** The first SIGINT or SIGTERM aborts `work` with INTERRUPTED. A second one ends the process. */
async function untilSignal<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const stop = new AbortController();
  const abort = (name: NodeJS.Signals): void => stop.abort(new Signalled(name));
  process.once('SIGINT', abort).once('SIGTERM', abort);
  return work(stop.signal).finally(() => process.off('SIGINT', abort).off('SIGTERM', abort));
}
