/**
 * Implements `open`. It starts a compute node in the caller's process and gives it the interface of
 * `@libsql/client`. The storage nodes run elsewhere (`nodes`) or are started for it (`directory`). SQLite
 * runs in a worker thread, with no wire protocol between it and the caller.
 *
 * This is an ordinary compute node. If several applications open a volume, one is the primary. The others
 * forward writes to it, act as read replicas, and take over when it exits.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { NODE_FEATURES } from '../compute-node/features/node-list.ts';
import { undoing } from '../src/base/cleanup.ts';
import { type SharedDirectory, shareDirectory } from './local-cluster/share-directory.ts';
import { keySourceIn } from '../src/adapters/encryption/key-source.ts';
import type { CacheFileOptions } from '../compute-node/cache-setup.ts';
import { ComputeNode } from '../compute-node/node.ts';
import { DEFAULT_SESSION_LIMITS } from '../compute-node/session/limits.ts';
import { idleTimers } from '../compute-node/session/idle-timers.ts';
import { splitSettings } from '../compute-node/session/pragma-settings.ts';
import { Sessions } from '../compute-node/session/sessions.ts';
import { type MemoryPlan, planMemory } from '../compute-node/memory-plan.ts';
import { engineLimits, poolLimits, shortLimits } from '../compute-node/server/node-limits.ts';
import { ENGINE_WORKER_URL } from '../compute-node/main/start.ts';
import { containerMemoryBytes } from '../src/adapters/container-memory.ts';
import { setMemoryAllowance } from '../src/adapters/process-memory.ts';
import { shareMemory } from './local-cluster/memory-shares.ts';
import { MIN_STORAGE_NODES } from './local-cluster/layout.ts';
import { listenForPeers } from '../compute-node/server/peer-listener.ts';
import { dialBy } from '../compute-node/server/peers/dial.ts';
import { BUILD_VERSION } from '../src/adapters/build-info.ts';
import { awaited, becomeGuest } from '../src/adapters/guest.ts';
import { silentLogger } from '../src/adapters/logger.ts';
import { badRequest } from '../src/base/errors.ts';
import { DEFAULT_COMMIT_TIMEOUT_MS, DEFAULT_PG_PAGES, DEFAULT_WINDOW_MS, MIB } from '../src/base/limits.ts';
import { refuseUnknownOptions } from '../src/base/unknown-names.ts';
import { refuseMistypedVariables } from '../src/base/variables.ts';
import { type Override, parseOverrides } from '../src/register/protections.ts';
import { type Member, KeptMember } from './kept-member.ts';
import { formatNodeList, parseNodeList } from '../src/register/node-list.ts';
import type { ClusterNode } from '../src/register/values.ts';
import { awaitedClient } from './awaited-client.ts';
import { type ClientNode, type ClientSettings, InProcessClient } from './client.ts';
import type { OpenConfig, OpenTls, StorageNodeAddress } from './config.ts';
import type { Client } from './types.ts';
import { storageTlsVariables } from './local-cluster/tls-variables.ts';
import { Tls } from '../src/adapters/tls/tls.ts';
import { parseAllowPlain, plainWarning, type TlsOptions } from '../src/adapters/tls/options.ts';
import { type Deadlines, scaledDeadlines } from '../src/base/deadlines.ts';
import type { ClientFeature, NodeStart } from './feature.ts';
import type { ComputeNodeOptions } from '../compute-node/node-options.ts';

const DEFAULT_DIRECTORY = 'tidemark-data';
const DEFAULT_VOLUME = 'main';
const DEFAULT_CONCURRENCY = 256;
/** The memory belongs to the application, so one volume does not take the whole budget unless it is asked to. */
const PAGE_CACHE_BYTES = 256 * MIB;
/** The path of the built `tidemark` command, which runs the storage nodes. */
const COMMAND_PATH = fileURLToPath(new URL('../cli/main.js', import.meta.url));
/** The names of the core's options. */
const OPTIONS: readonly (keyof OpenConfig)[] = [
  'nodes',
  'clusterName',
  'directory',
  'storageProcesses',
  'tls',
  'volume',
  'create',
  'intMode',
  'concurrency',
  'consistency',
  'computeId',
  'logger',
  'memoryBytes',
  'pageCacheBytes',
  'cacheMemoryBytes',
  'sqlMemoryBytes',
  'cacheDir',
  'cacheDiskBytes',
  'tempDir',
  'tempBytes',
  'maxTransactionBytes',
  'transactionMemoryBytes',
  'maxSqlThreads',
  'threadPerVolume',
  'shortPath',
  'statementTimeoutMs',
  'transactionTimeoutMs',
  'busyTimeoutMs',
  'commitTimeoutMs',
  'deadlineFactor',
  'overrideProtection',
];

/**
 * Resolves with a client once the volume is open. Rejects with a LibsqlError such as VOLUME_HELD, NO_QUORUM
 * or IN_USE.
 */
export function openInProcess(config: OpenConfig, features: readonly ClientFeature[]): Promise<Client> {
  becomeGuest();
  return awaited(openClient(config, features));
}

async function openClient(config: OpenConfig, features: readonly ClientFeature[]): Promise<Client> {
  const settings: ClientSettings = {
    volume: config.volume ?? DEFAULT_VOLUME,
    intMode: config.intMode ?? 'number',
    concurrency:
      config.concurrency === 0 ? Number.POSITIVE_INFINITY : (config.concurrency ?? DEFAULT_CONCURRENCY),
    level: config.consistency ?? 'strong',
  };
  const start = async (isFirst: boolean): Promise<ClientNode> =>
    startNode(config, features, splitSettings(settings.volume)[0], isFirst);
  const client = new InProcessClient({ settings, features, node: start(true), reopen: () => start(false) });
  return awaitedClient(await client.opened().catch(undoing(() => client.close().catch(() => undefined))));
}

async function startNode(
  config: OpenConfig,
  features: readonly ClientFeature[],
  volume: string,
  isFirst: boolean,
): Promise<ClientNode> {
  checkOptions(config, features);
  if (config.nodes !== undefined && config.directory !== undefined) {
    throw badRequest('the options nodes and directory are mutually exclusive', {
      nextStep: 'Set nodes to connect to running storage nodes, or directory to run them on this machine.',
    });
  }
  checkThreadOptions(config);
  refuseMistypedVariables(process.env);
  const { factor } = deadlinesIn(config);
  const tlsOptions = config.tls === undefined ? null : tlsOptionsOf(config.tls);
  const tls = tlsOptions === null ? null : await Tls.open(tlsOptions, config.logger ?? silentLogger);
  let shared: SharedDirectory | null = null;
  try {
    if (config.nodes !== undefined)
      return await joinCluster(config, volume, {
        nodes: nodeList(config.nodes),
        shared,
        tls,
        isFirst,
        features,
      });
    shared = await shareDirectory({
      directory: config.directory ?? DEFAULT_DIRECTORY,
      storageProcesses: config.storageProcesses,
      commandPath: COMMAND_PATH,
      env: {
        ...process.env,
        ...storageTlsVariables(tlsOptions),
        TIDEMARK_DEADLINE_FACTOR: String(factor),
        TIDEMARK_OVERRIDE_PROTECTION: overriddenIn(config).join(),
      },
    });
    return await joinCluster(config, volume, { nodes: shared.nodes, shared, tls, isFirst, features });
  } catch (error) {
    tls?.close();
    await shared?.leave();
    throw error;
  }
}

function checkOptions(config: OpenConfig, features: readonly ClientFeature[]): void {
  if (Object.hasOwn(config, 'encryptionKey')) {
    throw badRequest('open() has no option "encryptionKey"', {
      nextStep: 'Set TIDEMARK_ENCRYPTION_KEY_FILE instead, as docs/operation/encryption.md describes.',
    });
  }
  const names = [...OPTIONS, ...features.flatMap(({ options = [] }) => options)];
  refuseUnknownOptions<object>('open()', config, Object.fromEntries(names.map((name) => [name, true])));
  refuseUnknownOptions('tls', config.tls, { cert: true, key: true, clusterCa: true, allowPlain: true });
  for (const feature of features) feature.check?.(config);
}

function checkThreadOptions({
  maxSqlThreads = 1,
  threadPerVolume = false,
  shortPath = true,
}: OpenConfig): void {
  if (!Number.isInteger(maxSqlThreads) || maxSqlThreads < 1)
    throw badRequest('maxSqlThreads must be a whole number of at least 1');
  if (typeof threadPerVolume !== 'boolean') throw badRequest('threadPerVolume must be true or false');
  if (typeof shortPath !== 'boolean') throw badRequest('shortPath must be true or false');
}

function deadlinesIn({ deadlineFactor }: OpenConfig): Deadlines {
  return scaledDeadlines(deadlineFactor ?? Number(process.env.TIDEMARK_DEADLINE_FACTOR || 1));
}

function overriddenIn({ overrideProtection }: OpenConfig): readonly Override[] {
  const list = String(overrideProtection ?? process.env.TIDEMARK_OVERRIDE_PROTECTION ?? '');
  return list === '' ? [] : parseOverrides(list);
}

function tlsOptionsOf(given: OpenTls): TlsOptions {
  const { cert, key, clusterCa, allowPlain = 'no' } = { ...given };
  if (![cert, key, clusterCa].every((path) => typeof path === 'string' && path !== '')) {
    throw badRequest('the tls option requires cert, key and clusterCa', {
      nextStep: 'Set each to the path of a PEM file; `tidemark certs create` creates them.',
    });
  }
  return { own: { cert, key }, clusterCa, forClients: null, allowPlain: parseAllowPlain(allowPlain) };
}

interface JoinOptions {
  readonly nodes: readonly ClusterNode[];
  readonly shared: SharedDirectory | null;
  readonly tls: Tls | null;
  readonly isFirst: boolean;
  readonly features: readonly ClientFeature[];
}

async function joinCluster(config: OpenConfig, volume: string, options: JoinOptions): Promise<ClientNode> {
  const { shared, tls } = options;
  const sessions = new Sessions(DEFAULT_SESSION_LIMITS, idleTimers);
  const computeId = config.computeId ?? freshComputeId();
  const kept = await KeptMember.start(sessions, (isRestart) =>
    startMember(config, volume, { ...options, computeId, isRestart }),
  );
  return {
    sessions,
    resolveVolume: async (name) => (await kept.node()).sessions(name),
    computeNode: () => kept.node(),
    createVolume: async (name, options) => void (await (await kept.node()).createVolume(name, options)),
    close: async () => {
      await kept.close();
      tls?.close();
      await shared?.leave();
    },
  };
}

interface MemberOptions extends JoinOptions {
  readonly computeId: string;
  readonly isRestart: boolean;
}

async function startMember(
  config: OpenConfig,
  volume: string,
  { nodes, shared, tls, isFirst, features, computeId, isRestart }: MemberOptions,
): Promise<Member> {
  const keySource = keySourceIn(process.env);
  const overridden = overriddenIn(config);
  const directory = shared === null ? null : (config.directory ?? DEFAULT_DIRECTORY);
  const start: NodeStart = { config, keySource, overridden, directory, isFirst, isRestart };
  const featureOptions: Partial<ComputeNodeOptions> = {};
  for (const feature of features) Object.assign(featureOptions, await feature.nodeOptions?.(start));
  const listener = await listenForPeers(nodes[0]?.address ?? '', tls);
  const warning = plainWarning(new URL(listener.url).hostname, tls);
  if (warning !== null) config.logger?.log('warn', warning);
  const plan = planFor(config);
  setMemoryAllowance(plan.allowance);
  const node = await ComputeNode.open(
    {
      ...featureOptions,
      computeId,
      advertiseUrl: listener.url,
      nodes,
      clusterName:
        shared === null ? (config.clusterName ?? process.env.TIDEMARK_CLUSTER_NAME) : shared.clusterName,
      tls,
      dialBy,
      workerUrl: ENGINE_WORKER_URL,
      engineLimits: engineLimits(config, plan),
      poolLimits: poolLimits(plan),
      shortLimits: shortLimits(config, plan),
      cacheFiles: cacheFilesOf(config),
      commitTimeoutMs: config.commitTimeoutMs ?? DEFAULT_COMMIT_TIMEOUT_MS,
      deadlines: deadlinesIn(config),
      maxOpenVolumes: plan.maxOpenVolumes,
      logLimits: plan.logLimits,
      pgPages: DEFAULT_PG_PAGES,
      windowMs: DEFAULT_WINDOW_MS,
      // The storage nodes of a shared directory all start together, with this release.
      isLevelRaised: shared !== null,
      logger: config.logger ?? silentLogger,
    },
    NODE_FEATURES,
  ).catch(undoing(() => listener.close()));
  listener.open(node.linkAcceptor, async (request, response) => {
    // Most programs never get such a request, so they do not load its code.
    const { servePeerAdmin } = await import('../compute-node/main/peer-admin.ts');
    const uptimeMs = Math.round(performance.now());
    await servePeerAdmin(
      node,
      { computeId, version: BUILD_VERSION, url: listener.url, uptimeMs },
      request,
      response,
    );
  });
  try {
    for (const feature of features) await feature.checkNode?.(node, start);
    const isMade = volume === DEFAULT_VOLUME || config.create === true;
    if (isMade) await node.ensureVolume(volume);
  } catch (error) {
    await node.close();
    listener.close();
    throw error;
  }
  const lastSteps = features.flatMap((feature) => feature.attach?.(node) ?? []);
  const { problem } = node;
  // The application's log may go unread.
  if (problem !== null) process.emitWarning(problem, 'TidemarkWarning');
  return {
    node,
    close: async () => {
      for (const step of lastSteps) await step();
      await node.leave();
      await node.close();
      listener.close();
    },
  };
}

function cacheFilesOf({ cacheDir, cacheDiskBytes, computeId }: OpenConfig): CacheFileOptions | undefined {
  if (cacheDiskBytes !== undefined && !(cacheDiskBytes === 0 || (cacheDiskBytes > 0 && cacheDir))) {
    throw badRequest('cacheDiskBytes must be a number of bytes, and requires cacheDir', {
      nextStep: 'Set cacheDir to a directory on a local SSD.',
    });
  }
  if (!cacheDir) return undefined;
  // The default id of a compute node changes with each start, and the files would be lost with it.
  const owner = computeId ?? 'application';
  return {
    directory: resolve(cacheDir),
    diskBytes: cacheDiskBytes,
    owner,
    keySource: () => keySourceIn(process.env),
  };
}

/** Validates a node list in the same way as the command line does. */
function nodeList(nodes: string | readonly StorageNodeAddress[]): readonly ClusterNode[] {
  return parseNodeList(typeof nodes === 'string' ? nodes : formatNodeList(nodes as readonly ClusterNode[]));
}

function freshComputeId(): string {
  return `${hostname().replace(/[^A-Za-z0-9.-]/g, '-')}-${process.pid}-${randomBytes(4).toString('hex')}`;
}

/** In a small container, the compute node leaves about half of the memory to the application and any storage nodes. */
function planFor(config: OpenConfig): MemoryPlan {
  const containerBytes = containerMemoryBytes();
  const { memoryBytes = shareMemory(containerBytes, MIN_STORAGE_NODES, 1).computeNodeBytes } = config;
  const plan = planMemory(memoryBytes, config);
  const { pageCacheBytes = config.cacheMemoryBytes ?? Math.min(plan.cacheMemoryBytes, PAGE_CACHE_BYTES) } =
    config;
  // The resident size includes the application's memory, so the ceiling is that of the whole container.
  const { ceilingBytes } = planMemory(Math.max(containerBytes, memoryBytes), config).allowance;
  return { ...plan, pageCacheBytes, allowance: { ...plan.allowance, ceilingBytes } };
}
