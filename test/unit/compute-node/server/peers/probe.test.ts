import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { probeBy } from '../../../../../compute-node/server/peers/probe.ts';
import { DEFAULT_DEADLINES } from '../../../../../src/base/deadlines.ts';

const probe = probeBy({ ...DEFAULT_DEADLINES, stalledMs: 1e9 });
/** The server's thread blocks until its standard input has a byte. */
const SERVER = `const server = http.createServer().listen(0, '127.0.0.1', () => {
  fs.writeSync(1, String(server.address().port));
  fs.readSync(0, Buffer.alloc(1));
})`;

it('finds a stalled process, notices when it runs again, and does not find a killed one', async () => {
  const server = spawn(process.execPath, ['-e', SERVER]);
  onTestFinished(() => void server.kill('SIGKILL'));
  const url = `http://127.0.0.1:${await once(server.stdout, 'data')}`;
  const { whenRunning } = (await probe({ url }))!;
  expect(await Promise.race([whenRunning, sleep(200, 'stalled')])).toBe('stalled');
  server.stdin.write('x');
  await whenRunning;
  server.kill('SIGKILL');
  await once(server, 'exit');
  expect(await probe({ url })).toBeNull();
});

it('does not find a compute node that has no address', async () => {
  for (const url of ['', 'process:4711']) expect(await probe({ url })).toBeNull();
});
