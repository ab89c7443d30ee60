import { openDirectory, type VolumeDirectory } from '../../../../compute-node/cluster/io/directory.ts';
import type { GlobalDatabases } from '../../../../compute-node/features/global/global-databases.ts';
import { NO_REGIONS } from '../../../../compute-node/features/global/link/context.ts';
import type { Question, Regions, View } from '../../../../compute-node/features/global/link/messages.ts';
import { globalStateOf } from '../../../../compute-node/features/global/link/mode.ts';
import type { GlobalState } from '../../../../compute-node/features/global/link/state.ts';
import { nodeClock } from '../../../../src/adapters/clock.ts';
import { nodeCrc32 } from '../../../../src/adapters/crc32.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../../src/adapters/random.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { DEFAULT_WINDOW_MS } from '../../../../src/base/limits.ts';
import { toLsn } from '../../../../src/log/lsn.ts';
import { NO_RESTRICTIONS } from '../../../../src/register/tenant.ts';
import { leanNode, read as readPage, write as writePage } from '../../compute/lean-node.ts';
import { MemoryEngine } from '../../engine/memory-engine.ts';
import { TEST_NODES } from '../../storage/storage-cluster.ts';
import { MemoryTransport } from '../../log/writer-memory-transport.ts';

export const common = {
  clock: nodeClock,
  timers: nodeTimers,
  random: nodeRandom,
  logger: silentLogger,
  crc32: nodeCrc32,
};
export const UNOBSERVED = { onProgress: () => {}, signal: new AbortController().signal };
export const POLLING = { interval: 10 };
const closing: (() => Promise<void>)[] = [];

/** Call it after each test. */
export async function closeRegions(): Promise<void> {
  await Promise.all(closing.splice(0).map((close) => close()));
}

/** Adds to what `closeRegions` closes. */
export function closeLater(close: () => Promise<void>): void {
  closing.push(close);
}

export function computeNode(
  { clients }: MemoryTransport,
  directory: VolumeDirectory,
  computeId: string,
  regions: Regions,
) {
  const { volumes, features, links, timelines, computeNodes } = leanNode({
    incarnation: computeId,
    settings: {
      advertiseUrl: 'http://here',
      commitTimeoutMs: 60_000,
      maxOpenVolumes: 10,
      pgPages: 100,
      windowMs: DEFAULT_WINDOW_MS,
    },
    environment: common,
    directory,
    regions,
    connect: ({ nodeId }) => clients.get(nodeId)!,
    openEngine: async (opening, _onEnded, onMode) => {
      const { mode } = await directory.settings.read((await opening).volume);
      if (mode !== undefined) onMode?.(mode);
      return new MemoryEngine();
    },
  });
  const { global } = features;
  const { usage } = features.tenants;
  // Tests decide when the cache of tenants is refreshed.
  links.heartbeats.observer = null;
  const close = async (): Promise<void> => {
    global.close();
    await Promise.all([usage.stop(), timelines.close(), computeNodes.leave()]);
    await volumes.close();
    links.close();
  };
  return { context: global.context, volumes, global, timelines, close };
}

interface Network {
  /** Fails the requests that this region sends. */
  isCut: boolean;
  /** Fails the requests to and from these regions. */
  readonly separated: string[];
}

type Reachable = Record<string, { readonly global: GlobalDatabases; readonly network: Network }>;

/** With `original`, the cluster starts from images of that one's disks. */
async function region(
  own: string,
  peers: readonly string[],
  all: Reachable,
  lal: number,
  original?: MemoryTransport,
) {
  const transport = new MemoryTransport(TEST_NODES, original?.cluster.images());
  const settings = { defaultPgPages: 100, lal };
  const directory = await openDirectory({
    ...common,
    clients: transport.clients,
    nodes: TEST_NODES,
    settings,
  });
  const network: Network = { isCut: false, separated: [] };
  const cross = async <T>(to: string, message: T): Promise<T> =>
    network.isCut || network.separated.includes(to) || all[to]!.network.separated.includes(own)
      ? Promise.reject(new TidemarkError('UNAVAILABLE', 'cut'))
      : message;
  const regions: Regions = {
    ...NO_REGIONS,
    own,
    peers,
    call: async (name, request) =>
      cross(request.to, await all[request.to]!.global.respond(name, await cross(request.to, request))),
    upload: (to, name, frames) => all[to]!.global.receiveCopy(name, frames),
  };
  const nodes: ReturnType<typeof computeNode>[] = [];
  /** Starts a compute node of this cluster, which knows the given regions. */
  const startNode = (known: Regions) => {
    const node = computeNode(transport, directory, `${own}-${original ? 'copy-' : ''}${nodes.length}`, known);
    nodes.push(node);
    return node;
  };
  const { context, volumes, global } = startNode(regions);
  closing.push(async () => {
    await Promise.all(nodes.map(({ close }) => close()));
    directory.close();
    transport.close();
  });
  if (original === undefined) await directory.createVolume('main', { foreignKeys: own === 'eu' });
  const open = () => volumes.get('main');
  const state = async () => globalStateOf((await open()).mode) as GlobalState;
  return {
    name: own,
    context,
    directory,
    volumes,
    global,
    regions,
    network,
    open,
    state,
    startNode,
    transport,
  };
}

export type Region = Awaited<ReturnType<typeof region>>;

/** Each region has a volume `main`, which was never written to. */
export async function startRegions<Name extends string>(names: readonly Name[], secondLal = 1_000) {
  const all = {} as Record<Name, Region>;
  for (const name of names)
    all[name] = await region(
      name,
      names.filter((other) => other !== name),
      all,
      name === names[1] ? secondLal : 1_000,
    );
  return all;
}

/** Starts a copy of a region's cluster with the same settings. It reaches the other regions, but they do not reach it. */
export function startCopy(
  all: Record<string, Region>,
  { name, regions, transport }: Region,
): Promise<Region> {
  return region(name, regions.peers, all, 1_000, transport);
}

export const unusedRegions = (secondLal?: number) => startRegions(['us', 'eu'], secondLal);

/** Returns a view with the region's stored state. */
export async function viewOf({ state, directory }: Region): Promise<View> {
  const settings = { foreignKeys: false, concurrentTransactions: false, maxBytes: null };
  const live = {
    lsn: toLsn(1),
    position: null,
    end: null,
    tail: null,
    stalled: null,
    isCurrent: false,
    lagMs: 0,
  };
  return {
    ...(await state()),
    ...live,
    settings,
    tenant: { ...NO_RESTRICTIONS, tokens: null },
    level: directory.level.inForce,
  };
}

export async function twoRegions(secondLal = 1_000) {
  const { us, eu } = await unusedRegions(secondLal);
  await write(us, 1, 0);
  const add = (maxLagMs: number | null = null) => us.global.add('main', { to: 'eu', maxLagMs }, UNOBSERVED);
  /** Sends a request to `us` as if `eu` had this view. */
  const ask = async (question: Question, fields: Partial<View> = {}) => {
    const view = { ...(await viewOf(eu)), ...fields };
    return us.global.respond('main', { to: 'us', view, question, sender: eu.context.incarnation });
  };
  return { us, eu, add, ask };
}

/** Fills a page with `byte`. Zeros in page 1 mean that the database has no pages. */
export async function write(to: Region, page: number, byte: number): Promise<void> {
  await writePage(to, 'main', byte, page);
}

export const read = (from: Region, page: number): Promise<number | undefined> => readPage(from, 'main', page);

/** Fails the requests between the regions, also those in flight. Returns the function that undoes this. */
export function cut(...sides: Region[]): () => void {
  for (const { network } of sides) network.isCut = true;
  return () => {
    for (const { network } of sides) network.isCut = false;
  };
}

/** Fails the requests between a region and some others, in both directions. Returns the function that undoes this. */
export function separate({ network: { separated } }: Region, ...others: Pick<Region, 'name'>[]): () => void {
  separated.push(...others.map(({ name }) => name));
  return () => {
    for (const { name } of others) separated.splice(separated.indexOf(name), 1);
  };
}

export const isolate = (one: Region) => separate(one, ...one.regions.peers.map((name) => ({ name })));
