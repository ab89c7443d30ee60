/** Copies of a directory have the same saved ports. When they start together, each finds those ports free. */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createClient } from '@libsql/client/http';
import { expect, it, onTestFinished } from 'vitest';
import { LocalCluster, type LocalClusterOptions } from '../../client/local-cluster/cluster.ts';

it('starts with its data when a saved port is taken after it was found free', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  const rival = createServer((socket) => socket.destroy());
  onTestFinished(() => {
    rival.close();
    rmSync(directory, { recursive: true, force: true });
  });

  async function run(sql: string, onEvent: LocalClusterOptions['onEvent'] = () => {}) {
    const cluster = await LocalCluster.start({
      directory,
      host: '127.0.0.1',
      port: 0,
      storageNodes: null,
      storageProcesses: 1,
      commandPath: resolve(import.meta.dirname, '../../dist/cli/main.js'),
      env: process.env,
      onEvent,
    });
    try {
      return (await createClient({ url: cluster.url }).execute(sql)).rows;
    } finally {
      await cluster.stop();
    }
  }

  await run("CREATE TABLE t AS SELECT 'kept' AS a");
  const rows = await run('SELECT a FROM t', (event) => {
    if (event.kind === 'prepared' && !rival.listening) rival.listen(event.layout.nodes[2]!.port, '127.0.0.1');
  });
  expect(rows).toEqual([{ a: 'kept' }]);
}, 240_000);
