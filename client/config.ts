/** The options of `open()`. Features add theirs. These types are published, so they import nothing from the engine. */
import type { Logger } from '../src/adapters/logger.ts';
import type { VolumeOptions } from './types.ts';

export interface OpenConfig {
  /** The storage nodes of a running cluster, as `az1-a=az1@10.0.0.1:7100,…` or as a list. */
  readonly nodes?: string | readonly StorageNodeAddress[];
  /** The `--cluster-name` of those storage nodes. The default is `TIDEMARK_CLUSTER_NAME`, or none. */
  readonly clusterName?: string;
  /**
   * An alternative to `nodes`: the data directory of six local storage nodes, in the layout that
   * `tidemark up` uses. The nodes start on demand and stop with the last application that uses them.
   */
  readonly directory?: string;
  /**
   * The number of processes that the storage nodes of `directory` share: 1, 3 (one per zone, the default) or
   * 6 (one per node).
   */
  readonly storageProcesses?: number;
  /** The certificates for a cluster that uses mutual TLS. */
  readonly tls?: OpenTls;
  /**
   * The volume to open, `main` by default. A point in time, such as `main@-15m`, is read-only. Settings may follow the
   * name, as in `main~recursive_triggers=on`.
   */
  readonly volume?: string;
  /** Whether to create the volume if it does not exist. `main` is always created. */
  readonly create?: boolean;
  /** How integers are returned. The default is `number`. */
  readonly intMode?: VolumeOptions['intMode'];
  /** The maximum number of concurrent calls; further calls wait. The default is 256, and 0 means no limit. */
  readonly concurrency?: number;
  /** The read consistency level. The default is `strong`. */
  readonly consistency?: VolumeOptions['consistency'];
  /** The compute node's name in `tidemark status`. The default derives from the host name and process id. */
  readonly computeId?: string;
  /**
   * The memory from which the compute node derives its budgets. The default is the container's or machine's, or
   * about half of it below 8 GiB.
   */
  readonly memoryBytes?: number;
  /** The limit on one volume's page cache. The default is `cacheMemoryBytes` if that is given, or else 256 MiB. */
  readonly pageCacheBytes?: number;
  /** The limit on all page caches of the process. The default is up to a quarter of `memoryBytes`. */
  readonly cacheMemoryBytes?: number;
  /** A directory on a local SSD for cache files, which hold pages beyond the memory cache. By default there are none. */
  readonly cacheDir?: string;
  /** The disk space for all cache files. The default is a fifth of the free space in `cacheDir`. */
  readonly cacheDiskBytes?: number;
  readonly maxTransactionBytes?: number;
  /** A transaction's changed pages move to a scratch file beyond this size. The default is up to 32 MiB. */
  readonly transactionMemoryBytes?: number;
  /** The directory of scratch files. The default is the system's. */
  readonly tempDir?: string;
  /** The quota of scratch files. The default is half of the free space in `tempDir`. */
  readonly tempBytes?: number;
  /** The memory limit for SQL statements, shared by all volumes that the process has open. */
  readonly sqlMemoryBytes?: number;
  /** The limit on volumes with a running statement, an open transaction or session state. The default is up to 64. */
  readonly maxSqlThreads?: number;
  /** If true, two volumes never use the same SQL thread and its memory. */
  readonly threadPerVolume?: boolean;
  /** If false, no statement runs on the application's thread. By default small ones do, for up to about 3 ms. */
  readonly shortPath?: boolean;
  /** The time limit for one statement, or 0 for none. */
  readonly statementTimeoutMs?: number;
  readonly transactionTimeoutMs?: number;
  readonly busyTimeoutMs?: number;
  readonly commitTimeoutMs?: number;
  /**
   * Waits this many times as long for other nodes, from 1 to 4, on a slow or busy machine. The default is
   * TIDEMARK_DEADLINE_FACTOR, or 1. It also applies to the storage nodes that this call starts.
   */
  readonly deadlineFactor?: number;
  /** Works like `--override-protection`. The default is TIDEMARK_OVERRIDE_PROTECTION. */
  readonly overrideProtection?: readonly ('tokens' | `tokens:${number}` | 'backup' | 'encryption')[];
  /** The logger. By default, nothing is logged. */
  readonly logger?: Logger;
}

/** Paths of PEM files, which are read again when they change. */
export interface OpenTls {
  readonly cert: string;
  readonly key: string;
  readonly clusterCa: string;
  /** Set `all` to keep talking to processes without TLS while the cluster migrates. The default is `no`. */
  readonly allowPlain?: 'no' | 'all';
}

export interface StorageNodeAddress {
  readonly nodeId: string;
  readonly az: string;
  /** The node's address, as host:port. */
  readonly address: string;
}
