/** These messages deliver a retention value to storage nodes that may have missed it. */
import type { VolumeId } from '../log/lsn.ts';
import type { Refusal } from './refusal.ts';

/** The retention value must already be committed. */
export interface TellRetentionRequest {
  readonly clusterId: string;
  readonly volume: VolumeId;
  readonly retention: Uint8Array;
}

export interface TellRetentionReply {
  /** The number of the volume's segments that this node still stores. */
  readonly segments: number;
  readonly refusal: Refusal | null;
}
