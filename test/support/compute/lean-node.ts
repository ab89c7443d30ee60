/**
 * A compute node from the product's assembly, without SQL or peers, on storage cores in memory. Its user supplies
 * the time: virtual (test/sim/clones/cluster.ts), skipping (skipping-cluster.ts) or real (../features/memory-regions.ts).
 */
import { tmpdir } from 'node:os';
import { type AssemblyOptions, assembleNode, type NodeParts } from '../../../compute-node/assembly.ts';
import { openDirectory } from '../../../compute-node/cluster/io/directory.ts';
import type { AssemblySettings, NodeTransports } from '../../../compute-node/core-parts.ts';
import { NodeClients } from '../../../src/adapters/node-clients.ts';
import type { Engine } from '../../../compute-node/engine/api.ts';
import { ScratchSpace } from '../../../compute-node/engine/scratch/scratch-space.ts';
import type { Engines } from '../../../compute-node/volumes/engines.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber } from '../../../src/log/lsn.ts';
import { TEST_NODES } from '../storage/storage-cluster.ts';
import { NO_CREDENTIALS, SIMULATED_FEATURES } from './simulated-features.ts';

interface LeanOptions
  extends Pick<AssemblyOptions, 'environment' | 'tuning'>,
    Pick<AssemblySettings, 'startBackups' | 'regions'>,
    Pick<NodeTransports, 'connect'> {
  readonly settings: Omit<AssemblyOptions['settings'], 'commitTimeoutMs'> & {
    readonly commitTimeoutMs?: number;
  };
  readonly primaries?: Partial<NodeTransports['primaries']>;
  readonly openEngine?: Engines['open'];
}

/** Joins the cluster with a directory of its own. */
export async function startLeanNode(options: LeanOptions): Promise<NodeParts> {
  const { environment, connect } = options;
  const { clients } = new NodeClients(connect, TEST_NODES, { ...environment, who: 'a lean node' });
  const directory = await openDirectory({ ...environment, clients, nodes: TEST_NODES });
  return leanNode({ ...options, directory, incarnation: environment.random.id(16) });
}

export function leanNode(
  options: LeanOptions & Pick<AssemblyOptions, 'directory' | 'incarnation'>,
): NodeParts {
  const { connect, regions, startBackups, openEngine = openWithoutSql } = options;
  return assembleNode({
    ...options,
    settings: { commitTimeoutMs: 4_000, regions, startBackups, ...options.settings },
    features: SIMULATED_FEATURES,
    transports: {
      nodes: new NodeClients(connect, options.directory.cluster.nodes, {
        ...options.environment,
        who: 'a lean node',
      }),
      connect,
      credentials: NO_CREDENTIALS,
      dial: () => Promise.reject(new TidemarkError('UNAVAILABLE', 'a lean node has no peers')),
      remoteMembers: unused,
      primaries: {
        resolve: unused,
        closeDropped: unused,
        backtrack: unused,
        drop: unused,
        flushBackup: unused,
        flushUsage: unused,
        followSettings: unused,
        ...options.primaries,
      },
    },
    sql: {
      engines: { whenReady: async () => {}, open: openEngine, openPast: unused, openReplica: unused },
      scratch: new ScratchSpace({ tempDirectory: tmpdir(), tempBytes: Number.POSITIVE_INFINITY }),
      transactionMemoryBytes: Number.POSITIVE_INFINITY,
      workerUrl: new URL('file:///none'),
    },
  });
}

/** Fills one page with `byte`. */
export async function write(
  { volumes }: Pick<NodeParts, 'volumes'>,
  name: string,
  byte: number,
  page = 2,
): Promise<Lsn> {
  const { log } = await volumes.get(name);
  const body = new Uint8Array(PAGE_SIZE_BYTES).fill(byte);
  const { cpl } = log.submit({ changes: [{ kind: 'image', page: toPageNumber(page), body }] });
  await log.whenDurable(cpl);
  return cpl;
}

/** Returns the byte that `write` left in the page. */
export async function read(
  { volumes }: Pick<NodeParts, 'volumes'>,
  name: string,
  page = 2,
): Promise<number | undefined> {
  const { log } = await volumes.get(name);
  return (await log.readPages(log.vdl, [toPageNumber(page)]))[0]?.data[0];
}

function unused(): never {
  throw new Error('a lean node does not support this request');
}

const openWithoutSql: Engines['open'] = async (opening) => {
  const log = await opening;
  log.onVdl((vdl) => log.reportReadPoint(vdl));
  log.reportReadPoint(log.vdl);
  const status = () => ({ connections: 0, transfers: 0, statements: 0 });
  const nothing = async (): Promise<void> => {};
  return { isAtRest: true, status, applyBlock: nothing, drain: nothing, close: nothing } as unknown as Engine;
};
