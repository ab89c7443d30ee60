/**
 * One of the baseline's six child processes: `node floor/node.js DIRECTORY`. It writes what it receives over TCP or
 * gRPC as the journal does on a fast disk: synchronously, in whole sectors of a preallocated ring. It then acknowledges
 * by sequence number. Data that arrives during a write shares the next write. It has no checks and no store.
 */
import { once } from 'node:events';
import { constants, fdatasyncSync, openSync, writeSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { Server } from '@grpc/grpc-js';
import { bind } from '../../src/adapters/grpc/bind.ts';
import { SERVER_OPTIONS } from '../../src/adapters/grpc/channel-options.ts';
import { MIB } from '../../src/base/limits.ts';
import { preallocate, SECTOR_BYTES } from '../../storage-node/adapters/journal-disk.ts';
import { IS_SYNCED_BY_WRITE } from '../../storage-node/adapters/system-syncs.ts';
import {
  APPEND,
  type ByteStream,
  type FloorPorts,
  FRAME_BYTES,
  inWholeRecords,
  REPLY_BYTES,
} from './service.ts';

const RING_BYTES = 8 * MIB;

const directory = process.argv[2];
if (directory === undefined) throw new Error('the directory argument is missing');
const path = join(directory, 'ring');
await preallocate(path, RING_BYTES);
const ring = openSync(path, constants.O_WRONLY | (IS_SYNCED_BY_WRITE ? constants.O_DSYNC : 0));
let offset = 0;

const tcp = createServer({ noDelay: true }, serve).listen(0, '127.0.0.1');
await once(tcp, 'listening');
const grpc = new Server(SERVER_OPTIONS);
grpc.addService({ append: APPEND }, { append: serve });
const ports: FloorPorts = {
  tcp: (tcp.address() as AddressInfo).port,
  grpc: await bind(grpc, '127.0.0.1:0', null),
};
// The child exits with its parent.
process.on('disconnect', () => process.exit());
process.send?.(ports);

function serve(stream: ByteStream): void {
  const waiting: Buffer[] = [];
  const flush = (): void => {
    const frames = Buffer.concat(waiting.splice(0));
    writeDurably(frames);
    const lastFrame = frames.length - FRAME_BYTES;
    stream.write(frames.subarray(lastFrame, lastFrame + REPLY_BYTES));
  };
  // The client reports a lost connection.
  stream.on('error', () => {});
  stream.on(
    'data',
    inWholeRecords(FRAME_BYTES, (frames) => {
      if (waiting.push(frames) === 1) setImmediate(flush);
    }),
  );
}

function writeDurably(frames: Buffer): void {
  const sectors = Buffer.concat([frames], Math.ceil(frames.length / SECTOR_BYTES) * SECTOR_BYTES);
  if (offset + sectors.length > RING_BYTES) offset = 0;
  const written = writeSync(ring, sectors, 0, sectors.length, offset);
  if (written !== sectors.length) throw new Error(`${written} of ${sectors.length} bytes written`);
  if (!IS_SYNCED_BY_WRITE) fdatasyncSync(ring);
  offset += written;
}
