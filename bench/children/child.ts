/** Starts a benchmark helper in a child process. The helper reports over IPC when it is ready. */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

export interface BenchChild<Ready> {
  readonly ready: Ready;
  readonly pid: number;
  tell(message: object): void;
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
  return {
    ready: (await Promise.race([once(child, 'message'), ended]))[0] as Ready,
    pid: child.pid!,
    tell: (message) => void child.send(message),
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
