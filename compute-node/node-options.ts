/** What a compute node (node.ts) is opened with. */
import type { Logger } from '../src/adapters/logger.ts';
import type { Tls } from '../src/adapters/tls/tls.ts';
import type { ProcessLevel } from '../src/level/process-level.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { ClusterNode } from '../src/register/values.ts';
import type { BackupConfig } from './backup/config.ts';
import type { EngineLimits } from './engine/api.ts';
import type { Dial } from './peers/links.ts';

export interface ComputeNodeOptions {
  /**
   * Stable over restarts: a restarted node takes its volumes back at once, another one is refused while this
   * one lives.
   */
  readonly computeId: string;
  /** Where clients reach this node; told to others that ask for its volumes. */
  readonly advertiseUrl: string;
  readonly nodes: readonly ClusterNode[];
  /** Towards storage nodes and other compute nodes. Absent: plain. */
  readonly tls?: Tls | null;
  /** The way to a storage node; absent: gRPC. Benchmarks look at what goes over it. */
  readonly connect?: (node: ClusterNode, level: ProcessLevel) => StorageNodeClient;
  /**
   * The way to other compute nodes, by what shows them that this one belongs to the cluster. Absent: this one
   * serves only what it holds.
   */
  readonly dialBy?: (secret: () => Promise<string>, tls: Tls | null, logger: Logger) => Dial;
  /** What it was started for, where that matters: clients can ask for such nodes. */
  readonly label?: string;
  /** The built engine worker. */
  readonly workerUrl: URL;
  readonly engineLimits: EngineLimits;
  readonly commitTimeoutMs: number;
  readonly maxOpenVolumes: number;
  /** See OpenVolumesOptions. */
  readonly idleCloseMs?: number;
  /** Statements that take so long are logged. Absent: none is. */
  readonly slowStatementMs?: number;
  /** Pages of one protection group and history window of volumes made here. */
  readonly pgPages: number;
  readonly windowMs: number;
  /**
   * Raise the cluster's level by itself, once every process knows a higher one: older releases cannot go on
   * with the data then.
   */
  readonly isLevelRaised?: boolean;
  /** Absent: no backups are made. */
  readonly backup?: BackupConfig;
  readonly logger: Logger;
}
