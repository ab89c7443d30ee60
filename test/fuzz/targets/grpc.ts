/**
 * Fuzzes a storage node behind its real gRPC server, over in-memory disks. Mutated messages arrive over real
 * connections, as unary calls and on streams.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { StorageNodeServer } from '../../../src/adapters/grpc/server.ts';
import { isStreamMethod, methodDefinition } from '../../../src/adapters/grpc/wire.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import { ProcessLevel } from '../../../src/level/process-level.ts';
import type { KvStore } from '../../../src/env/env.ts';
import { assembleNode, type NodeStore } from '../../../storage-node/driver/assemble.ts';
import { emptyImage, MemoryJournalDisk } from '../../support/storage/memory-journal-disk.ts';
import { MemoryKv } from '../../support/storage/memory-kv.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { TEST_NODES } from '../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';
import { type WireRequest, wireRequest } from '../requests.ts';
import type { Target } from '../target.ts';
import { absentClient } from '../../support/storage/absent-client.ts';
import { MemoryExtentDisk } from '../../support/storage/memory-extent-disk.ts';

const RING_BYTES = 4 * 1024 * 1024;
const CALL_TIMEOUT_MS = 5_000;
/** After this many inputs, the client uses a new connection and a new volume. */
const INPUTS_PER_CONNECTION = 1_000;

const quiet: Logger = { log: () => {}, with: () => quiet };
const asIs = (bytes: Buffer): Buffer => bytes;

export const grpc: Target = {
  name: 'grpc',
  weight: 2,
  concurrency: 32,
  open: async () => {
    const node = await startNode();
    let volume = new TestVolume('vol00000', { pgPages: 6 });
    let client = connect(node.server.address);
    let inputs = 0;
    return {
      input: async (random) => {
        inputs += 1;
        if (inputs % INPUTS_PER_CONNECTION === 0) {
          const old = client;
          setTimeout(() => old.close(), CALL_TIMEOUT_MS).unref();
          client = connect(node.server.address);
          volume = new TestVolume(`vol${random.id(5)}`, { pgPages: 6 });
        }
        await exchange(client, wireRequest(random, volume), random);
      },
      check: async () => {
        if (node.failure() !== null) throw node.failure();
        await respondsToStatus(client);
      },
      close: async () => {
        client.close();
        await node.close();
      },
    };
  },
};

async function startNode() {
  let failure: Error | null = null;
  const parts = await assembleNode({
    extentDisk: new MemoryExtentDisk(),
    random: new SeededRandom(1),
    node: {
      nodeId: 'az1-a' as never,
      az: 'az1',
      peers: TEST_NODES.slice(0, 1),
      leaseTermMs: 500,
      crc32: nodeCrc32,
      buildVersion: 'fuzz',
      limits: { roundRecords: 50, roundAgeMs: 100 },
    },
    store: flushable(new MemoryKv()),
    journalDisk: new MemoryJournalDisk(emptyImage(RING_BYTES), true),
    gauges: {
      diskBytes: 0,
      memoryBytes: 0,
      journalWrites: { count: 0, micros: 0 },
      disk: null,
      freeSpace: 'enough',
      noteWritten: () => undefined,
    },
    connect: ({ nodeId }) => absentClient(nodeId),
    crc32: nodeCrc32,
    clock: nodeClock,
    timers: nodeTimers,
    logger: quiet,
    onFatal: (error) => {
      failure ??= error;
    },
  });
  const server = await StorageNodeServer.listen(
    '127.0.0.1:0',
    parts.driver,
    new ProcessLevel({ who: 'storage node' }),
  );
  parts.driver.serve(server);
  parts.driver.start(parts.recovery, 'fuzzfuzzfuzz');
  return {
    server,
    failure: (): Error | null => failure,
    close: async () => {
      parts.driver.stop();
      await server.close();
      parts.journal.abandon();
    },
  };
}

function flushable(store: KvStore): NodeStore {
  return Object.assign(store, { flush: async () => {}, flushLog: async () => {}, reclaim: async () => {} });
}

function connect(address: string): Client {
  return new Client(address, credentials.createInsecure());
}

/** A response, a refusal and a transport error are all acceptable. Only silence is a finding. */
function exchange(client: Client, { method, bytes }: WireRequest, random: SeededRandom): Promise<void> {
  const { path } = methodDefinition(method);
  const message = Buffer.from(bytes);
  const deadline = Date.now() + CALL_TIMEOUT_MS;
  return new Promise((resolve, reject) => {
    const silent = (code: number | undefined): boolean => code === 4;
    if (!isStreamMethod(method)) {
      client.makeUnaryRequest(path, asIs, asIs, message, { deadline }, (error) => {
        if (error !== null && silent(error.code)) reject(new Error(`${method}: no answer`));
        else resolve();
      });
      return;
    }
    const stream = client.makeBidiStreamRequest(path, asIs, asIs, { deadline });
    // An append's response may be delayed by a lease. Sometimes the client disconnects first, which is a
    // separate case.
    const leave = random.chance(0.2);
    stream.on('data', () => stream.end());
    stream.on('error', () => resolve());
    stream.on('end', () => resolve());
    stream.write(message);
    if (leave) stream.cancel();
    else setTimeout(() => stream.end(), 5).unref();
  });
}

function respondsToStatus(client: Client): Promise<void> {
  const { path, requestSerialize } = methodDefinition('status');
  const deadline = Date.now() + CALL_TIMEOUT_MS;
  return new Promise((resolve, reject) => {
    client.makeUnaryRequest(
      path,
      asIs,
      asIs,
      Buffer.from(requestSerialize({ clusterId: '' })),
      { deadline },
      (error) => (error === null ? resolve() : reject(error)),
    );
  });
}
