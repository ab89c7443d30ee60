/** Tests the count of wake-ups on a release whose command is a small HTTP/2 server with a timer. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { CAUSES } from '../../../bench/wake-ups/probe.ts';
import { countWakeUps, writeProbedRelease } from '../../../bench/wake-ups/probed-release.ts';

const SERVER = `
  const server = require('node:http2').createServer();
  server.on('stream', (stream) => {
    stream.respond();
    stream.on('data', () => setTimeout(() => stream.write('reply'), 5));
  });
  server.listen(0, '127.0.0.1', () => process.stdout.write(String(server.address().port)));`;

it('counts wake-ups by their cause, also on older streams, and starts each count from zero', async () => {
  const root = mkdtempSync(join(tmpdir(), 'tidemark-test-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, 'dist/cli'), { recursive: true });
  writeFileSync(join(root, 'dist/cli/main.js'), SERVER);
  const probed = join(root, 'probed');
  writeProbedRelease(probed, root);
  const server = spawn(process.execPath, [join(probed, 'dist/cli/main.js')]);
  onTestFinished(() => void server.kill('SIGKILL'));
  const session = connect(`http://127.0.0.1:${await once(server.stdout, 'data')}`);
  onTestFinished(() => void session.destroy());

  for (const [method, cause, absent] of [
    ['Append', 'append', 'heartbeat'],
    ['Heartbeat', 'heartbeat', 'append'],
  ] as const) {
    const stream = session.request({ ':method': 'POST', ':path': `/tidemark.v1.StorageNode/${method}` });
    await once(stream, 'response');
    const [found] = await countWakeUps(probed, [server.pid!], async () => {
      for (let i = 0; i < 10; i += 1) {
        await sleep(5);
        stream.write('request');
        await once(stream, 'data');
      }
    });
    const seen = CAUSES.filter((each) => found![each] > 0);
    expect(seen).toEqual(expect.arrayContaining([cause, 'timer']));
    expect(seen).not.toContain(absent);
  }
});
