/** `tidemark storage-node` runs one storage node, or several of one zone, in this process. */
import { join } from 'node:path';
import type { Command } from 'commander';
import { answerStopRequests, notifyParent, STOPPED_NODES } from '../../client/local-cluster/notices.ts';
import { keySourceOf } from '../../src/adapters/encryption/key-source.ts';
import type { StartProgress } from '../../src/adapters/grpc/starting-server.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { setTiering, STORAGE_TIERING } from '../../src/adapters/tiering.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { scaledDeadlines } from '../../src/base/deadlines.ts';
import { badRequest } from '../../src/base/errors.ts';
import { refuseMistypedVariables } from '../../src/base/variables.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { parseAz, parseHostPort, parseNodeId, parseNodeList } from '../../src/register/node-list.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { StorageNodeConfig } from '../../storage-node/config.ts';
import type { HostedNodeEvent } from '../../storage-node/host.ts';
import { CLUSTER_NAME_SETTINGS } from '../process/cluster-name-settings.ts';
import { DEADLINE_SETTINGS } from '../process/deadline-settings.ts';
import { ENCRYPTION_SETTINGS } from '../process/encryption-settings.ts';
import { ERASURE_SETTINGS } from '../process/erasure-settings.ts';
import { EXPOSURE_SETTINGS, refuseOpenStorage } from '../process/exposure-settings.ts';
import { LOG_SETTINGS, loggerOf } from '../process/log-settings.ts';
import { MEMORY_SETTINGS } from '../process/memory-settings.ts';
import { PROTECTION_SETTINGS } from '../process/protection-settings.ts';
import { type Served, serve } from '../process/serve.ts';
import {
  addFlags,
  byteCount,
  flagOf,
  required,
  resolveSettings,
  type Settings,
  text,
  yesOrNo,
} from '../process/settings.ts';
import { openMutualTls, TLS_SETTINGS } from '../process/tls-settings.ts';
import type { CliContext } from '../terminal/context.ts';
import { errorBody } from '../terminal/exit.ts';
import { targetOf } from './target-options.ts';

export const SETTINGS = {
  nodeId: {
    key: 'nodeId',
    placeholder: 'ID',
    help: 'id of the node in the node list; to run several in one process, list their ids: az1-a,az1-b',
    parse: parseNodeIds,
  },
  az: {
    key: 'az',
    placeholder: 'AZ',
    help: 'availability zone; default: the zone in the node list',
    parse: parseAz,
  },
  listen: {
    key: 'listen',
    placeholder: 'HOST:PORT',
    help: 'address to listen on, or a list with one for each node; default: the address in the node list',
    parse: listOf(checkedAddress({ allowPortZero: true })),
  },
  advertise: {
    key: 'advertise',
    placeholder: 'HOST:PORT',
    help: 'address at which other nodes reach this one, if it differs from the listen address; or a list',
    parse: listOf(checkedAddress({})),
  },
  dataDir: {
    key: 'dataDir',
    flag: 'data',
    placeholder: 'DIR',
    help: 'data directory; with several nodes, each uses a subdirectory named after its id',
    parse: text(),
  },
  nodes: {
    key: 'nodes',
    placeholder: 'LIST',
    help: 'storage nodes, including this one: az1-a=az1@host:7100,…; all of a new cluster, or some living ones of an existing cluster',
    parse: parseNodeList,
  },
  join: {
    key: 'join',
    placeholder: 'URL',
    help: 'fetch the node list from this compute node instead of specifying it',
    parse: text(),
  },
  journalBytes: {
    key: 'journalBytes',
    placeholder: 'BYTES',
    help: 'size of the journal ring; default 64MiB',
    parse: byteCount(),
  },
  blockingIo: {
    key: 'blockingIo',
    placeholder: 'yes|no',
    help: 'use a fast disk without a thread, which is faster, but lets a hung disk freeze the process; default yes for one node, no for several',
    parse: yesOrNo(),
  },
  metricsListen: {
    key: 'metricsListen',
    placeholder: 'HOST:PORT',
    help: 'address that serves /metrics for Prometheus; default: disabled',
    parse: checkedAddress({ allowPortZero: true }),
  },
  ...ERASURE_SETTINGS,
  ...MEMORY_SETTINGS,
  ...CLUSTER_NAME_SETTINGS,
  ...DEADLINE_SETTINGS,
  ...TLS_SETTINGS,
  ...EXPOSURE_SETTINGS,
  ...ENCRYPTION_SETTINGS,
  ...PROTECTION_SETTINGS,
  ...LOG_SETTINGS,
} as const;

type StorageNodeSettings = Settings<typeof SETTINGS> & { readonly tls: Tls | null };

/** The settings that list one address for each of the process's nodes. */
const PER_NODE = ['listen', 'advertise'] as const;

/** One storage node of this process. */
interface OwnNode {
  readonly nodeId: NodeId;
  /** They have only this node's addresses. */
  readonly settings: StorageNodeSettings;
  readonly nodes: readonly ClusterNode[];
  readonly dataDir: string;
  /** True if the list is from `--join`. */
  readonly hasJoined: boolean;
}

export function addStorageNodeCommand(program: Command, context: CliContext): void {
  const command = program
    .command('storage-node')
    .description(
      'Run a storage node, or several in one process. Prints one line of JSON when ready, and logs to stderr.',
    );
  addFlags(command, SETTINGS);
  command.action(async (flags: Record<string, unknown>) => {
    refuseMistypedVariables(context.env);
    const settings = resolveSettings(SETTINGS, flags, context.env);
    const [nodeId, ...others] = required(settings.nodeId, SETTINGS.nodeId) as [NodeId, ...NodeId[]];
    requireAddressForEach(settings, others.length + 1);
    const logger = loggerOf(settings);
    const withTls = async (log: Logger) => ({ ...settings, tls: await openMutualTls(settings, log) });
    if (others.length === 0) {
      const own = logger.with({ nodeId });
      await serve('storage-node', own, settings, async () =>
        serveOne(nodeId, await withTls(own), own, context),
      );
    } else {
      const nodeIds = [nodeId, ...others];
      const shared = logger.with({ nodeId: nodeIds.join(',') });
      await serve('storage-node', shared, settings, async () =>
        serveSeveral(nodeIds, await withTls(shared), logger, context),
      );
    }
  });
}

async function serveOne(
  nodeId: NodeId,
  settings: StorageNodeSettings,
  logger: Logger,
  context: CliContext,
): Promise<Served> {
  const own = await ownNode(nodeId, settings, logger, context);
  const { startStorageNode } = await import('../../storage-node/start.ts');
  const { serveWithMetrics } = await import('../process/storage-metrics.ts');
  return serveWithMetrics(settings, own.nodes, [nodeId], async () => {
    const running = await startStorageNode(configOf(own, logger));
    setTiering(STORAGE_TIERING);
    await saveIfJoined(own, logger);
    return {
      ready: { ready: true, kind: 'storage-node', nodeId: running.nodeId, address: running.address },
      close: () => running.close(),
    };
  });
}

/** Finds the node's list of peers, and refuses an address that is open to everyone. */
async function ownNode(
  nodeId: NodeId,
  settings: StorageNodeSettings,
  logger: Logger,
  context: CliContext,
): Promise<OwnNode> {
  const joinUrl = settings.nodes === undefined ? settings.join : undefined;
  const nodes =
    joinUrl === undefined
      ? required(settings.nodes, SETTINGS.nodes)
      : await requestNodes(joinUrl, nodeId, settings, logger, context);
  const { host } = parseHostPort(listenAddressOf(nodeId, settings, nodes), { allowPortZero: true });
  await refuseOpenStorage(host, settings);
  const dataDir = required(settings.dataDir, SETTINGS.dataDir);
  return { nodeId, settings, nodes, dataDir, hasJoined: joinUrl !== undefined };
}

async function saveIfJoined({ hasJoined, dataDir, nodes }: OwnNode, logger: Logger): Promise<void> {
  if (hasJoined) await (await import('../process/join.ts')).saveJoinedNodes(dataDir, nodes, logger);
}

async function requestNodes(
  url: string,
  nodeId: NodeId,
  settings: StorageNodeSettings,
  logger: Logger,
  context: CliContext,
): Promise<readonly ClusterNode[]> {
  const { asMember, nodesToJoin, readJoinedNodes } = await import('../process/join.ts');
  const self = {
    nodeId,
    az: required(settings.az, SETTINGS.az),
    address: required(settings.advertise ?? settings.listen, SETTINGS.listen),
  };
  const saved = await readJoinedNodes(required(settings.dataDir, SETTINGS.dataDir));
  return nodesToJoin(asMember(targetOf({}, context, url), settings.tls), self, saved, logger);
}

async function serveSeveral(
  nodeIds: readonly NodeId[],
  settings: StorageNodeSettings,
  logger: Logger,
  context: CliContext,
): Promise<Served> {
  const unlisted = nodeIds.find((nodeId) => settings.nodes?.every((node) => node.nodeId !== nodeId));
  if (unlisted !== undefined) {
    throw badRequest(`storage node ${unlisted} is not in the node list`);
  }
  const all = await Promise.all(
    nodeIds.map((nodeId, i) => {
      const own = {
        ...settings,
        listen: settings.listen?.split(',')[i],
        advertise: settings.advertise?.split(',')[i],
        dataDir: settings.dataDir && join(settings.dataDir, nodeId),
      };
      return ownNode(nodeId, own, logger.with({ nodeId }), context);
    }),
  );
  const [{ startStorageNode }, { hostStorageNodes }, { serveWithMetrics }] = await Promise.all([
    import('../../storage-node/start.ts'),
    import('../../storage-node/host.ts'),
    import('../process/storage-metrics.ts'),
  ]);
  const begin = (): ReturnType<typeof hostStorageNodes> =>
    hostStorageNodes(
      all.map((node, i) => {
        const { nodeId } = node;
        const own = logger.with({ nodeId });
        const config = {
          ...configOf(node, own),
          processNodes: nodeIds.length,
          // The first node usually gets a boxcar first. It syncs in a thread, so the next one need not wait.
          mayJournalBlock: i > 0 || nodeIds.length === 1,
        };
        return {
          nodeId,
          start: async (onFatal) => {
            const running = await startStorageNode({ ...config, onFatal });
            await saveIfJoined(node, own);
            return running;
          },
          onEvent: (event) => reportEvent(nodeId, event, own),
        };
      }),
      context.env[STOPPED_NODES]?.split(','),
    );
  const listed = all.flatMap(({ nodeId, nodes }) => nodes.filter((node) => node.nodeId === nodeId));
  return serveWithMetrics(settings, listed, nodeIds, async () => {
    const host = await begin();
    setTiering(STORAGE_TIERING);
    const described = (failed: typeof host.failed) =>
      failed.map(({ nodeId, error }) => ({ nodeId, error: errorBody(error) }));
    answerStopRequests(async ({ stopped }) => {
      logger.log('info', 'stopping or starting storage nodes on request', { stopped: stopped.join() });
      return { failed: described(await host.keepStopped(stopped)) };
    });
    return {
      ready: {
        ready: true,
        kind: 'storage-nodes',
        nodes: host.running.map(({ nodeId, address }) => ({ nodeId, address })),
        failed: described(host.failed),
      },
      close: () => host.close(),
    };
  });
}

function listenAddressOf(
  nodeId: NodeId,
  settings: StorageNodeSettings,
  nodes: readonly ClusterNode[],
): string {
  return required(settings.listen ?? nodes.find((node) => node.nodeId === nodeId)?.address, SETTINGS.listen);
}

function requireAddressForEach(settings: Settings<typeof SETTINGS>, count: number): void {
  for (const name of PER_NODE) {
    const given = settings[name]?.split(',').length ?? count;
    if (given === count) continue;
    throw badRequest(
      `--${flagOf(SETTINGS[name])} needs one address for each storage node, but has ${given} for ${count}`,
      {
        nextStep: 'Separate them by commas, in the order of --node-id.',
      },
    );
  }
}

function listOf(parse: (text: string) => string): (text: string) => string {
  return (list) =>
    list
      .split(',')
      .map((each) => parse(each.trim()))
      .join();
}

function configOf(
  { nodeId, settings, nodes, dataDir, hasJoined }: OwnNode,
  logger: Logger,
): StorageNodeConfig {
  const self = nodes.find((node) => node.nodeId === nodeId);
  return {
    nodeId,
    az: settings.az ?? self?.az ?? '',
    listen: listenAddressOf(nodeId, settings, nodes),
    nodes,
    dataDir,
    hasJoined,
    clusterName: settings.clusterName,
    keySource: keySourceOf(settings),
    refusesClearText: settings.overrideProtection?.includes('encryption') !== true,
    tls: settings.tls,
    mayBlock: settings.blockingIo ?? settings.nodeId?.length === 1,
    deadlines: scaledDeadlines(settings.deadlineFactor),
    logger,
    onProgress: reportProgress(nodeId),
    onShortage: (shortage) => notifyParent({ nodeId, notice: { kind: 'shortage', shortage } }),
    ...(settings.advertise === undefined ? {} : { advertise: settings.advertise }),
    ...(settings.memoryBytes === undefined ? {} : { memoryBytes: settings.memoryBytes }),
    ...(settings.eraseWithin === undefined ? {} : { eraseWithinMs: settings.eraseWithin }),
    ...(settings.journalBytes === undefined ? {} : { journalBytes: settings.journalBytes }),
  };
}

function reportEvent(nodeId: NodeId, event: HostedNodeEvent, logger: Logger): void {
  if (event.kind === 'restarted') {
    logger.log('info', 'the storage node restarted');
    notifyParent({ nodeId, notice: event });
    return;
  }
  const { kind, error, restartInMs } = event;
  if (kind === 'not-started') logger.log('error', 'could not start', { error });
  notifyParent({ nodeId, notice: { kind, error: errorBody(error), restartInMs } });
}

/** Returns a callback that reports startup progress to the parent process, once per percentage point. */
function reportProgress(nodeId: NodeId): (progress: StartProgress) => void {
  let reported = -1;
  return ({ doneBytes, totalBytes }) => {
    const percent = Math.floor((100 * doneBytes) / totalBytes);
    if (percent === reported) return;
    reported = percent;
    notifyParent({ nodeId, notice: { kind: 'starting', percent } });
  };
}

function checkedAddress(options: { readonly allowPortZero?: boolean }): (value: string) => string {
  return (value) => {
    parseHostPort(value, options);
    return value;
  };
}

function parseNodeIds(list: string): readonly NodeId[] {
  const nodeIds = list.split(',').map(parseNodeId);
  if (new Set(nodeIds).size === nodeIds.length) return nodeIds;
  throw badRequest(`"${list}" lists a storage node twice`);
}
