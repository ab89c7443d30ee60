/**
 * The baselines: what the network and the disk alone cost for four durable copies out of six, from Node on this machine.
 * Each operation goes to six bare processes (node.ts), and is done when four have it on disk. One baseline uses TCP, and
 * the other gRPC, as Tidemark does. Operations from one turn of the event loop share a write. There is no log, page or SQL work.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { Client, credentials } from '@grpc/grpc-js';
import { CLIENT_OPTIONS } from '../../src/adapters/grpc/channel-options.ts';
import { startChild } from '../children/child.ts';
import type { Contender } from '../contest.ts';
import type { SuiteContext, SuiteScope } from '../suite.ts';
import type { Delays } from '../zones/delays.ts';
import { NEAR_COPIES } from '../zones/distant-zones.ts';
import {
  APPEND,
  type ByteStream,
  FLOORS,
  type FloorPorts,
  FRAME_BYTES,
  inWholeRecords,
  REPLY_BYTES,
} from './service.ts';

const NODES = 6;
const QUORUM = 4;

/** Both baselines use the same six processes. With `delays`, four of those are in distant zones. */
export async function floorContenders(
  context: SuiteContext,
  transports: readonly (keyof FloorPorts)[],
  delays?: Delays,
): Promise<readonly Contender[]> {
  const nodes: FloorPorts[] = [];
  for (let i = 0; i < NODES; i++) {
    const directory = join(context.scratch, `floor-${i}`);
    mkdirSync(directory, { recursive: true });
    const child = await startChild<FloorPorts>('floor/node', [directory]);
    context.closeLater(() => child.stop());
    nodes.push(child.ready);
  }
  const contenders: Contender[] = [];
  for (const transport of transports) {
    const ports = nodes.map((node) => node[transport]);
    if (delays !== undefined) ports.push(...(await delays.before(ports.splice(NEAR_COPIES), context)));
    const floor = new Floor(ports.map((port) => (transport === 'tcp' ? openTcp : openGrpc)(port, context)));
    contenders.push({
      name: FLOORS[transport],
      crew: async (clients) => ({
        operations: Array.from({ length: clients }, () => () => floor.append()),
        close: () => {},
      }),
    });
  }
  return contenders;
}

function openTcp(port: number, context: SuiteScope): ByteStream {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  context.closeLater(() => void socket.destroy());
  return socket;
}

function openGrpc(port: number, context: SuiteScope): ByteStream {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), CLIENT_OPTIONS);
  const call = client.makeBidiStreamRequest(APPEND.path, APPEND.requestSerialize, APPEND.responseDeserialize);
  context.closeLater(() => {
    call.cancel();
    client.close();
  });
  return call;
}

interface Waiting {
  readonly number: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class Floor {
  readonly #streams: readonly ByteStream[];
  readonly #payload = randomBytes(FRAME_BYTES);
  /** The highest sequence number that each node has synced. */
  readonly #synced: number[];
  /** Sequence numbers are assigned in order, so this queue is sorted. */
  readonly #waiting: Waiting[] = [];
  #frames: Buffer[] = [];
  #lastNumber = 0;
  #failure: Error | null = null;

  constructor(streams: readonly ByteStream[]) {
    this.#streams = streams;
    this.#synced = streams.map(() => 0);
    for (const [node, stream] of streams.entries()) {
      stream.on(
        'data',
        inWholeRecords(REPLY_BYTES, (replies) => this.#advance(node, replies)),
      );
      stream.on('error', (cause) => this.#fail(cause));
    }
  }

  append(): Promise<void> {
    if (this.#failure !== null) return Promise.reject(this.#failure);
    const number = ++this.#lastNumber;
    const frame = Buffer.from(this.#payload);
    frame.writeUInt32LE(number);
    if (this.#frames.push(frame) === 1) setImmediate(() => this.#flush());
    return new Promise((resolve, reject) => {
      this.#waiting.push({ number, resolve, reject });
    });
  }

  #flush(): void {
    const bytes = Buffer.concat(this.#frames);
    this.#frames = [];
    for (const stream of this.#streams) stream.write(bytes);
  }

  #advance(node: number, replies: Buffer): void {
    this.#synced[node] = replies.readUInt32LE(replies.length - REPLY_BYTES);
    const reached = this.#synced.toSorted((a, b) => b - a)[QUORUM - 1]!;
    let done = 0;
    while (done < this.#waiting.length && this.#waiting[done]!.number <= reached)
      this.#waiting[done++]!.resolve();
    this.#waiting.splice(0, done);
  }

  /** Five processes would be faster than six, so the loss of one ends the measurement. */
  #fail(cause: Error): void {
    this.#failure ??= new Error(`a process of the baseline failed: ${cause.message}`, { cause });
    for (const { reject } of this.#waiting.splice(0)) reject(this.#failure);
  }
}
