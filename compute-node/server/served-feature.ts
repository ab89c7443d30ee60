/** The entry of a feature on a compute node's main thread: its part of the node, its routes, its metrics and its server. */
import type { MemorySettings } from '../memory-plan.ts';
import type { NodeFeature } from '../node-feature.ts';
import type { ComputeNodeOptions } from '../node-options.ts';
import type { ComputeNode } from '../node.ts';
import type { AdminFeature, RouteTable } from './admin/route-table.ts';
import type { ComputeNodeConfig } from './config.ts';
import type { FeatureMetrics } from './metrics.ts';
import type { ServerPlugin } from './server-plugin.ts';

export interface ServedFeature extends NodeFeature, AdminFeature, FeatureMetrics {
  /** Reads the feature's settings, before a server binds its port. If it rejects, the server does not start. */
  serve?(server: StartingServer): FeatureServer | Promise<FeatureServer>;
}

export interface StartingServer {
  readonly config: ComputeNodeConfig;
  readonly table: RouteTable;
  /** Throws UNAVAILABLE while the compute node is starting. */
  readonly node: () => ComputeNode;
}

export interface FeatureServer extends ServerPlugin {
  readonly nodeOptions?: Partial<ComputeNodeOptions>;
  readonly memory?: MemorySettings;
  /** The node is ready for clients. */
  onReady?(): void;
  /** The server and the node are closed. */
  close?(): Promise<void>;
}
