/** Storage nodes remember each other's state, so that they can detect a disk that was rolled back. */
import type { Epoch } from '../log/epoch.ts';
import type { Lsn, NodeId, PgIndex, VolumeId } from '../log/lsn.ts';
import type { Refusal } from './refusal.ts';

/**
 * A node's durable promises and acknowledgements for one segment, as reported by the node itself or
 * remembered by a peer.
 */
export interface MemorySegment {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly watermark: Lsn;
  readonly promised: Epoch;
  readonly installed: Epoch | null;
}

export interface MemoryRegister {
  readonly key: string;
  readonly promised: Epoch;
  readonly acceptedBallot: Epoch | null;
  readonly acceptedVersion: number;
}

/**
 * What one node remembers about the other: either all entries after `after` up to `through`, or the entries
 * for which the other node reported less than this one remembers.
 */
export interface Recollection {
  /** The remembered incarnation, or empty if nothing is remembered. */
  readonly incarnation: string;
  readonly segments: readonly MemorySegment[];
  readonly registers: readonly MemoryRegister[];
  readonly after: string;
  readonly through: string;
  readonly done: boolean;
}

interface MemoryQuestion {
  readonly after: string;
}

export interface ExchangeMemoryRequest {
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly incarnation: string;
  readonly segments: readonly MemorySegment[];
  readonly registers: readonly MemoryRegister[];
  readonly asks: MemoryQuestion | null;
  readonly recalls: Recollection | null;
}

export interface ExchangeMemoryReply {
  readonly incarnation: string;
  readonly asks: MemoryQuestion | null;
  readonly recalls: Recollection | null;
  readonly refusal: Refusal | null;
}
