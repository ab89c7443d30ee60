/**
 * A TCP proxy that delays both directions equally, to simulate the network between zones on one machine.
 * `delay-proxy.js PORT…` runs as a child process, listens on one port for each local PORT, and reports those
 * ports. The parent sends it the delay.
 *
 * The delays are shorter than Node's timers can resolve. While data is queued, the proxy therefore sleeps
 * briefly and checks the clock. It does not spin, because the measured processes need the cores.
 */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';

/** The system's timers make shorter sleeps pointless. */
const NAP_MS = 0.05;

let delayMs = 0;
process.on('message', (reported: { readonly delayMs: number }) => {
  ({ delayMs } = reported);
});

interface Held {
  readonly dueMs: number;
  readonly deliver: () => void;
}

const held: Held[] = [];
let next = 0;
const sleepCell = new Int32Array(new SharedArrayBuffer(4));

/** Queues a delivery. All have the same delay, so the queue is in order of due time. */
function hold(deliver: () => void): void {
  held.push({ dueMs: performance.now() + delayMs, deliver });
  if (held.length - next === 1) setImmediate(look);
}

function look(): void {
  const nowMs = performance.now();
  while (next < held.length && held[next]!.dueMs <= nowMs) held[next++]!.deliver();
  if (next === held.length) {
    held.length = 0;
    next = 0;
    return;
  }
  if (next > 1_024) {
    held.splice(0, next);
    next = 0;
  }
  Atomics.wait(sleepCell, 0, 0, Math.min(NAP_MS, held[next]!.dueMs - nowMs));
  setImmediate(look);
}

function join(from: Socket, to: Socket): void {
  from.setNoDelay(true);
  from.on('data', (chunk: Buffer) => hold(() => void (to.destroyed || to.write(chunk))));
  from.on('end', () => hold(() => to.end()));
  from.on('error', () => to.destroy());
  from.on('close', () => hold(() => to.destroy()));
}

const ports: number[] = [];
for (const text of process.argv.slice(2)) {
  const server = createServer((client) => {
    const upstream = connect(Number(text), '127.0.0.1');
    join(client, upstream);
    join(upstream, client);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  ports.push((server.address() as { port: number }).port);
}
process.on('disconnect', () => process.exit());
process.send?.({ ports });
