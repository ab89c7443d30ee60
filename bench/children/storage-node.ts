/**
 * A regular storage node with overridden core limits: `node children/storage-node.js SETTINGS`, where
 * SETTINGS is JSON. The cost of background work can be measured only against a node that defers it.
 */
import type { CoreLimits } from '../../storage-node/core/api/limits.ts';
import { startStorageNode } from '../../storage-node/start.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import type { ClusterNode } from '../../src/register/values.ts';

export interface StorageNodeSettings {
  readonly node: ClusterNode;
  readonly nodes: readonly ClusterNode[];
  readonly dataDir: string;
  readonly coreLimits: Partial<CoreLimits>;
}

const settings = process.argv[2];
if (settings === undefined) throw new Error('settings are missing');
const { node, nodes, dataDir, coreLimits } = JSON.parse(settings) as StorageNodeSettings;
await startStorageNode({
  nodeId: node.nodeId,
  az: node.az,
  listen: node.address,
  dataDir,
  nodes,
  coreLimits,
  logger: silentLogger,
});
process.send?.({});
// The child exits with its parent.
process.on('disconnect', () => process.exit());
