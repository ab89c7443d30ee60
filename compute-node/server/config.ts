/** The configuration of a compute node that serves clients. */
import type { KeySource as MasterKeySource } from '../../src/adapters/encryption/key-source.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import type { Override } from '../../src/register/protections.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import type { ExpectedClaims } from './access/expected-claims.ts';
import type { DefaultConsistencies } from './http/consistency.ts';
import type { EngineSettings } from './node-limits.ts';

/** Each feature adds its settings, with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the features fill it
export interface FeatureConfig {}

export interface ComputeNodeConfig extends Omit<EngineSettings, 'backup'>, ExpectedClaims, FeatureConfig {
  readonly computeId: string;
  readonly host: string;
  /** 0 picks any free port. */
  readonly port: number;
  /**
   * The default is the listening address, or localhost if the node listens on all interfaces. Other machines
   * cannot reach the latter.
   */
  readonly advertiseUrl?: string;
  /** The URL of the proxy or load balancer through which clients connect. */
  readonly publicUrl?: string;
  /** Gives each volume a host name: `db.example.com`, or `https://{volume}-myorg.example.com`. */
  readonly volumeDomain?: string;
  /** The volume of requests that name none. */
  readonly defaultVolume?: string;
  /** Without `defaultVolume`, gives such requests to `main` while that is the only volume. */
  readonly mainWhileAlone?: boolean;
  readonly nodes: readonly ClusterNode[];
  /** Connections are unencrypted if this is absent. */
  readonly tls?: Tls | null;
  /** The administrator's token. If this or `authKeys` is set, clients must present it or a signed token. */
  readonly authToken?: string;
  /** The file or URL with the public keys that verify signed tokens. */
  readonly authKeys?: string;
  /** The file with the private key that signs the tokens which this node issues. It makes tokens required too. */
  readonly tokenSigningKey?: string;
  /** The origins whose web pages may use the volumes if no token is required. `*` allows all. */
  readonly allowOrigin?: readonly string[];
  /** The memory from which the budgets are derived. The default is that of the container or the machine. */
  readonly memoryBytes?: number;
  /** The place and the budget of the cache files. There are none if `cacheDir` is absent. */
  readonly cacheDir?: string | undefined;
  readonly cacheDiskBytes?: number;
  /** Returns the source of the master keys, with which encrypted cache files survive a restart. */
  readonly masterKeySource?: () => MasterKeySource | null;
  readonly pgPages?: number;
  readonly windowMs?: number;
  /** Lengthens the deadlines for other processes. The default is 1. */
  readonly deadlineFactor?: number;
  /** See ComputeNodeOptions. */
  readonly clusterName?: string;
  /** See ComputeNodeOptions. */
  readonly label?: string;
  readonly metricsVolumes?: number;
  /** The consistency level of reads whose clients specify none. */
  readonly defaultConsistency?: DefaultConsistencies;
  /** See PoolLimits. */
  readonly idleSleepMs?: number;
  /** An idle volume is closed after this time. If this is absent or 0, it only sleeps. */
  readonly idleCloseMs?: number;
  /** See `repairAfterMs` in ComputeNodeOptions. The default is 10 minutes, and null turns repairs off. */
  readonly repairAfter?: number | null;
  /** See `isLevelRaised` in ComputeNodeOptions. */
  readonly autoUpgrade?: boolean;
  /** The protections for which this node's settings replace what the cluster has recorded. */
  readonly overrideProtection?: readonly Override[];
  /** True if the node starts again because it was outdated (run.ts). */
  readonly isRestart?: boolean;
  readonly logger: Logger;
}

/** An environment variable may be set but empty. */
export function isSet(value: string | undefined): value is string {
  return value !== undefined && value !== '';
}
