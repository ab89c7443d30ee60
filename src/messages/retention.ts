/** These messages deliver a retention value to storage nodes that may have missed it. */
import type { VolumeId } from '../log/lsn.ts';
import type { Refusal } from './refusal.ts';

/** The retention value must already be committed. */
export interface ReportRetentionRequest {
  readonly clusterId: string;
  readonly volume: VolumeId;
  readonly retention: Uint8Array;
}

export interface ReportRetentionReply {
  /** The number of the volume's segments that this node still stores. */
  readonly segments: number;
  /** True if no read lease that this node has granted for the volume still holds. */
  readonly isUnleased?: boolean;
  readonly refusal: Refusal | null;
}

export interface ForgetRequest {
  readonly clusterId: string;
  /** A committed round (src/register/forgetting.ts). If it is empty, the node only reports its own. */
  readonly round: Uint8Array;
}

/** Without a refusal, the node has durably deleted what the request's round lists. */
export interface ForgetReply {
  /** The node's round if the request had none, and otherwise empty. */
  readonly round: Uint8Array;
  readonly refusal: Refusal | null;
}
