/** Checks and finds free TCP ports on this machine. */
import { createServer } from 'node:net';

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
function probe(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.on('error', reject);
    server.listen({ host, port, exclusive: true }, () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : port));
    });
  });
}
