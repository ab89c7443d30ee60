/**
 * The baseline: the lowest cost of four durable copies out of six, from Node on this machine. Each operation
 * goes over TCP to six bare processes (node.ts), and is done when four have synced it. Operations from one
 * turn of the event loop share a write. There is no log, page or SQL work, so no commit can be faster.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { startChild } from '../children/child.ts';
import type { Contender } from '../contest.ts';
import type { SuiteContext } from '../suite.ts';
import type { Delays } from '../zones/delays.ts';
import { NEAR_COPIES } from '../zones/distant-zones.ts';

const NODES = 6;
const QUORUM = 4;
/** Tidemark's one-row update sends about this much to each storage node. */
const PAYLOAD_BYTES = 256;
const HEAD_BYTES = 8;

/** With `delays`, four of the processes are in distant zones. */
export async function floorContender(context: SuiteContext, delays?: Delays): Promise<Contender> {
  const ports: number[] = [];
  for (let i = 0; i < NODES; i++) {
    const directory = join(context.scratch, `floor-${i}`);
    mkdirSync(directory, { recursive: true });
    const child = await startChild<{ port: number }>('floor/node', [directory]);
    context.closeLater(() => child.stop());
    ports.push(child.ready.port);
  }
  if (delays !== undefined) ports.push(...(await delays.before(ports.splice(NEAR_COPIES), context)));
  const sockets = ports.map((port) => connect(port, '127.0.0.1').setNoDelay(true));
  for (const socket of sockets) context.closeLater(() => void socket.destroy());
  const floor = new Floor(sockets);
  return {
    name: 'floor',
    crew: async (clients) => ({
      operations: Array.from({ length: clients }, () => () => floor.append()),
      close: () => {},
    }),
  };
}

class Floor {
  readonly #sockets: readonly Socket[];
  readonly #payload = randomBytes(PAYLOAD_BYTES);
  /** The highest sequence number that each node has synced. */
  readonly #synced: number[];
  /** Sequence numbers are assigned in order, so this queue is sorted. */
  readonly #waiting: { readonly number: number; readonly resolve: () => void }[] = [];
  #frames: Buffer[] = [];
  #lastNumber = 0;

  constructor(sockets: readonly Socket[]) {
    this.#sockets = sockets;
    this.#synced = sockets.map(() => 0);
    for (const [node, socket] of sockets.entries()) this.#listen(node, socket);
  }

  append(): Promise<void> {
    const number = ++this.#lastNumber;
    const frame = Buffer.allocUnsafe(HEAD_BYTES + PAYLOAD_BYTES);
    frame.writeUInt32LE(PAYLOAD_BYTES, 0);
    frame.writeUInt32LE(number, 4);
    this.#payload.copy(frame, HEAD_BYTES);
    this.#frames.push(frame);
    if (this.#frames.length === 1) setImmediate(() => this.#flush());
    return new Promise((resolve) => {
      this.#waiting.push({ number, resolve });
    });
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#frames);
    this.#frames = [];
    for (const socket of this.#sockets) socket.write(bytes);
  }

  #listen(node: number, socket: Socket): void {
    let rest: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      const whole = rest.length - (rest.length % 4);
      if (whole === 0) return;
      this.#synced[node] = rest.readUInt32LE(whole - 4);
      rest = rest.subarray(whole);
      this.#advance();
    });
  }

  #advance(): void {
    const reached = this.#synced.toSorted((a, b) => b - a)[QUORUM - 1]!;
    let done = 0;
    while (done < this.#waiting.length && this.#waiting[done]!.number <= reached)
      this.#waiting[done++]!.resolve();
    this.#waiting.splice(0, done);
  }
}
