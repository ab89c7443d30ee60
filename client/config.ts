/** The options of `open()`. These types are published, so they import nothing of the engine. */
import type { Logger } from '../src/adapters/logger.ts';
import type { VolumeOptions } from './types.ts';

export interface OpenConfig {
  /** Storage nodes that run: `az1-a=az1@10.0.0.1:7100,…`, or the same as a list. */
  readonly nodes?: string | readonly StorageNodeAddress[];
  /**
   * Or: where six storage nodes of this machine keep their data. They are started, and stop with the last
   * program that uses them. The one that `tidemark up` uses.
   */
  readonly directory?: string;
  /**
   * With `directory`: processes that the storage nodes share. 1, 3 (one for each zone, the default) or 6 (one
   * for each node).
   */
  readonly storageProcesses?: number;
  /** For a cluster with mutual TLS. */
  readonly tls?: OpenTls;
  /** Default `main`; a moment, read-only, as `main@-15m`. */
  readonly volume?: string;
  /** Make the volume when there is none of its name. `main` is always made. */
  readonly create?: boolean;
  /** Default `number`. */
  readonly intMode?: VolumeOptions['intMode'];
  /** Calls at once; more wait for their turn. Default 256; 0: any number. */
  readonly concurrency?: number;
  /** How fresh reads are; default `strong`. */
  readonly consistency?: VolumeOptions['consistency'];
  /**
   * The compute node's name, as `tidemark status` shows it. Default: by the machine and the process.
   */
  readonly computeId?: string;
  readonly pageCacheBytes?: number;
  readonly maxTransactionBytes?: number;
  /** For SQL statements, of all volumes that the process has open. */
  readonly sqlMemoryBytes?: number;
  /** 0: none. */
  readonly statementTimeoutMs?: number;
  readonly transactionTimeoutMs?: number;
  readonly busyTimeoutMs?: number;
  readonly commitTimeoutMs?: number;
  /** Back up continuously. The master key, if any, comes from the same variables as the storage nodes'. */
  readonly backup?: OpenBackup;
  /** Default: says nothing. */
  readonly logger?: Logger;
}

/** Paths of PEM files, which are read again when they change. */
export interface OpenTls {
  readonly cert: string;
  readonly key: string;
  readonly clusterCa: string;
  /** `all` while the cluster moves to TLS: processes without it are still spoken to. Default `no`. */
  readonly allowPlain?: 'no' | 'all';
}

export interface StorageNodeAddress {
  readonly nodeId: string;
  readonly az: string;
  /** host:port */
  readonly address: string;
}

export interface OpenBackup {
  /** A directory, or `s3://BUCKET/PREFIX`. */
  readonly url: string;
  /** How long every point in time stays restorable. Default 35. */
  readonly days?: number;
  /** Names and patterns of the volumes to back up. Default: all. */
  readonly volumes?: readonly string[];
  /** How long commits gather for one upload. Default 500. */
  readonly intervalMs?: number;
  /** Time between trial restores; 0 turns them off. Default: a week. */
  readonly verifyMs?: number;
}
