/**
 * Defines the values of the replicated registers: the cluster register, one register per volume name, and
 * each volume's manifest and retention. Every value carries a format version, so an older build rejects what
 * it cannot read. The cluster's level (src/level/levels.ts) has its own register.
 */
import type { Epoch } from '../log/epoch.ts';
import type { Lsn, NodeId, PgIndex, VolumeId } from '../log/lsn.ts';
import type { ReadPoint, Run } from '../log/run.ts';
import type { CommitSpan } from '../log/span.ts';
import type { VolumeMode } from './mode.ts';
import type { StoredPurpose } from './purpose.ts';
import type { StoredSettings } from './settings.ts';
import type { Tenant } from './tenant.ts';

export const REGISTER_FORMAT = 1;

export interface ClusterNode {
  readonly nodeId: NodeId;
  readonly az: string;
  /** The host:port of the node's gRPC server. */
  readonly address: string;
}

/** A storage node that keeps the cluster's metadata. */
export interface Seat extends ClusterNode {
  /** The generation that gave it the seat, or 0 if it has had it from the start. */
  readonly since: number;
}

export interface MetadataPlace {
  readonly clusterId: string;
  /** The number of times that a seat has moved. */
  readonly generation: number;
  readonly seats: readonly Seat[];
}

/** An empty list is absent. */
export interface ClusterValue {
  readonly format: typeof REGISTER_FORMAT;
  readonly clusterId: string;
  /** The storage nodes, in the order in which they joined. */
  readonly nodes: readonly ClusterNode[];
  /** The nodes that are being drained. Nothing new is placed on them. */
  readonly draining: readonly NodeId[];
  readonly constants: { readonly lal: number; readonly leaseTermMs: number; readonly defaultPgPages: number };
  /** Absent while the metadata is on the first two nodes of each of the first three zones. */
  readonly metadata?: MetadataPlace;
  /** The nodes that most others could not reach for too long. Their copies are replaced. */
  readonly lost?: readonly NodeId[];
  /** The nodes that were lost and respond again. */
  readonly returned?: readonly { readonly nodeId: NodeId; readonly atMicros: number }[];
  /** The draining or lost nodes on which nothing is left that the cluster needs. */
  readonly vacated?: readonly NodeId[];
  /** The nodes that were taken off the list. A process may still have them in its configuration. */
  readonly removed?: readonly ClusterNode[];
}

/** Maps a name to a volume. A released name keeps a tombstone (`volume` null) until it is forgotten. */
export interface NameValue {
  readonly format: typeof REGISTER_FORMAT;
  readonly name: string;
  readonly volume: VolumeId | null;
  /** The six nodes that keep the volume's manifest and retention registers. */
  readonly registerMembers: readonly NodeId[];
  /** The number of times that those registers have moved. It is part of their keys (place.ts). */
  readonly registerGeneration: number;
  /** Present once the name has been claimed, reserved or moved (compute-node/cluster/io/name-moves.ts). */
  readonly move?: { readonly generation: number; readonly reservedFor: VolumeId | null };
  /** Present once the tenant has differed from the default. A tombstone keeps it, and a volume's record has none. */
  readonly tenant?: Tenant | undefined;
}

export type NamedVolume = NameValue & { readonly volume: VolumeId };

/** Returns null for a tombstone. */
export function namedIn(value: NameValue): NamedVolume | null {
  return value.volume === null ? null : (value as NamedVolume);
}

/**
 * The configuration version of a new PG, whose segments start empty. A node that joins under a later version
 * has history to copy.
 */
export const FIRST_CONFIG_VERSION = 1;

export interface PgConfig {
  readonly pg: PgIndex;
  /** Every membership change increments this version, and requests carry it. */
  readonly configVersion: number;
  /** Six nodes, two per AZ. */
  readonly members: readonly NodeId[];
  /**
   * The next six members during a membership change, and null otherwise. Its newcomers count in no quorum of this
   * manifest. Completing or reverting the change increments `configVersion` again.
   */
  readonly proposed: readonly NodeId[] | null;
}

export interface ManifestValue {
  readonly format: typeof REGISTER_FORMAT;
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly pageSizeBytes: number;
  readonly pgPages: number;
  readonly pgs: readonly PgConfig[];
  /**
   * The number of PGs that a clone's parent had at cloning time, or 0 if the volume is not a clone. PGs added
   * later inherit nothing from the parent.
   */
  readonly inheritedPgs: number;
  /** The runs, ordered by firstLsn. The last is the head, which is open unless the volume was dropped. */
  readonly runs: readonly Run[];
  /** The newest span that the head run's writer declared, finished or not. A takeover removes it. */
  readonly span?: CommitSpan;
}

/** The entry that a compute node registers for itself in the cluster's list. */
export interface ComputeNodeEntry {
  /** The id of the node's incarnation. */
  readonly incarnation: string;
  /** Where clients and other compute nodes reach it. */
  readonly url: string;
  /** An optional label that says what the node was started for. */
  readonly label: string | null;
  readonly seenAtMicros: number;
}

/** The register with a volume's settings and its mode. */
export interface SettingsValue extends StoredSettings {
  readonly format: typeof REGISTER_FORMAT;
  readonly volume: VolumeId;
  /** Absent if the mode was never changed. */
  readonly mode?: VolumeMode;
  /** Absent in old formats (old-settings.ts). */
  readonly purpose?: StoredPurpose;
}

export interface RetentionValue {
  readonly format: typeof REGISTER_FORMAT;
  readonly volume: VolumeId;
  /** The GC horizon: history below this LSN may be collected. It never decreases. */
  readonly floor: Lsn;
  readonly windowMs: number;
  readonly dropped: boolean;
  readonly pins: readonly { readonly name: string; readonly point: ReadPoint }[];
  /** When a clone is dropped automatically. Absent if it is not. */
  readonly expiresAtMicros?: number;
  /** The clone group that this clone joined, or tried to join, when it was created. It never changes. */
  readonly cloneGroup?: VolumeId;
}

/** A period stamped by a wrong clock. Times strictly between the bounds may resolve to the wrong state. */
export interface SkewedPeriod {
  readonly afterMicros: number;
  readonly beforeMicros: number;
}
