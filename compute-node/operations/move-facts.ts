/** What the planner of moves (move-plan.ts) knows of a cluster, and the steps that it returns. */
import type { NodeId, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import { isShort } from '../../src/messages/shortages.ts';
import type { DiskSpace } from '../../src/messages/status.ts';
import type { PgConfig } from '../../src/register/values.ts';

export interface NodeFacts {
  readonly nodeId: NodeId;
  readonly az: string;
  /** True if the node has just responded. */
  readonly isUp: boolean;
  /** True if the cluster has declared the node lost, or has removed it. */
  readonly isLost: boolean;
  readonly isDraining: boolean;
  /** True if the node was lost not long ago. */
  readonly hasReturned: boolean;
  readonly segments: number;
  readonly disk: Omit<DiskSpace, 'path'> | null;
}

export interface GroupFacts extends Pick<PgConfig, 'pg' | 'members' | 'proposed'> {
  /** The size of one segment, without what it shares with a parent. */
  readonly bytes: number;
}

export interface VolumeCopies {
  /** The name under which the volume is visited and reported. */
  readonly label: string;
  readonly volume: VolumeId;
  /** The volume that it is a clone of, or null. */
  readonly parent: VolumeId | null;
  readonly groups: readonly GroupFacts[];
  /** The nodes of its manifest and retention registers. */
  readonly registers: readonly NodeId[];
}

export interface ClusterFacts {
  readonly nodes: readonly NodeFacts[];
  /** The metadata nodes. */
  readonly metadata: readonly NodeId[];
  readonly volumes: readonly VolumeCopies[];
}

export type Goal =
  /** Replaces the copies on lost nodes. If there are none, it may even out the disks of each zone. */
  | { readonly kind: 'heal'; readonly mayBalance: boolean }
  /** Moves everything off one node: to `taker` where that has no copy yet, and otherwise to the least loaded node. */
  | { readonly kind: 'empty'; readonly node: NodeId; readonly taker?: NodeId | undefined }
  /** Reverts the unfinished moves off one node. */
  | { readonly kind: 'revert'; readonly node: NodeId };

export type MoveReason = 'repair' | 'drain' | 'balance';

export interface Move {
  readonly from: NodeId;
  readonly to: NodeId;
  readonly reason: MoveReason;
  /** The number of members that are up. */
  readonly copies: number;
}

export interface SegmentMove extends Move {
  /** `finish` and `revert` concern a membership change that is in progress. */
  readonly action: 'begin' | 'finish' | 'revert';
  readonly pg: PgIndex;
  readonly bytes: number;
}

export interface VolumeMoves {
  readonly label: string;
  readonly volume: VolumeId;
  /** The labels of the volumes that a clone reads from. */
  readonly ancestors?: readonly string[];
  /** At most one for each PG. */
  readonly segments: readonly SegmentMove[];
  readonly registers: Move | null;
}

/** The copies on a node that should move, but cannot. */
export interface Obstacle {
  readonly node: NodeId;
  readonly az: string;
  /** No other node of the zone can take them, none has room, or fewer than four of their members are up. */
  readonly cause: 'no-spare' | 'no-space' | 'no-quorum';
  readonly segments: number;
  readonly registers: number;
  readonly hasMetadata: boolean;
}

export interface MovePlan {
  /** It waits for no other move if its node is down, because no volume can be opened without the metadata. */
  readonly metadata: Move | null;
  /** A wave begins when the moves of the earlier ones are done, or are of slow clones. A group that needs two moves gets the second from the next plan. */
  readonly waves: readonly (readonly VolumeMoves[])[];
  readonly obstacles: readonly Obstacle[];
}

/** Returns true if anything of the cluster is on the node, or is being copied to it. */
export function isInUse({ metadata, volumes }: ClusterFacts, node: NodeId): boolean {
  return (
    metadata.includes(node) ||
    volumes.some(
      ({ groups, registers }) => registers.includes(node) || groups.some((group) => isKeptBy(group, node)),
    )
  );
}

/** Such a node copies no pages, or stops soon. */
export function isFull({ disk }: NodeFacts): boolean {
  return disk !== null && isShort(disk);
}

export function isKeptBy(
  { members, proposed }: Pick<PgConfig, 'members' | 'proposed'>,
  node: NodeId,
): boolean {
  return members.includes(node) || proposed?.includes(node) === true;
}

export function countMoves({ metadata, waves }: MovePlan): number {
  return waves
    .flat()
    .reduce(
      (sum, { segments, registers }) => sum + segments.length + Number(registers !== null),
      Number(metadata !== null),
    );
}
