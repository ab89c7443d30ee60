/** The first half of a compute node's start: it reaches the storage nodes, and prepares what the node's parts are made from. */
import { nodeClock } from '../src/adapters/clock.ts';
import { nodeCrc32 } from '../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../src/adapters/grpc/client.ts';
import { NodeClients } from '../src/adapters/node-clients.ts';
import { nodeRandom } from '../src/adapters/random.ts';
import { nodeTimers } from '../src/adapters/timers.ts';
import { DEFAULT_DEADLINES } from '../src/base/deadlines.ts';
import { ProcessLevel } from '../src/level/process-level.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { ClusterNode } from '../src/register/values.ts';
import { type DiskCache, openDiskCache } from './cache-setup.ts';
import { openDirectory, type VolumeDirectory } from './cluster/io/directory.ts';
import type { NodeEnvironment } from './cluster/io/environment.ts';
import { ClusterClock } from './cluster/io/time/cluster-clock.ts';
import { withCurrentVotes } from './cluster/io/votes/current-votes.ts';
import { MetadataNodes } from './cluster/metadata-nodes.ts';
import { prepareTempDirectory } from './engine/scratch/temp-directory.ts';
import type { NodeFeature } from './node-feature.ts';
import type { ComputeNodeOptions } from './node-options.ts';
import { type PreparedFeatures, RunningFeatures } from './running-features.ts';

export interface NodeFoundation {
  /** The node's options, as its features have changed them. */
  readonly options: ComputeNodeOptions;
  readonly nodes: NodeClients;
  readonly connect: (node: ClusterNode) => StorageNodeClient;
  readonly directory: VolumeDirectory;
  readonly environment: NodeEnvironment & { readonly clock: ClusterClock };
  readonly diskCache: DiskCache | null;
  readonly prepared: PreparedFeatures;
}

/** Closes what it has opened if a step fails, `build` included. */
export async function joinAsComputeNode<Node>(
  options: ComputeNodeOptions,
  features: readonly NodeFeature[],
  build: (foundation: NodeFoundation) => Node,
): Promise<Node> {
  await prepareTempDirectory(options.engineLimits.tempDirectory, options.logger);
  const level = new ProcessLevel({
    who: `compute node ${options.computeId}`,
    clusterName: options.clusterName,
    warn: (message) => options.logger.log('warn', message),
  });
  const connect = (node: ClusterNode) =>
    options.connect?.(node, level) ?? new GrpcStorageNodeClient(node, level, options.tls, options.deadlines);
  const metadata = new MetadataNodes(options.nodes);
  const timers = { ...nodeTimers, deadlines: options.deadlines ?? DEFAULT_DEADLINES };
  const nodes = new NodeClients(withCurrentVotes(connect, { ...options, timers }), options.nodes, {
    timers,
    logger: options.logger,
    who: level.who,
  });
  const clock = new ClusterClock({
    ...options,
    machine: nodeClock,
    clients: nodes.clients,
    voters: metadata,
    timers,
  });
  const environment = {
    clock,
    timers,
    random: nodeRandom,
    crc32: nodeCrc32,
    logger: options.logger,
  };
  metadata.onNodes((found) => nodes.learn(found));
  let directory: VolumeDirectory | null = null;
  const prepared: PreparedFeatures = { parts: {}, running: [] };
  try {
    directory = await openDirectory({
      ...environment,
      clients: nodes.clients,
      nodes: options.nodes,
      metadata,
      settings: { defaultPgPages: options.pgPages },
      level,
      isLevelRaised: options.isLevelRaised === true,
    });
    nodes.learn(directory.cluster);
    await clock.confirm();
    let settled = options;
    for (const feature of features) {
      const node = { options: settled, directory, clients: nodes.clients, timers, features: prepared.parts };
      const running = await feature.prepare?.(node);
      if (running === undefined) continue;
      prepared.running.push(running);
      settled = { ...settled, ...running.options };
    }
    await directory.level.recordLowest();
    const self = { ...options, memoryBytes: options.engineLimits.cacheMemoryBytes };
    const diskCache =
      options.cacheFiles === undefined
        ? null
        : await openDiskCache(options.cacheFiles, self, { clients: nodes.clients, directory });
    return build({ options: settled, nodes, connect, directory, environment, diskCache, prepared });
  } catch (error) {
    await new RunningFeatures(prepared.running).close();
    directory?.close();
    clock.close();
    nodes.close();
    throw error;
  }
}
