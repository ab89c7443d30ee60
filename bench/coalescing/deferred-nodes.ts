/** Starts six storage nodes that do not coalesce during the measurement. */
import { join } from 'node:path';
import { freePorts } from '../../client/local-cluster/ports.ts';
import { nodeNames } from '../../client/local-cluster/layout.ts';
import { GIB } from '../../src/base/limits.ts';
import { formatHostPort } from '../../src/register/node-list.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { CoreLimits } from '../../storage-node/core/api/limits.ts';
import { startChild } from '../children/child.ts';
import type { StorageNodeSettings } from '../children/storage-node.ts';
import type { SuiteContext } from '../suite.ts';

const HOST = '127.0.0.1';
/** With these limits, no round ever becomes full or old enough, and no chain too long. */
const DEFERRED: Partial<CoreLimits> = {
  roundRecords: Number.MAX_SAFE_INTEGER,
  roundBytes: Number.MAX_SAFE_INTEGER,
  roundPages: Number.MAX_SAFE_INTEGER,
  roundAgeMs: Number.MAX_SAFE_INTEGER,
  chainRecords: Number.MAX_SAFE_INTEGER,
  maxUncoalescedBytes: 4 * GIB,
};

export async function startDeferredNodes(context: SuiteContext): Promise<readonly ClusterNode[]> {
  const names = nodeNames(6);
  const ports = await freePorts(HOST, names.length, new Set());
  const nodes = names.map(
    ({ nodeId, az }, i): ClusterNode => ({
      nodeId: nodeId as NodeId,
      az,
      address: formatHostPort({ host: HOST, port: ports[i]! }),
    }),
  );
  await Promise.all(
    nodes.map(async (node) => {
      const dataDir = join(context.scratch, 'deferred', node.nodeId);
      const settings: StorageNodeSettings = { node, nodes, dataDir, coreLimits: DEFERRED };
      const child = await startChild('children/storage-node', [JSON.stringify(settings)]);
      context.closeLater(() => child.stop());
    }),
  );
  return nodes;
}
