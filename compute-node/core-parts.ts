/** The parts of a compute node without its features, and what they are made from (assembly.ts). */
import type { NodeClients } from '../src/adapters/node-clients.ts';
import type { StorageNodeClient } from '../src/messages/transport.ts';
import type { ClusterNode } from '../src/register/values.ts';
import type { BulkLoader } from './bulk-load/bulk-loader.ts';
import type { Credentials } from './cluster/io/compute-node-request.ts';
import type { ComputeNodes } from './cluster/io/compute-nodes.ts';
import type { StorageLinks } from './cluster/io/storage-links.ts';
import type { ScratchSpace } from './engine/scratch/scratch-space.ts';
import type { ComputeNodeOptions, FeatureOptions } from './node-options.ts';
import type { SurveyContext } from './operations/cluster-survey.ts';
import type { Healer } from './operations/healer.ts';
import type { RemoteMembers } from './operations/members-access.ts';
import type { NodeOperations } from './operations/nodes.ts';
import type { MembersAccess } from './operations/segment-mover.ts';
import type { Dial, PeerLinks } from './peers/links.ts';
import type { ServedLinks } from './peers/served-links.ts';
import type { Blocks } from './rights/blocks.ts';
import type { CopyRights } from './rights/copy-rights.ts';
import type { TenantAuthority } from './rights/tokens/tenant-authority.ts';
import type { ComputeContext, VolumeListener } from './timelines/context.ts';
import type { Forgetter } from './timelines/forget/forgetter.ts';
import type { PrimaryAccess } from './timelines/primary-access.ts';
import type { TimelinesOnNode } from './timelines/timelines.ts';
import type { VolumeCatalog } from './volumes/catalog.ts';
import type { Engines } from './volumes/engines.ts';
import type { VolumeModes } from './volumes/modes.ts';
import type { OpenVolumes } from './volumes/open.ts';
import type { PartitionWatch } from './volumes/partitions/partition-watch.ts';
import type { VolumeLocator } from './volumes/routing/locator.ts';
import type { PlannedFailovers } from './volumes/routing/planned-failovers.ts';
import type { ReadReplicas } from './volumes/routing/read-replicas.ts';

export type AssemblySettings = FeatureOptions &
  Pick<
    ComputeNodeOptions,
    | 'advertiseUrl'
    | 'label'
    | 'tls'
    | 'commitTimeoutMs'
    | 'maxOpenVolumes'
    | 'logLimits'
    | 'idleCloseMs'
    | 'pgPages'
    | 'windowMs'
    | 'repairAfterMs'
    | 'startBackups'
  >;

/** How the node reaches other processes. */
export interface NodeTransports {
  /** The clients of the cluster's storage nodes. The assembly keeps them current. */
  readonly nodes: NodeClients;
  /** Connects to a storage node that is not in the cluster yet. */
  readonly connect: (node: ClusterNode) => StorageNodeClient;
  readonly dial: Dial;
  readonly primaries: PrimaryAccess;
  readonly remoteMembers: RemoteMembers;
  /** They prove to other compute nodes that a request comes from a member. */
  readonly credentials: Credentials;
}

/** The parts that run SQLite. */
export interface NodeSql {
  readonly engines: Engines;
  /** The main thread's scratch space, for commits above `transactionMemoryBytes` that it receives, and for features. */
  readonly scratch: ScratchSpace;
  readonly transactionMemoryBytes: number;
  /** The built engine worker. Features start threads for their jobs from it. */
  readonly workerUrl: URL;
  readonly forgetCached?: VolumeListener['onGone'];
}

export interface CoreParts {
  readonly context: ComputeContext;
  readonly links: StorageLinks;
  readonly peers: PeerLinks;
  readonly servedLinks: ServedLinks;
  readonly computeNodes: ComputeNodes;
  readonly volumes: OpenVolumes;
  readonly replicas: ReadReplicas;
  readonly locator: VolumeLocator;
  readonly failovers: PlannedFailovers;
  readonly partitions: PartitionWatch;
  readonly operations: NodeOperations;
  /** What a survey of the cluster's copies needs. */
  readonly surveying: SurveyContext;
  /** Null if this node starts no repairs. */
  readonly healer: Healer | null;
  readonly catalog: VolumeCatalog;
  readonly modes: VolumeModes;
  readonly timelines: TimelinesOnNode;
  readonly forgetter: Forgetter;
  readonly bulkLoader: BulkLoader;
  readonly authority: TenantAuthority;
  readonly copies: CopyRights;
  readonly blocks: Blocks;
  /** Gives access to the volume's membership at its primary. Opens the volume here if it has no primary. */
  members(name: string): Promise<MembersAccess>;
}
