/** The main job on the cluster that `npm start` runs. CI runs this file on every supported version of Node.js. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { freePort } from '../support/network/free-port.ts';
import { mainJobTests } from '../support/processes/main-job.ts';
import { MAIN } from '../support/processes/real-cluster.ts';
import { storagePid } from '../support/processes/storage-process.ts';
import { eventually } from '../support/until.ts';

describe(`the main job on Node.js ${process.versions.node}`, () => {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-smoke-'));
  const backupUrl = join(folder, 'backup');
  let addresses: string[];
  let up: ChildProcess;
  let exited: Promise<unknown[]>;
  let output = '';

  beforeAll(async () => {
    let port = await freePort();
    // The second compute node takes the next port.
    while ((await freePort()) !== port + 1) port = await freePort();
    addresses = [port, port + 1].map((each) => `127.0.0.1:${each}`);
    const options = ['--port', String(port), '--compute-nodes', '2', '--backup', backupUrl];
    up = spawn(process.execPath, [MAIN, 'up', '--sql', ...options], { cwd: folder });
    exited = once(up, 'close');
    for (const stream of [up.stdout, up.stderr]) stream?.on('data', (chunk) => (output += chunk));
    await eventually(() => expect(output).toContain('Ready in'));
  });

  afterAll(async () => {
    up.kill('SIGTERM');
    await exited;
    rmSync(folder, { recursive: true, force: true });
  });

  mainJobTests(() => ({
    addresses,
    backupUrl,
    setZoneReachable: async (isReachable) => {
      process.kill(storagePid('az1-a', up.pid as number), isReachable ? 'SIGCONT' : 'SIGSTOP');
    },
  }));

  it('runs SQL from standard input and stops, without a process having died', async () => {
    up.stdin?.end(`SELECT 'the answer is ' || (6 * 7);\n`);
    expect(await exited).toEqual([0, null]);
    expect(output).toContain('the answer is 42');
    expect(output).not.toMatch(/restart|again/i);
  });
});
