/** The published option `backup` of `open()`. */

declare module '../../config.ts' {
  interface OpenConfig {
    /**
     * Enables continuous backup for the cluster. The default is the cluster's. Any master key comes from the same
     * variables as the storage nodes' key.
     */
    readonly backup?: OpenBackup;
  }
}

export interface OpenBackup {
  /** The backup location: a directory or `s3://BUCKET/PREFIX`. */
  readonly url: string;
  /** How long every point in time stays restorable. Default: the cluster's, at first 35. */
  readonly days?: number;
  /** Names and patterns of the volumes to back up. Default: the cluster's, at first all. */
  readonly volumes?: readonly string[];
  /** How long commits gather for one upload. Default 500. */
  readonly intervalMs?: number;
  /** Time between trial restores; 0 turns them off. Default: a week. */
  readonly verifyMs?: number;
}
