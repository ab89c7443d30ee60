/** Each command refuses to listen beyond loopback without credentials, before it touches its directory. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MAIN } from '../support/processes/real-cluster.ts';

it.each([
  'up --host 0.0.0.0 --port 0 --data data',
  'compute-node --host 0.0.0.0 --port 0 --nodes a=az1@127.0.0.1:1',
  'storage-node --node-id a --listen 0.0.0.0:0 --data data --nodes a=az1@127.0.0.1:1',
  'storage-node --node-id a,b --data data --nodes a=az1@127.0.0.1:1,b=az1@0.0.0.0:2',
])('refuses %s', (command) => {
  const cwd = mkdtempSync(join(tmpdir(), 'tidemark-exposure-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const options = { cwd, encoding: 'utf8', timeout: 60_000 } as const;
  const { status, stderr } = spawnSync(process.execPath, [MAIN, ...command.split(' ')], options);
  expect(stderr).toContain('--insecure yes');
  expect([status, readdirSync(cwd)]).toEqual([2, []]);
});
