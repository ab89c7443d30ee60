/** `tidemark proxy` as a user starts it. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { parseReadyLine } from '../../../../client/local-cluster/ready-line.ts';
import { MAIN } from '../../processes/real-cluster.ts';

export interface ProxyProcess {
  readonly url: string;
  readonly pid: number;
  /** What it has written to stderr so far. */
  log(): string;
  stop(): Promise<void>;
}

/** Rejects with the code and the message of the proxy's error if it does not start. */
export async function startProxyProcess(
  directory: string,
  ...args: readonly string[]
): Promise<ProxyProcess> {
  // The IPC channel makes the child exit when this process ends for any reason.
  const child = spawn(process.execPath, [MAIN, 'proxy', ...args, '--port', '0', '--data', directory], {
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  });
  let log = '';
  child.stderr?.on('data', (chunk) => {
    log += chunk;
  });
  const closed = once(child, 'close');
  const stop = async (): Promise<void> => {
    child.kill('SIGTERM');
    await closed;
  };
  for await (const text of createInterface({ input: child.stdout as Readable })) {
    const line = parseReadyLine(text);
    if (line?.ready === false) throw Object.assign(new Error(), line.error);
    if (line?.kind === 'proxy') return { url: line.url, pid: child.pid as number, log: () => log, stop };
  }
  await closed;
  throw new Error(log);
}
