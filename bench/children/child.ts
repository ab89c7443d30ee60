/** Starts a benchmark helper in a child process. The helper reports over IPC when it is ready. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export interface BenchChild<Ready> {
  readonly ready: Ready;
  readonly pid: number;
  tell(message: object): void;
  /** Sends a message, and resolves with the child's next one. */
  ask<Response>(message: object): Promise<Response>;
  stop(): Promise<void>;
}

/** `module` is a path below bench/, without its extension. */
export async function startChild<Ready>(module: string, args: readonly string[]): Promise<BenchChild<Ready>> {
  const child: ChildProcess = fork(builtPath(module), args, {
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    execArgv: [],
  });
  const ended = once(child, 'close').then(([code, signal]) => {
    throw new Error(`${module} exited (${code ?? signal}) before it responded`);
  });
  ended.catch(() => undefined);
  const next = async <T>(): Promise<T> => (await Promise.race([once(child, 'message'), ended]))[0] as T;
  return {
    ready: await next<Ready>(),
    pid: child.pid!,
    tell: (message) => void child.send(message),
    ask: (message) => {
      child.send(message);
      return next();
    },
    stop: async () => {
      if (child.exitCode !== null || child.signalCode !== null) return;
      const gone = once(child, 'exit');
      child.kill('SIGKILL');
      await gone;
    },
  };
}

/** Finds the compiled module: next to this file in a build, or in dist/ when running from source. */
function builtPath(module: string): string {
  const beside = fileURLToPath(new URL(`../${module}.js`, import.meta.url));
  return existsSync(beside)
    ? beside
    : fileURLToPath(new URL(`../../dist/bench/${module}.js`, import.meta.url));
}
