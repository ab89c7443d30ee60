/**
 * The layout of the data directory of `up`:
 *
 *     up.lock           the process that runs the cluster (lock.ts)
 *     programs.json     that process's address and token, for other users of the directory (keeper-protocol.ts)
 *     cluster.json      the storage nodes and their ports, which persist across restarts:
 *                       {"format": 1, "nodes": [{"nodeId", "az", "port"}]}
 *     nodes/az1-a/      a storage node's data directory
 *     cache/            the cache files of the compute nodes, which may be deleted at any time
 *     logs/az1.log      the log of a storage process (storage-processes.ts)
 *     logs/compute.log  the log of the compute node
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { badRequest, TidemarkError } from '../../src/base/errors.ts';
import { freePorts, waitForFreePort } from './ports.ts';

export const DEFAULT_DATA = './tidemark-data';
const FORMAT = 1;
const FILE = 'cluster.json';
/** The six-replica quorum needs three availability zones. */
const ZONES = 3;
export const MIN_STORAGE_NODES = 6;
export const MAX_STORAGE_NODES = 60;

interface LocalNode {
  readonly nodeId: string;
  readonly az: string;
  readonly port: number;
}

export interface Layout {
  readonly directory: string;
  readonly nodes: readonly LocalNode[];
  /** The nodes that got a new port because their saved one was in use. */
  readonly movedNodes: readonly string[];
  readonly isNew: boolean;
}

/** Names `count` nodes, spread evenly over three zones: az1-a, az1-b, az2-a and so on. */
export function nodeNames(count: number): { readonly nodeId: string; readonly az: string }[] {
  const names = Array.from({ length: count }, (_, i) => {
    const az = `az${(i % ZONES) + 1}`;
    return { az, nodeId: `${az}-${String.fromCharCode(97 + Math.floor(i / ZONES))}` };
  });
  return names.sort((a, b) => (a.nodeId < b.nodeId ? -1 : 1));
}

/**
 * Creates the layout or loads the existing one. It waits up to `portWaitMs` for saved ports to become free,
 * because running applications know the storage nodes by them. Throws WRONG_FORMAT, NOT_EMPTY, BAD_REQUEST or
 * IO_ERROR.
 */
export async function prepareLayout(
  directory: string,
  host: string,
  storageNodes: number | null,
  avoidPorts: ReadonlySet<number>,
  portWaitMs = 0,
): Promise<Layout> {
  for (const folder of ['nodes', 'logs']) mkdirSync(join(directory, folder), { recursive: true });
  const kept = readLayout(directory);
  if (kept === null) {
    const names = nodeNames(storageNodes ?? MIN_STORAGE_NODES);
    const ports = await freePorts(host, names.length, avoidPorts);
    const nodes = names.map((name, i) => ({ ...name, port: ports[i]! }));
    writeLayout(directory, nodes);
    return { directory, nodes, movedNodes: [], isNew: true };
  }
  if (storageNodes !== null && storageNodes !== kept.length) {
    throw badRequest(`${directory} contains a cluster of ${kept.length} storage nodes`, {
      nextStep: 'Omit --storage-nodes, or choose another directory with --data DIR.',
    });
  }
  const nodes = await refreshPorts(kept, host, avoidPorts, portWaitMs);
  const movedNodes = nodes.filter((node, i) => node.port !== kept[i]!.port).map(({ nodeId }) => nodeId);
  if (movedNodes.length > 0) writeLayout(directory, nodes);
  return { directory, nodes, movedNodes, isNew: false };
}

/** Returns the storage nodes of the cluster that runs in `directory`. Throws WRONG_FORMAT or NOT_EMPTY. */
export function readNodes(directory: string): readonly LocalNode[] {
  const nodes = readLayout(directory);
  if (nodes !== null) return nodes;
  throw new TidemarkError('NOT_EMPTY', `${directory} is in use, but does not contain a cluster yet`, {
    nextStep: 'Retry shortly.',
  });
}

/** Throws NOT_EMPTY if the directory holds unrelated files. It runs before anything is created there. */
export function checkDirectory(directory: string): void {
  if (!existsSync(directory) || existsSync(join(directory, FILE))) return;
  const foreign = readdirSync(directory).filter(
    (name) => !/^(?:up\.lock.*|programs\.json.*|nodes|logs|lost\+found)$/.test(name),
  );
  if (foreign.length === 0) return;
  throw new TidemarkError(
    'NOT_EMPTY',
    `${directory} is not a Tidemark data directory (it contains ${foreign[0]})`,
    {
      nextStep: 'Choose an empty or a new directory with --data DIR.',
    },
  );
}

async function refreshPorts(
  kept: readonly LocalNode[],
  host: string,
  avoidPorts: ReadonlySet<number>,
  portWaitMs: number,
): Promise<LocalNode[]> {
  const untilMs = performance.now() + portWaitMs;
  const usable = await Promise.all(
    kept.map(async ({ port }) => !avoidPorts.has(port) && (await waitForFreePort(untilMs, host, port))),
  );
  const missing = usable.filter((isUsable) => !isUsable).length;
  const fresh = await freePorts(host, missing, new Set([...avoidPorts, ...kept.map(({ port }) => port)]));
  return kept.map((node, i) => (usable[i] ? node : { ...node, port: fresh.shift()! }));
}

function readLayout(directory: string): readonly LocalNode[] | null {
  const path = join(directory, FILE);
  if (!existsSync(path)) return null;
  let parsed: { readonly format?: unknown; readonly nodes?: unknown };
  try {
    parsed = JSON.parse(readFileSync(path, 'utf8')) as typeof parsed;
  } catch (cause) {
    throw wrongFormat(path, 'it is not JSON', cause);
  }
  if (parsed.format !== FORMAT) throw wrongFormat(path, `it has format ${JSON.stringify(parsed.format)}`);
  if (
    !Array.isArray(parsed.nodes) ||
    parsed.nodes.length < MIN_STORAGE_NODES ||
    !parsed.nodes.every(isNode)
  ) {
    throw wrongFormat(path, 'its list of nodes is damaged');
  }
  return parsed.nodes;
}

function isNode(value: unknown): value is LocalNode {
  if (typeof value !== 'object' || value === null) return false;
  const { nodeId, az, port } = value as Partial<LocalNode>;
  return typeof nodeId === 'string' && typeof az === 'string' && Number.isInteger(port);
}

function writeLayout(directory: string, nodes: readonly LocalNode[]): void {
  const path = join(directory, FILE);
  writeFileSync(`${path}.new`, `${JSON.stringify({ format: FORMAT, nodes }, null, 2)}\n`);
  renameSync(`${path}.new`, path);
}

function wrongFormat(path: string, why: string, cause?: unknown): TidemarkError {
  return new TidemarkError('WRONG_FORMAT', `${path} cannot be used: ${why}`, {
    cause,
    nextStep: 'Use the version of tidemark that wrote it, or choose another directory with --data DIR.',
  });
}
