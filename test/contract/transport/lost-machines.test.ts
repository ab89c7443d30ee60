/** HTTP requests end when the other machine is gone, and go on while it is only slow. */
import { once } from 'node:events';
import { get } from 'node:http';
import { get as getSecurely } from 'node:https';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PeerLinks } from '../../../compute-node/peers/links.ts';
import { dialBy } from '../../../compute-node/server/peers/dial.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { watchRequest } from '../../../src/adapters/network/lost-machines.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { PeerAgents } from '../../../src/adapters/tls/agents.ts';
import { DEFAULT_DEADLINES } from '../../../src/base/deadlines.ts';

const TIMEOUT_MS = 100;

async function silentServer(): Promise<{ address: string; sockets: Socket[] }> {
  const sockets: Socket[] = [];
  const server = createServer((socket) => sockets.push(socket.on('error', () => undefined).resume()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, sockets };
}

/** Linux completes two connections to a listener that accepts none, and then drops the packets of further ones. */
async function vanishingAfter(connections: number): Promise<URL> {
  const worker = new Worker(
    `require('node:net').createServer().listen({ port: 0, host: '127.0.0.1', backlog: 1 }, function () {
      require('node:worker_threads').parentPort.postMessage(this.address().port);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    })`,
    { eval: true, execArgv: [] },
  );
  onTestFinished(async () => void (await worker.terminate()));
  const [port] = await once(worker, 'message');
  for (let taken = connections; taken < 2; taken++)
    await once(
      connect(port, '127.0.0.1').on('error', () => undefined),
      'connect',
    );
  return new URL(`http://127.0.0.1:${port}`);
}

describe.runIf(process.platform === 'linux')('a machine that drops packets', () => {
  it.each([
    ['before it connects', 0, 'it does not accept connections'],
    ['after it was sent', 1, 'its machine stopped responding'],
  ])('ends a request %s', async (_, connections, message) => {
    const request = new PeerAgents(null, {}, TIMEOUT_MS).request(await vanishingAfter(connections), {}).end();
    await expect(once(request, 'response')).rejects.toThrow(message);
  });
});

describe('a silent process', () => {
  it('ends a request in the TLS handshake', async () => {
    const { address } = await silentServer();
    const request = watchRequest(getSecurely(`https://${address}`, { agent: false }), TIMEOUT_MS);
    await expect(once(request, 'response')).rejects.toMatchObject({ code: 'ETIMEDOUT' });
  });

  it('may respond after its machine was tested', async () => {
    const { address, sockets } = await silentServer();
    const responding = once(watchRequest(get(`http://${address}`, { agent: false }), TIMEOUT_MS), 'response');
    await expect.poll(() => sockets[1]?.closed).toBe(true);
    sockets[0]?.end('HTTP/1.1 204 No Content\r\n\r\n');
    expect((await responding)[0].statusCode).toBe(204);
  });

  it('counts as a lost compute node although it never had a link', async () => {
    const { address } = await silentServer();
    const dial = dialBy(async () => 'secret', null, silentLogger, { ...DEFAULT_DEADLINES, factor: 0.05 });
    let isLost = false;
    new PeerLinks(dial, nodeTimers).watch({ computeId: 'c2', url: `http://${address}` }, () => {
      isLost = true;
    });
    await expect.poll(() => isLost).toBe(true);
  });
});
