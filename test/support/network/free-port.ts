/**
 * Ports on loopback for servers that tests start. They lie below the range from which the system assigns ports,
 * so an outgoing connection cannot take one while its server starts or restarts. Test processes run in parallel:
 * each reserves a block of ports by listening on the block's first one.
 */
import { createServer } from 'node:net';
import { isPortFree } from '../../../client/local-cluster/ports.ts';

const HOST = '127.0.0.1';
const FIRST_PORT = 21_000;
const BLOCK_SIZE = 100;
const BLOCKS = 110;

let unused: number[] = [];

/** Returns a different port each time. */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = unused.shift();
    if (port === undefined) unused = await reserveBlock();
    else if (await isPortFree(HOST, port)) return port;
  }
}

/** Returns the first of `count` consecutive ports. */
export async function freePortRange(count: number): Promise<number> {
  const ports = [await freePort()];
  while (ports.length < count) {
    const next = await freePort();
    if (next !== (ports.at(-1) as number) + 1) ports.length = 0;
    ports.push(next);
  }
  return ports[0] as number;
}

async function reserveBlock(): Promise<number[]> {
  for (let tried = 0; tried < BLOCKS; tried += 1) {
    const first = FIRST_PORT + ((process.pid + tried) % BLOCKS) * BLOCK_SIZE;
    const isReserved = await new Promise<boolean>((resolve) => {
      const server = createServer().unref();
      server.once('error', () => resolve(false));
      server.listen(first, HOST, () => resolve(true));
    });
    if (isReserved) return Array.from({ length: BLOCK_SIZE - 1 }, (_, i) => first + 1 + i);
  }
  throw new Error(`every block of test ports from ${FIRST_PORT} on is in use`);
}
