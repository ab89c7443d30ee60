/**
 * Runs a compute node of a given release, and counts or withholds what it sends: `probe.js ROOT VOLUME NODES`.
 * ROOT is a built checkout of 0.6.0 or later, and NODES lists the storage nodes as JSON.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { ComputeNode } from '../../compute-node/node.ts';
import type { ProcessLevel } from '../../src/level/process-level.ts';
import { type Lsn, type NodeId, toPageNumber, type VolumeId } from '../../src/log/lsn.ts';
import type { StorageNodeClient } from '../../src/messages/transport.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { times } from '../applications/application.ts';
import type { Figures } from '../commits/part.ts';
import { P50, P99 } from '../commits/updates.ts';
import { Histogram } from '../histogram.ts';
import { whileRepeating } from '../load.ts';
import { inParallel } from '../many-volumes.ts';

export type ProbeRequest =
  | { readonly kind: 'read'; readonly afterMs: number }
  | { readonly kind: 'take-over' }
  | { readonly kind: 'die'; readonly missing: readonly NodeId[] };

export interface LastCommit {
  readonly volume: VolumeId;
  readonly lsn: Lsn;
}

const WRITERS = 32;
const READERS = 4;
const TAKEOVERS = 20;
/** The messages that follow the opening of a volume have ended after this long. */
const AFTERMATH_MS = 1_000;
const STRONG = { consistency: 'strong' } as const;

const [root, name, nodesJson] = process.argv.slice(2) as [string, string, string];
process.on('disconnect', () => process.exit());
const load = (path: string) => import(pathToFileURL(join(root, 'dist', path)).href);
const embedded: typeof import('../ways/embedded.ts') = await load('bench/ways/embedded.js');
const grpc: typeof import('../../src/adapters/grpc/client.ts') = await load('src/adapters/grpc/client.js');
const nodes: readonly ClusterNode[] = JSON.parse(nodesJson);
/** Nothing on a stream reaches these nodes. */
const cutOff = new Set<NodeId>();

function connect(node: ClusterNode, level?: ProcessLevel, calls?: string[]): StorageNodeClient {
  const client = new grpc.GrpcStorageNodeClient(node, level);
  const [call, openStream] = [client.call.bind(client), client.openStream.bind(client)];
  client.call = (method, ...rest) => {
    calls?.push(method);
    return call(method, ...rest);
  };
  client.openStream = (...args) => {
    const stream = openStream(...args);
    const send = stream.send.bind(stream);
    stream.send = (...message) => cutOff.has(node.nodeId) || send(...message);
    return stream;
  };
  return client;
}

const volume = await embedded.openEmbedded({ closeLater: () => {} }, nodes, name, connect);
const writers = await embedded.connectWriters(volume, WRITERS);

/** Reads each page once, past the cache, after the writers have run alone for a while. */
function readUnderLoad(afterMs: number): Promise<Figures> {
  const { log, engine } = volume;
  const updates = writers.map((writer) => async () => void (await embedded.commitUpdate(writer)));
  return whileRepeating(updates, async () => {
    await sleep(afterMs);
    const latencies = new Histogram();
    await inParallel(READERS, 0, engine.status().databasePages, async (i) => {
      const startMs = performance.now();
      await log.readPages(log.vdl, [toPageNumber(i + 1)]);
      latencies.recordMs(performance.now() - startMs);
    });
    return {
      reads: latencies.count,
      [P50]: latencies.percentileMs(0.5),
      [P99]: latencies.percentileMs(0.99),
    };
  });
}

/** Counts the calls of a compute node that commits on volumes which another node has closed, one after another. */
async function countTakeoverCalls(): Promise<Figures> {
  const names = times(TAKEOVERS, (i) => `${name}-${i}`);
  const commitOnEach = async (node: ComputeNode): Promise<void> => {
    for (const each of names) {
      const connection = await node.connect(each);
      await connection.runScript('CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES (1)', STRONG);
      await connection.close();
    }
  };
  const calls: string[] = [];
  const taker = await embedded.openComputeNode(nodes, `${name}-taker`, (node, level?: ProcessLevel) =>
    connect(node, level, calls),
  );
  const giver = await embedded.openComputeNode(nodes, `${name}-giver`);
  for (const each of names) await giver.ensureVolume(each);
  await commitOnEach(giver);
  await giver.close();
  calls.length = 0;
  await commitOnEach(taker);
  await sleep(AFTERMATH_MS);
  const counts: Record<string, number> = { calls: calls.length / TAKEOVERS };
  for (const method of calls) counts[method] = (counts[method] ?? 0) + 1 / TAKEOVERS;
  await taker.close();
  return counts;
}

/** The node falls silent as soon as the commit is acknowledged. */
async function commitWithout(missing: readonly NodeId[]): Promise<LastCommit> {
  await sleep(2 * AFTERMATH_MS);
  for (const nodeId of missing) cutOff.add(nodeId);
  await writers[0]!.runScript("UPDATE t SET v = 'last' WHERE id = 1", STRONG);
  for (const { nodeId } of nodes) cutOff.add(nodeId);
  return { volume: volume.log.volume, lsn: volume.log.vdl };
}

process.on('message', async (request: ProbeRequest) => {
  if (request.kind === 'read') process.send?.(await readUnderLoad(request.afterMs));
  else if (request.kind === 'take-over') process.send?.(await countTakeoverCalls());
  else process.send?.(await commitWithout(request.missing), () => process.kill(process.pid, 'SIGKILL'));
});
process.send?.('ready');
