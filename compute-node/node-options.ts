/** The options for opening a compute node (node.ts). */
import type { Logger } from '../src/adapters/logger.ts';
import type { Tls } from '../src/adapters/tls/tls.ts';
import type { ProcessLevel } from '../src/level/process-level.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { ClusterNode } from '../src/register/values.ts';
import type { TokenFacts } from '../src/access/token-facts.ts';
import type { CacheFileOptions } from './cache-setup.ts';
import type { ComputeNodes } from './cluster/io/compute-nodes.ts';
import type { NodeEnvironment } from './cluster/io/environment.ts';
import type { LogLimits } from './cluster/log-budgets.ts';
import type { EngineLimits } from './engine/api.ts';
import type { ExternalService } from './engine/external-service.ts';
import type { PoolLimits } from './engine/pool/limits.ts';
import type { ShortLimits } from './engine/short-path/limits.ts';
import type { SharedStore } from './monitoring/doctor/own-facts.ts';
import type { Dial } from './peers/links.ts';
import type { Deadlines } from '../src/base/deadlines.ts';
import type { BackupHooks, ComputeContext } from './timelines/context.ts';

/** Each feature adds its options, with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the features fill it
export interface FeatureOptions {}

/** What a service that keeps copies of volumes is started with. */
export interface BackupHost
  extends Pick<ComputeContext, 'directory' | 'primaries' | 'clients' | 'volumes' | 'links'>,
    NodeEnvironment {
  readonly computeNodes: ComputeNodes;
}

export interface ComputeNodeOptions extends FeatureOptions {
  /** Shorter waits for tests. */
  readonly tuning?: { readonly forgetAfterMs: number };
  /**
   * The node's name, stable across restarts. A restarted node takes its volumes back at once, whereas a node
   * with another name is refused while this one is alive.
   */
  readonly computeId: string;
  /** The URL at which clients reach this node. Other nodes receive it when they look up its volumes. */
  readonly advertiseUrl: string;
  readonly nodes: readonly ClusterNode[];
  /** This node refuses storage nodes that have another cluster name. */
  readonly clusterName?: string | undefined;
  /** TLS for connections to storage nodes and other compute nodes. Without it they are unencrypted. */
  readonly tls?: Tls | null;
  /** Creates the client for a storage node (default: gRPC). Benchmarks use it to observe the traffic. */
  readonly connect?: (node: ClusterNode, level: ProcessLevel) => StorageNodeClient;
  /**
   * Creates the dialer for other compute nodes, given the credentials that prove cluster membership. Without
   * it, this node serves only the volumes for which it is the primary.
   */
  readonly dialBy?: (
    secret: () => Promise<string>,
    tls: Tls | null,
    logger: Logger,
    deadlines: Deadlines,
  ) => Dial;
  /** An optional label for the node's purpose. Clients can request a node by its label. */
  readonly label?: string;
  /** The built engine worker. */
  readonly workerUrl: URL;
  readonly engineLimits: EngineLimits;
  /** The defaults suit a large machine. */
  readonly poolLimits?: Partial<PoolLimits>;
  /** The defaults suit a large machine. */
  readonly logLimits?: LogLimits;
  readonly shortLimits?: Partial<ShortLimits>;
  /** The node has no cache files if this is absent. */
  readonly cacheFiles?: CacheFileOptions | undefined;
  readonly commitTimeoutMs: number;
  /** How long this node waits for other processes. The default has the factor 1. */
  readonly deadlines?: Deadlines;
  readonly maxOpenVolumes: number;
  /** Up to this many open volumes all have their own series in the metrics. */
  readonly metricsVolumes?: number | undefined;
  /** See OpenVolumesOptions. */
  readonly idleCloseMs?: number;
  /** A storage node that has been unreachable for this long is replaced. If it is absent or null, no repair starts by itself. */
  readonly repairAfterMs?: number | null | undefined;
  /** The protection group size in pages, and the history window, of the volumes that this node creates. */
  readonly pgPages: number;
  readonly windowMs: number;
  /**
   * Raises the cluster's level automatically once every process supports a higher one. Older releases cannot
   * use the data after that.
   */
  readonly isLevelRaised?: boolean;
  /** It runs before timelines exist, so the service is the first to hear of a volume that opens. */
  readonly startBackups?: ((node: BackupHost) => BackupHooks) | undefined;
  /** The store of that service, which all compute nodes must share. */
  readonly backupStore?: SharedStore;
  /** Describes the node's token settings. Absent if it checks no tokens. */
  readonly tokenFacts?: ((clusterSecret: string) => Promise<TokenFacts>) | undefined;
  /** The service that clients' statements can call. Absent if there is none. */
  readonly external?: ExternalService | undefined;
  readonly logger: Logger;
}
