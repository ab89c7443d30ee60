/**
 * Lets a new storage node fetch its list of peers from the cluster that it joins, so that the operator need
 * not type it. The node saves the list, because after a restart of everything, the compute nodes wait for the storage nodes.
 *
 * The list only says where to look. In a copy of a cluster it has addresses of the original, so the node never presents it as
 * its configuration, and its peers admit it once `tidemark node add` has recorded it (docs/adr/0019-a-copy-is-another-cluster.md).
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeSummary } from '../../compute-node/operations/nodes.ts';
import { replaceFile } from '../../src/adapters/durable-files.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { formatNodeList, parseNodeList } from '../../src/register/node-list.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import type { Target } from '../../client/remote/target.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { PeerAgents } from '../../src/adapters/tls/agents.ts';

const JOINED_NODES_FILE = 'joined-nodes.txt';
/** A compute node without a quorum would take much longer to refuse, and may be waiting for this very node. */
const REJOIN_TIMEOUT_MS = 3_000;

/**
 * Switches `target` to mutual TLS if the node has a certificate, so that only a member can name its peers.
 */
export function asMember(target: Target, tls: Tls | null): Target {
  if (tls === null) return target;
  const secured = (origin: string): string =>
    origin.replace(/^http:(.*?)(:\d+)?$/, (_, host, port = ':80') => `https:${host}${port}`);
  const httpOrigin = secured(target.httpOrigin);
  const choices = target.choices?.map((choice) => ({ ...choice, httpOrigin: secured(choice.httpOrigin) }));
  return { ...target, httpOrigin, choices, httpsAgent: new PeerAgents(tls).for(new URL(httpOrigin)) };
}

/**
 * Returns the storage nodes that are not gone, including the new one. `cluster` is any compute node. If it does not provide
 * them, the `saved` list of an earlier start serves.
 */
export async function nodesToJoin(
  cluster: Target,
  self: ClusterNode,
  saved: readonly ClusterNode[] | null,
  logger: Logger,
): Promise<readonly ClusterNode[]> {
  const admin = new AdminClient(cluster, saved === null ? undefined : AbortSignal.timeout(REJOIN_TIMEOUT_MS));
  let known: readonly NodeSummary[];
  try {
    known = await admin.nodes();
  } catch (error) {
    if (saved === null) throw withoutList(error);
    logger.log('warn', 'could not fetch the list of storage nodes; using that of the last start', { error });
    return [...saved.filter(({ nodeId }) => nodeId !== self.nodeId), self];
  }
  return listForJoining(known, self);
}

/** Turns a compute node's list of storage nodes into that of a joining node. */
export function listForJoining(known: readonly NodeSummary[], self: ClusterNode): readonly ClusterNode[] {
  const nodes = known
    .filter(({ nodeId, lost, vacated }) => !(lost && vacated) || nodeId === self.nodeId)
    .toSorted((a, b) => Number(b.bootstrap) - Number(a.bootstrap))
    .map(
      ({ nodeId, az, address, usedAddress }): ClusterNode => ({
        nodeId,
        az,
        address: usedAddress ?? address,
      }),
    );
  const withSameId = nodes.find(({ nodeId }) => nodeId === self.nodeId);
  if (withSameId === undefined) return [...nodes, self];
  if (withSameId.az === self.az && withSameId.address === self.address) return nodes;
  throw badRequest(
    `the cluster has ${self.nodeId} registered in ${withSameId.az} at ${withSameId.address}, not in ${self.az} at ${self.address}`,
    { nextStep: 'Give this node a different id, or start it with the registered zone and address.' },
  );
}

/** A node whose disk is lost may be the one for which the compute nodes wait. */
function withoutList(error: unknown): unknown {
  if (!isTidemarkError(error, 'NO_QUORUM') && !isTidemarkError(error, 'UNAVAILABLE')) return error;
  return new TidemarkError(error.code, `could not fetch the list of storage nodes: ${error.message}`, {
    cause: error,
    nextStep:
      'An empty directory has no saved list. If no compute node with a quorum runs, replace --join by --nodes, with this node and some running ones.',
  });
}

/** Returns the list that `saveJoinedNodes` left in the data directory, or null if it is missing or damaged. */
export async function readJoinedNodes(dataDir: string): Promise<readonly ClusterNode[] | null> {
  return readFile(join(dataDir, JOINED_NODES_FILE), 'utf8')
    .then(parseNodeList)
    .catch(() => null);
}

/** The node must have claimed the directory before. A failure is only logged, so that a node with a full disk still starts. */
export async function saveJoinedNodes(
  dataDir: string,
  nodes: readonly ClusterNode[],
  logger: Logger,
): Promise<void> {
  const text = formatNodeList(nodes);
  if (text === formatNodeList((await readJoinedNodes(dataDir)) ?? [])) return;
  await replaceFile(join(dataDir, JOINED_NODES_FILE), Buffer.from(`${text}\n`)).catch((error: unknown) =>
    logger.log(
      'warn',
      'could not save the list of storage nodes, so the next start may need a compute node',
      { error },
    ),
  );
}
