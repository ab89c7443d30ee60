/** The report of the cluster's redundancy, and its sentences, which the command line and the console share. */
import { COPIES, READ_QUORUM, WRITE_QUORUM } from './quorum.ts';

export interface RedundancyReport {
  /** `complete` means that everything has six copies that vote. */
  readonly state: 'complete' | 'degraded' | 'unknown';
  /** The copies of the cluster's metadata that vote. */
  readonly metadataCopies: number;
  /** The storage nodes that are silent or lost, or whose disk is hung. */
  readonly failedNodes: readonly FailedNode[];
  /** The storage nodes on which nothing is left, so that `tidemark node remove` accepts them. */
  readonly vacatedNodes: readonly string[];
  /** Null while the volumes cannot be counted. */
  readonly volumes: VolumeRedundancy | null;
  /** The name that a new storage node must be given. It is present if the cluster has one and there are obstacles. */
  readonly clusterName?: string;
  /** Present with obstacles if the nodes run on machines, which `tidemark join` adds. */
  readonly isOnMachines?: true;
}

export interface FailedNode {
  readonly nodeId: string;
  readonly az: string;
  /** `started` means that the node is lost. The values from `off` on name the reason why no repair will start. */
  readonly repair: 'started' | 'waiting' | 'unconfirmed' | 'off' | 'no-quorum' | 'zone-outage' | 'hung-disk';
  /** It is null unless the repair is `waiting`. */
  readonly startsInMs: number | null;
}

export interface VolumeRedundancy {
  /** How long ago the volumes were counted. */
  readonly ageMs: number;
  /** The number of protection groups with fewer than six copies. */
  readonly degradedGroups: number;
  /** The first few of them, those with the fewest copies first. */
  readonly worstGroups: readonly DegradedGroup[];
  /** The number of volumes whose registers have fewer than six copies. */
  readonly degradedRegisters: number;
  /** The fewest copies of any group or register. */
  readonly fewestCopies: number;
  /** The number of moves that are planned or in progress, by reason. */
  readonly moveCounts: Readonly<Record<CopyMove['reason'], number>>;
  /** The first few of them, those in progress first. */
  readonly moves: readonly CopyMove[];
  readonly bytesLeft: number;
  /** The estimated time until all moves are done. It is null until they have been seen to advance. */
  readonly timeLeftMs: number | null;
  readonly obstacles: readonly RepairObstacle[];
}

export interface DegradedGroup {
  readonly volume: string;
  readonly pg: number;
  readonly copies: number;
  /** The members that do not vote. */
  readonly missing: readonly string[];
}

export interface CopyMove {
  readonly kind: 'segment' | 'registers' | 'metadata';
  /** It is null for the metadata. */
  readonly volume: string | null;
  /** It is null unless a segment moves. */
  readonly pg: number | null;
  readonly from: string;
  readonly to: string;
  readonly reason: 'repair' | 'drain' | 'balance';
  readonly phase: 'waiting' | 'copying' | 'finishing' | 'reverting';
  readonly bytes: number;
  /** From 0 to 1. */
  readonly copiedShare: number;
}

/** The copies on a failed node that cannot be replaced, whether its repair has started or not. */
export interface RepairObstacle {
  readonly nodeId: string;
  readonly az: string;
  readonly cause: 'no-spare' | 'no-space' | 'no-quorum';
  readonly segments: number;
  readonly registers: number;
  readonly hasMetadata: boolean;
  /** An unused id for a further node in the zone, or null if that would not help. */
  readonly newNodeId: string | null;
}

export function redundancyText({ state, metadataCopies, volumes }: RedundancyReport): string {
  if (state === 'complete') return 'Everything has six copies.';
  const metadata = `the metadata has ${count(metadataCopies, 'copy', 'copies')}`;
  if (volumes === null) {
    return metadataCopies < WRITE_QUORUM
      ? `The number of copies is unknown: ${metadata}, and listing the volumes needs four.`
      : `The number of copies is unknown: ${metadata}, and the volumes have not been counted yet.`;
  }
  const { degradedGroups, degradedRegisters, fewestCopies } = volumes;
  const subjects = listOf(degradedGroups, 'protection group', degradedRegisters, metadataCopies < COPIES);
  const fewest = Math.min(fewestCopies, metadataCopies);
  return `Fewer than six copies: ${subjects}. With ${count(fewest, 'copy', 'copies')}, ${riskText(fewest)}.`;
}

function riskText(copies: number): string {
  if (copies > WRITE_QUORUM) return 'the outage of another zone would stop writes';
  if (copies === WRITE_QUORUM) return 'one more failure would stop writes';
  return copies === READ_QUORUM ? 'writes have stopped' : 'writes and uncached reads have stopped';
}

export function failedNodeText(
  { nodeId, az, repair, startsInMs }: FailedNode,
  durationText: (ms: number) => string,
): string {
  const silent = `${nodeId} does not respond.`;
  return {
    started: `${nodeId} is lost. Its copies move to other nodes of ${az}.`,
    waiting: `${silent} Its repair starts in ${durationText(startsInMs ?? 0)}.`,
    unconfirmed: `${silent} Its repair starts once most storage nodes have failed to reach it for as long.`,
    off: `${silent} This compute node starts no repair, because --repair-after is never.`,
    'no-quorum': `${silent} No repair starts without a quorum.`,
    'zone-outage': `${silent} No repair starts while all of ${az} is down.`,
    'hung-disk': `The disk of ${nodeId} is hung. No repair starts while the node responds: stop it, or replace it.`,
  }[repair];
}

export function obstacleText(obstacle: RepairObstacle): string {
  const { nodeId, az, cause, segments, registers, hasMetadata } = obstacle;
  const why = {
    'no-spare': `${az} has no spare node`,
    'no-space': `no spare node in ${az} has enough free space`,
    'no-quorum': 'too few of the other copies respond',
  }[cause];
  return `At risk: ${listOf(segments, 'segment', registers, hasMetadata)} on ${nodeId} cannot be replaced, because ${why}.`;
}

export interface SpareAdvice {
  readonly introduction: string;
  readonly commands: readonly string[];
}

/** Says how to add the nodes that are missing, or returns null. `url` is a compute node's, and `quoted` quotes for a shell. */
export function spareAdvice(
  { volumes, clusterName, isOnMachines }: RedundancyReport,
  url: string,
  quoted: (text: string) => string,
): SpareAdvice | null {
  const zones = new Map(
    volumes?.obstacles.flatMap(({ newNodeId, az }) => (newNodeId === null ? [] : [[newNodeId, az]])),
  );
  if (zones.size === 0) return null;
  if (isOnMachines)
    return {
      introduction: 'To replace a machine or to add a spare, run this on any machine:',
      commands: ['tidemark invite'],
    };
  const named = clusterName === undefined ? '' : ` --cluster-name ${quoted(clusterName)}`;
  const commands = [...zones].flatMap(([id, az]) => [
    `tidemark storage-node --join ${quoted(url)}${named} --node-id ${id} --az ${az} --listen HOST:7100 --data DIR`,
    `tidemark node add ${id}=${az}@HOST:7100 --url ${quoted(url)}`,
  ]);
  return { introduction: 'Start a storage node on a new machine of the zone, and add it:', commands };
}

export function movedSubjectText({ kind, volume, pg }: CopyMove): string {
  if (kind === 'metadata') return 'the metadata';
  return kind === 'registers' ? `${volume} registers` : `${volume} PG ${pg}`;
}

export function moveProgressText({ phase, copiedShare }: CopyMove): string {
  return phase === 'copying' ? `copying, ${Math.floor(100 * copiedShare)} %` : phase;
}

export function totalMoves({ moveCounts }: VolumeRedundancy): number {
  return Object.values(moveCounts).reduce((sum, moves) => sum + moves, 0);
}

export function movesText(
  volumes: VolumeRedundancy,
  bytesText: (bytes: number) => string,
  durationText: (ms: number) => string,
): string {
  const { bytesLeft, timeLeftMs } = volumes;
  const time =
    timeLeftMs === null ? 'The time left is not known yet' : `About ${durationText(timeLeftMs)} left`;
  return `${count(totalMoves(volumes), 'move')} to go, with ${bytesText(bytesLeft)} to copy. ${time}.`;
}

function listOf(pieces: number, piece: string, registers: number, hasMetadata: boolean): string {
  const parts = [
    ...(pieces > 0 ? [count(pieces, piece)] : []),
    ...(registers > 0 ? [`the registers of ${count(registers, 'volume')}`] : []),
    ...(hasMetadata ? ['the metadata'] : []),
  ];
  return parts.length < 2 ? parts.join('') : `${parts.slice(0, -1).join(', ')} and ${parts.at(-1)}`;
}

function count(number: number, one: string, many = `${one}s`): string {
  return `${number} ${number === 1 ? one : many}`;
}
