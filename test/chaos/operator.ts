/** An operator's actions during faults: querying the cluster and running the `tidemark` command. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { MAIN } from '../support/processes/real-cluster.ts';
import { COMPUTE_NODES, type ComputeNodeName, THIRD_COMPUTE_NODE } from './stage.ts';

const run = promisify(execFile);

const STATUS_TIMEOUT_MS = 2_000;
/** Longer than any pause of a compute node. */
const FAILOVER_TIMEOUT_MS = 20_000;
const COMMAND_TIMEOUT_MS = 120_000;

/** Returns the volume's primary. Polls until there is one. */
export async function writerOf(
  urls: readonly string[],
): Promise<{ readonly name: ComputeNodeName; readonly url: string }> {
  for (;;) {
    for (const [i, url] of urls.entries()) {
      const own = await fetch(`${url}/-/topology?own=true`, {
        signal: AbortSignal.timeout(STATUS_TIMEOUT_MS),
      }).then(
        async (response) => (await response.json()) as { volumes: { name: string; role: string }[] },
        () => null,
      );
      if (own?.volumes.some(({ name, role }) => name === 'main' && role === 'holder')) {
        return { name: [...COMPUTE_NODES, THIRD_COMPUTE_NODE][i] as ComputeNodeName, url };
      }
    }
    await sleep(20);
  }
}

/** Requests a planned failover from the compute node, and resolves to its response. */
export async function failOver(url: string): Promise<string> {
  try {
    const response = await fetch(`${url}/-/volumes/main/failover`, {
      method: 'POST',
      body: '{}',
      signal: AbortSignal.timeout(FAILOVER_TIMEOUT_MS),
    });
    return await response.text();
  } catch (error) {
    return String(error);
  }
}

export interface CommandEnd {
  readonly isDone: boolean;
  /** The command's output, or its error message. */
  readonly said: string;
}

/** Runs `tidemark ARGS`. */
export function tidemark(...args: string[]): Promise<CommandEnd> {
  return tidemarkOf(MAIN, ...args);
}

/** Runs the command of another release. */
export async function tidemarkOf(main: string, ...args: string[]): Promise<CommandEnd> {
  try {
    const { stdout } = await run(process.execPath, [main, ...args], { timeout: COMMAND_TIMEOUT_MS });
    return { isDone: true, said: stdout.trim() };
  } catch (error) {
    const { stderr, message } = error as { stderr?: string; message: string };
    // Skip the progress lines that precede the error.
    const output = (stderr || message).trim();
    return { isDone: false, said: output.slice(Math.max(0, output.lastIndexOf('Error: '))) };
  }
}
