import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from 'vitest';
import { freePorts, isPortFree } from '../../../client/local-cluster/ports.ts';

const HOST = '127.0.0.1';

async function listenBriefly(port: number): Promise<number> {
  const server = createServer();
  await once(server.listen(port, HOST), 'listening');
  const bound = (server.address() as AddressInfo).port;
  await once(server.close(), 'close');
  return bound;
}

it.runIf(process.platform === 'linux')(
  'the system gives a free port to nobody else until its server starts',
  async () => {
    const chosen = await freePorts(HOST, 50, new Set());
    const assigned: number[] = [];
    // Without the reservation, about twenty of these are among the chosen ports.
    for (let i = 0; i < 3_000; i += 1) assigned.push(await listenBriefly(0));
    expect(assigned.filter((port) => chosen.includes(port))).toEqual([]);
    for (const port of chosen) expect(await listenBriefly(port)).toBe(port);
  },
);

it('a port is free only while no server listens on it', async () => {
  const [port = 0] = await freePorts(HOST, 1, new Set());
  const server = createServer();
  await once(server.listen(port, HOST), 'listening');
  expect(await isPortFree(HOST, port)).toBe(false);
  await once(server.close(), 'close');
  expect(await isPortFree(HOST, port)).toBe(true);
});
