/**
 * What a feature can add to a compute node. server/served-feature.ts adds what it can serve, and
 * features/node-list.ts lists the features.
 */
import type { TidemarkError } from '../src/base/errors.ts';
import type { Feature } from '../src/base/feature.ts';
import type { Timers } from '../src/env/env.ts';
import type { Credentials } from './cluster/io/compute-node-request.ts';
import type { VolumeDirectory } from './cluster/io/directory.ts';
import type { StorageNodeClients } from './cluster/io/registers.ts';
import type { AssemblySettings, CoreParts, NodeSql } from './core-parts.ts';
import type { EngineConnection } from './engine/api.ts';
import type { StatementMeter } from './engine/statement-use.ts';
import type { StatusReporter } from './monitoring/status-reporter.ts';
import type { ComputeNodeOptions } from './node-options.ts';
import type { FailoverCause } from './peers/messages.ts';
import type { TenantAuthority } from './rights/tokens/tenant-authority.ts';
import type { VolumeListener } from './timelines/context.ts';
import type { ReplicaRegisters } from './timelines/forget/forgetter.ts';
import type { UsageSummaries } from './timelines/listing/volume-list.ts';

/** Each feature that has a part adds a field for it, with `declare module`. */
// biome-ignore lint/suspicious/noEmptyInterface: the features fill it
export interface FeatureParts {}

export interface NodeFeature extends Feature {
  /** Runs when the node has joined its cluster, and before it has any part. If it rejects, the node does not start. */
  prepare?(node: JoinedNode): Promise<PreparedFeature>;
  /** Creates the feature's part, and puts it into `node.features`. */
  start?(node: FeatureHost): RunningFeature;
  /** Replaces the cluster's own authority over tokens and blocks. */
  tenantAuthority?(directory: VolumeDirectory, settings: AssemblySettings): TenantAuthority;
  /** The registers that are forgotten together with a dropped volume's name. */
  readonly replicaRegisters?: ReplicaRegisters;
}

export interface JoinedNode {
  readonly options: ComputeNodeOptions;
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly timers: Timers;
  readonly features: Partial<FeatureParts>;
}

export interface FeatureHost extends CoreParts {
  readonly incarnation: string;
  readonly settings: AssemblySettings;
  readonly sql: NodeSql;
  readonly credentials: Credentials;
  /** It has the parts of the features that come earlier in the list. */
  readonly features: FeatureParts;
}

export interface RunningFeature extends VolumeListener, StatusReporter {
  readonly usage?: UsageHooks;
  /** Returns what measures the statements of a volume. */
  meterOf?(volume: string): StatementMeter;
  /** Called before a planned failover to this node, which it refuses by throwing. */
  onArrival?(volume: string, cause: FailoverCause): void;
  /** Resolves with an error if the node must stop serving, or with null if it must start again. */
  readonly outdated?: Promise<TidemarkError | null>;
  /** Says what the operator must do, although the node can serve. */
  problem?(): string | null;
  /** Ends the work that would reopen volumes. The node is leaving or closing, so it may be called twice. */
  stop?(): void | Promise<void>;
  /** The node begins to close. Its volumes stay open until this resolves. */
  onClosing?(): void | Promise<void>;
  /** The volumes and the links to other compute nodes are closed. The storage nodes are still connected. */
  close?(): void | Promise<void>;
}

export interface PreparedFeature extends RunningFeature {
  /** They replace the node's options. */
  readonly options: Partial<ComputeNodeOptions>;
}

/** Counts what clients do with each volume. */
export interface UsageHooks {
  /** The layer of a client's connection that counts (connections.ts). */
  counted(name: string, connection: EngineConnection): EngineConnection;
  /** Counts work that has passed no client's connection. */
  countRows(name: string, rowsRead: number, rowsWritten: number): void;
  readonly summaries: UsageSummaries;
}
