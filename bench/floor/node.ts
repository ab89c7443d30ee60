/**
 * One of the baseline's six child processes: `node floor/node.js DIRECTORY`. It appends what it receives over
 * TCP to a file, syncs, and acknowledges by sequence number. Data that arrives during a sync shares the next
 * sync. It has no checks, no ordering and no store.
 */
import { open } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';

/** The header has the payload's length and the sequence number. */
const HEAD_BYTES = 8;

const directory = process.argv[2];
if (directory === undefined) throw new Error('the directory argument is missing');
const file = await open(join(directory, 'log'), 'a');

const server = createServer((socket) => {
  socket.setNoDelay(true);
  serve(socket);
});
server.listen(0, '127.0.0.1', () => {
  process.send?.({ port: (server.address() as { port: number }).port });
});
// The child exits with its parent.
process.on('disconnect', () => process.exit());

function serve(socket: Socket): void {
  let rest: Buffer = Buffer.alloc(0);
  let waiting: Buffer[] = [];
  let highest = 0;
  let isSyncing = false;
  socket.on('error', () => socket.destroy());
  socket.on('data', (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    let end = 0;
    while (rest.length - end >= HEAD_BYTES) {
      const next = end + HEAD_BYTES + rest.readUInt32LE(end);
      if (rest.length < next) break;
      highest = rest.readUInt32LE(end + 4);
      end = next;
    }
    if (end === 0) return;
    waiting.push(rest.subarray(0, end));
    rest = rest.subarray(end);
    if (!isSyncing) void sync();
  });

  async function sync(): Promise<void> {
    isSyncing = true;
    while (waiting.length > 0) {
      const [batch, upTo] = [waiting, highest];
      waiting = [];
      await file.writev(batch);
      await file.datasync();
      const ack = Buffer.allocUnsafe(4);
      ack.writeUInt32LE(upTo);
      socket.write(ack);
    }
    isSyncing = false;
  }
}
