/**
 * A storage node as the product runs it, but for bounds of its core: `node children/storage-node.js
 * SETTINGS`, as JSON. What background work costs shows only beside a node that puts it off.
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
// It ends when whoever started it does.
process.on('disconnect', () => process.exit());
