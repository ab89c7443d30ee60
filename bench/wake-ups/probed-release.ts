/** Puts the probe into the processes of an unmodified release, and collects its counts. */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { PROBE_SIGNAL, PROBE_URL, resultPath, type WakeUps } from './probe.ts';

const [COMMAND, CLUSTER] = ['dist/cli/main.js', 'dist/client/local-cluster/cluster.js'];
const POLL_MS = 20;
const RESULT_TIMEOUT_MS = 10_000;

/**
 * A local cluster hides NODE_OPTIONS from its processes. So this makes `directory` a stand-in for the built checkout at
 * `root`, whose command installs the probe before it runs the real one.
 */
export function writeProbedRelease(directory: string, root: string): void {
  const real = (file: string): string => JSON.stringify(pathToFileURL(join(root, file)));
  const write = (file: string, ...lines: readonly string[]): void => {
    mkdirSync(dirname(join(directory, file)), { recursive: true });
    writeFileSync(join(directory, file), lines.join('\n'));
  };
  write('package.json', '{ "type": "module" }');
  write(CLUSTER, `export * from ${real(CLUSTER)};`);
  write(
    COMMAND,
    `import { installProbe } from ${JSON.stringify(PROBE_URL)};`,
    `installProbe(${JSON.stringify(directory)});`,
    `await import(${real(COMMAND)});`,
  );
}

/** Returns the wake-ups of each process while `work` runs. The processes must be those of the stand-in at `directory`. */
export async function countWakeUps(
  directory: string,
  pids: readonly number[],
  work: () => Promise<unknown>,
): Promise<WakeUps[]> {
  for (const pid of pids) process.kill(pid, PROBE_SIGNAL);
  await work();
  for (const pid of pids) process.kill(pid, PROBE_SIGNAL);
  return Promise.all(pids.map((pid) => takeResult(resultPath(directory, pid))));
}

async function takeResult(path: string): Promise<WakeUps> {
  for (let waitedMs = 0; !existsSync(path); waitedMs += POLL_MS) {
    if (waitedMs > RESULT_TIMEOUT_MS) throw new Error(`a server did not write its wake-ups to ${path}`);
    await sleep(POLL_MS);
  }
  const wakeUps = JSON.parse(readFileSync(path, 'utf8')) as WakeUps;
  rmSync(path);
  return wakeUps;
}
