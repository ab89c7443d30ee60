/**
 * The lifecycle of a long-running process: it starts, reports that it is ready, waits for a signal and
 * closes. If it has an IPC channel, a disconnect counts as a signal, so it never outlives its parent.
 */
import { flushCompileCache } from 'node:module';
import { forceExit } from '../../src/adapters/forced-exit.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { CLOSE_PROCESS_TIMEOUT_MS } from '../../src/base/limits.ts';
import { EXIT_FAILURE, EXIT_INTERRUPTED, EXIT_OK, EXIT_USAGE, errorBody } from '../terminal/exit.ts';
import { formatReadyLine, type ProcessKind, type ReadyLine } from '../../client/local-cluster/ready-line.ts';

/**
 * Signals this close together count as one: `timeout` and some supervisors signal a process and its group.
 */
const SAME_SIGNAL_MS = 500;

export interface Served {
  readonly ready: Extract<ReadyLine, { ready: true }>;
  /** Resolves with the reason if the service has stopped by itself. */
  readonly failed?: Promise<unknown>;
  close(): Promise<void>;
}

/** Runs the service that `start` returns until it is stopped, then exits the process. */
export async function serve(
  kind: ProcessKind,
  logger: Logger,
  { deadlineFactor = 1 }: { readonly deadlineFactor?: number },
  start: () => Promise<Served>,
): Promise<void> {
  let stopReason: string | null = null;
  const { promise: stopped, resolve: onStop } = Promise.withResolvers<void>();
  let isServing = false;
  let stoppedMs = 0;
  const stop = (reason: string): void => {
    if (stopReason !== null && performance.now() - stoppedMs < SAME_SIGNAL_MS) return;
    // A second signal, or a signal during startup, exits immediately.
    if (stopReason !== null || !isServing) forceExit(exitCodeOf(stopReason ?? reason));
    stopReason = reason;
    stoppedMs = performance.now();
    onStop();
  };
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stop(signal));
  if (process.send !== undefined) process.on('disconnect', () => stop('parent process exited'));
  for (const event of ['uncaughtException', 'unhandledRejection'] as const) {
    process.on(event, (error: unknown) => {
      logger.log('error', 'the process is exiting because of a bug', { error });
      forceExit(EXIT_FAILURE);
    });
  }

  let served: Served;
  try {
    served = await start();
  } catch (error) {
    logger.log('error', 'could not start', { error });
    await writeOut(formatReadyLine({ ready: false, kind, error: errorBody(error) }));
    const isUsage = error instanceof TidemarkError && error.code === 'BAD_REQUEST';
    forceExit(isUsage ? EXIT_USAGE : EXIT_FAILURE);
  }
  isServing = true;
  await writeOut(formatReadyLine(served.ready));
  logger.log('info', 'ready', served.ready);
  // With NODE_COMPILE_CACHE, Node.js would write the cache only at an orderly exit, but a restart after a crash needs it most.
  flushCompileCache();
  void served.failed?.then((error) => {
    logger.log('error', 'cannot go on serving', { error });
    forceExit(EXIT_FAILURE);
  });
  await stopped;
  logger.log('info', 'stopping', { reason: stopReason });
  const timeoutMs = CLOSE_PROCESS_TIMEOUT_MS * deadlineFactor;
  setTimeout(() => {
    logger.log('error', 'shutdown timed out; exiting now', { timeoutMs });
    forceExit(EXIT_FAILURE);
  }, timeoutMs).unref();
  try {
    await served.close();
  } catch (error) {
    logger.log('error', 'shutdown failed', { error });
    forceExit(EXIT_FAILURE);
  }
  logger.log('info', 'stopped');
  process.exit(exitCodeOf(stopReason!));
}

function exitCodeOf(reason: string): number {
  return reason === 'SIGINT' ? EXIT_INTERRUPTED : EXIT_OK;
}

/** Writes to stdout and ignores errors, because a pipe without a reader must not end the process. */
function writeOut(text: string): Promise<void> {
  return new Promise((resolve) => {
    process.stdout.on('error', () => resolve());
    process.stdout.write(text, () => resolve());
  });
}
