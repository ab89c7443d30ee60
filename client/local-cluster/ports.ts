/** Checks and finds free TCP ports on this machine. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';

const LOOPBACK = '127.0.0.1';
const LOOK_MS = 100;

export async function isPortFree(host: string, port: number): Promise<boolean> {
  try {
    await probe(host, port);
    return true;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'EADDRINUSE' || code === 'EACCES') return false;
    throw error;
  }
}

/** Waits for the port to become free until `untilMs`, a `performance.now()` time. */
export async function waitForFreePort(untilMs: number, host: string, port: number): Promise<boolean> {
  for (;;) {
    if (await isPortFree(host, port)) return true;
    if (performance.now() >= untilMs) return false;
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
}

/** Returns `count` distinct free ports that are not in `taken`. */
export async function freePorts(host: string, count: number, taken: ReadonlySet<number>): Promise<number[]> {
  const found = new Set<number>();
  while (found.size < count) {
    const port = await probe(host, 0);
    if (!taken.has(port)) found.add(port);
  }
  return [...found];
}

/** Listens briefly and returns the port that was bound. */
async function probe(host: string, port: number): Promise<number> {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen({ host, port, exclusive: true }), 'listening');
  const bound = (server.address() as AddressInfo).port;
  if (host === LOOPBACK) await reserve(bound);
  await once(server.close(), 'close');
  return bound;
}

/**
 * Leaves a closed connection on the port. While that lingers, for a minute on Linux, the system assigns the port to
 * no other program, but a server that names it can listen. Two clusters that start together thus share no port.
 */
function reserve(port: number): Promise<unknown> {
  const socket = connect(port, LOOPBACK).resume();
  return new Promise((resolve) => socket.on('error', resolve).on('close', resolve));
}
