/** Starts a machine, in this process or as a service, and reports its progress until it is ready. */
import { realpathSync, statSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { lockDirectory } from '../../../../client/local-cluster/lock.ts';
import { createLogger } from '../../../../src/adapters/logger.ts';
import { withoutNodeFlags } from '../../../../src/adapters/node-flags.ts';
import { parseLocation } from '../../../../src/adapters/object-store/location.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { MachinesReport } from '../../../../src/messages/machines.ts';
import { selfOf } from '../directory.ts';
import { installedCommand } from '../installed-command.ts';
import { Machine } from '../agent/machine.ts';
import { OwnAgent } from '../tasks/own-agent.ts';
import { localTarget } from '../own-target.ts';
import { DEFAULT_PATIENCE_MS } from '../tasks/rolling-restart.ts';
import { clientUrlOf, hasReached, missingMachines, waitingText, ZONES } from '../roster.ts';
import { installService } from '../tasks/service.ts';
import { readSettings } from '../settings-file.ts';
import { machineDirectory, reread, type ThisMachine } from '../this-machine.ts';
import { StopSignal } from '../../../process/stop-signal.ts';
import { connectText } from './texts.ts';
import type { CliContext } from '../../../terminal/context.ts';
import { EXIT_FAILURE } from '../../../terminal/exit.ts';
import { shellWord } from '../../../terminal/shell-word.ts';
import { printable } from '../../../terminal/width.ts';
import { firstBackup } from '../../backup/backup.ts';

const POLL_MS = 500;
/** Problems that pass sooner are not shown. */
const PROGRESS_EVERY_MS = 3_000;

export interface LaunchOptions {
  readonly isService?: boolean;
  /** True for `init` and `join`, which say how to use the cluster. */
  readonly isSetUp?: boolean;
  readonly overridden?: readonly string[] | undefined;
  /** Runs once the agent responds. */
  readonly onStarted?: () => Promise<void>;
}

export async function launch(own: ThisMachine, context: CliContext, options: LaunchOptions): Promise<void> {
  if (options.isService !== true) return runHere(own, context, options);
  const { TIDEMARK_BACKUP: backup } = readSettings(own.directory);
  const share = backup !== undefined && parseLocation(backup).kind === 'directory' ? backup : null;
  await installService(own.directory, context, share);
  context.stdout.write('It runs as the service tidemark, whose log `journalctl -u tidemark` shows.\n');
  await announce(own, context, options, new AbortController().signal);
}

async function runHere(found: ThisMachine, context: CliContext, options: LaunchOptions): Promise<void> {
  const { directory } = found;
  refuseRootInUsersDirectory(directory);
  const [node, script] = installedCommand(context);
  const lock = lockDirectory(directory);
  let machine: Machine | null = null;
  const signal = new StopSignal(() => machine?.kill());
  const watching = new AbortController();
  let ending: TidemarkError | null | 'signal';
  try {
    // The file may have changed until the lock was taken.
    const own = reread(found);
    machine = await Machine.start(own, {
      ...context,
      overridden: options.overridden ?? [],
      logger: createLogger(),
    });
    const announced = announce(own, context, options, watching.signal);
    ending = await Promise.race([
      machine.ended,
      signal.requested.then(() => 'signal' as const),
      announced.then(() => new Promise<never>(() => {})),
    ]);
    context.stdout.write(ending === null ? 'Restarting…\n' : 'Stopping…\n');
  } catch (error) {
    throw isTidemarkError(error, 'DEPOSED') ? asFinal(error) : error;
  } finally {
    watching.abort();
    await machine?.stop();
    lock.release();
  }
  if (signal.exitCode !== null) return context.setExitCode(signal.exitCode);
  if (ending instanceof TidemarkError) throw asFinal(ending);
  // The process keeps its id, so its supervisor notices nothing, and it runs whichever version is installed now.
  process.execve?.(node, [node, script, 'serve', '--data', directory], withoutNodeFlags(context.env));
}

/** The exit code of BAD_REQUEST tells systemd not to start the service again. */
function asFinal({ message, nextStep = '' }: TidemarkError): TidemarkError {
  return badRequest(message, { nextStep });
}

/** The files that root would create there could keep the service from starting. */
function refuseRootInUsersDirectory(directory: string): void {
  if (process.getuid?.() !== 0 || statSync(directory).uid === 0) return;
  throw badRequest(`${directory} belongs to another user than root`, {
    nextStep: 'Start the service with `systemctl start tidemark`, or run the command as that user.',
  });
}

/** With a service, the command returns while further machines are missing. */
async function announce(
  own: ThisMachine,
  context: CliContext,
  { isService = false, isSetUp = false, onStarted }: LaunchOptions,
  stopped: AbortSignal,
): Promise<void> {
  const { file } = own;
  const agent = new OwnAgent(own);
  const waiting = { own, context, stopped, isBounded: isService };
  if (!(await waitFor(() => agent.state().then(() => null), waiting))) return;
  await onStarted?.();
  const missing = missingMachines(reread(own).file.cluster.roster);
  if (isService && missing > 0) {
    context.stdout.write(`${selfOf(file).name}: ${waitingText(missing)}\n`);
    return;
  }
  if (!(await waitFor(async () => (await agent.state()).problem, waiting))) return;
  context.stdout.write(`${selfOf(file).name} is ready at ${clientUrlOf(selfOf(file))}.\n`);
  if (isSetUp) await sayHowToConnect(own, await agent.report(), context);
}

interface Waiting {
  readonly own: ThisMachine;
  readonly context: CliContext;
  readonly stopped: AbortSignal;
  /** True to give up when nothing changes. */
  readonly isBounded: boolean;
}

/** Shows the problem until there is none. Returns false if the machine stops first. */
async function waitFor(
  problemNow: () => Promise<string | null>,
  { own, context, stopped, isBounded }: Waiting,
): Promise<boolean> {
  const { name } = selfOf(own.file);
  let shown = { problem: '', atMs: performance.now() };
  for (; !stopped.aborted; await sleep(POLL_MS)) {
    const problem = await problemNow().catch((error: Error) => error.message);
    if (problem === null) return true;
    const sinceMs = performance.now() - shown.atMs;
    if (problem !== shown.problem && sinceMs >= PROGRESS_EVERY_MS && !stopped.aborted) {
      context.stdout.write(`${name}: ${printable(problem)}\n`);
      shown = { problem, atMs: performance.now() };
    } else if (isBounded && sinceMs >= DEFAULT_PATIENCE_MS) {
      throw new TidemarkError('TIMEOUT', `the service is not ready: ${problem}`, {
        nextStep: `It keeps trying. Look at \`journalctl -u tidemark\` and in ${own.directory}/logs.`,
      });
    }
  }
  return false;
}

async function sayHowToConnect(own: ThisMachine, report: MachinesReport, context: CliContext): Promise<void> {
  const { directory, file } = own;
  const { TIDEMARK_BACKUP: backup } = readSettings(directory);
  if (backup !== undefined) {
    const target = localTarget(own);
    const { text, isFailing } = await firstBackup(target, backup, context);
    context.stdout.write(isFailing ? `${context.style.red('But the backup is failing.')}\n${text}` : text);
    if (isFailing) context.setExitCode(EXIT_FAILURE);
  }
  if (machineDirectory({}, context) !== realpathSync(directory))
    context.stdout.write(`Commands find this machine after: export TIDEMARK_DATA=${shellWord(directory)}\n`);
  // A spare or a replacement joins a cluster that applications already use.
  const { roster } = reread(own).file.cluster;
  if (roster.filter((one) => hasReached(one, 'started')).length > ZONES) return;
  context.stdout.write(connectText(report, file.cluster.recoversFrom));
}
