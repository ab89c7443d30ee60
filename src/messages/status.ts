/** What a storage node tells of itself, its segments and its machine. */
import type { Epoch } from '../log/epoch.ts';
import type { Lsn, NodeId, PgIndex, VolumeId } from '../log/lsn.ts';
import type { Refusal } from './refusal.ts';

/** Where a storage node keeps its data, and what room there is. */
export interface DiskSpace {
  readonly path: string;
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** That must be free for new transactions to begin. */
  readonly neededBytes: number;
}

export interface StatusRequest {
  readonly clusterId: string;
  /** Its segments alone; empty or absent: all. */
  readonly onlyVolume?: string;
}

export interface SegmentStatus {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly scl: Lsn;
  readonly vdl: Lsn;
  readonly coalescedLsn: Lsn;
  readonly floor: Lsn;
  readonly promisedEpoch: Epoch | null;
  readonly installedEpoch: Epoch | null;
  readonly quarantined: boolean;
  readonly uncoalescedRecords: number;
  /** Of the log, and (about) in page form. */
  readonly storedBytes: number;
  readonly pageBytes: number;
  readonly holderId: string;
  readonly holderUrl: string;
  readonly holderAgeMs: number;
  readonly configVersion: number;
  /** Kept for clones only. */
  readonly isBase: boolean;
  /** False: it is copying pages, or catching up after that. */
  readonly hydrated: boolean;
  /** While it is not: pages copied, of so many. */
  readonly hydratedPages: number;
  readonly hydrationPages: number;
  /** Not served before they are copied from peers. */
  readonly pagesInDoubt: number;
}

export interface OlderProcess {
  /** Empty: it does not say. */
  readonly name: string;
  /** The host that it speaks from. */
  readonly host: string;
  readonly highestLevel: number;
}

export interface StatusReply {
  readonly nodeId: NodeId;
  readonly az: string;
  readonly clusterId: string;
  readonly version: string;
  readonly format: number;
  readonly incarnation: string;
  readonly uptimeMs: number;
  readonly diskBytes: number;
  readonly memoryBytes: number;
  readonly segments: readonly SegmentStatus[];
  readonly refusal: Refusal | null;
  /** When the last full scrub ended; 0: none since the process started. */
  readonly lastScrubMicros: number;
  /** Synced, since the journal was opened, and what they took together. */
  readonly journalWrites: number;
  readonly journalWriteMicros: number;
  /**
   * Pages read for others since the start, by how many records were put on an image to make them; the last:
   * so many and more.
   */
  readonly readChains: readonly number[];
  /**
   * That the node acts at, and the highest that it knows (src/level/levels.ts); 0: a release that knows the
   * first alone.
   */
  readonly level: number;
  readonly highestLevel: number;
  /** Processes with streams to this node that know less than it does. */
  readonly olderProcesses: readonly OlderProcess[];
  /** Null: not known. */
  readonly disk: DiskSpace | null;
  /** Id of the master key that its data directory needs; empty: it is not encrypted, or does not say. */
  readonly masterKey: string;
  /** It was given a master key, and its data directory is not encrypted. */
  readonly isKeyUnused: boolean;
}
