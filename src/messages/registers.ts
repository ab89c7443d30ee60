/** These messages operate on the replicated registers. src/register defines what their values mean. */
import type { Epoch } from '../log/epoch.ts';
import type { Refusal } from './refusal.ts';

export interface RegisterPrepareRequest {
  readonly clusterId: string;
  /**
   * The register's key, for example `cluster`, `level`, `name/<volume name>`, `volume/<volume id>`,
   * `manifest/<volume id>` or `retention/<volume id>`.
   */
  readonly key: string;
  readonly ballot: Epoch;
}

export interface RegisterPrepareReply {
  readonly promised: boolean;
  readonly promisedBallot: Epoch | null;
  readonly acceptedBallot: Epoch | null;
  readonly acceptedVersion: number;
  readonly acceptedValue: Uint8Array;
  readonly refusal: Refusal | null;
}

export interface RegisterAcceptRequest {
  readonly clusterId: string;
  readonly key: string;
  readonly ballot: Epoch;
  readonly version: number;
  readonly value: Uint8Array;
}

export interface RegisterAcceptReply {
  readonly accepted: boolean;
  readonly promisedBallot: Epoch | null;
  readonly refusal: Refusal | null;
}

export interface RegisterListRequest {
  readonly clusterId: string;
  readonly prefix: string;
}

export interface RegisterListReply {
  readonly keys: readonly string[];
  readonly refusal: Refusal | null;
}

export interface RegisterScanRequest {
  readonly clusterId: string;
  readonly prefix: string;
  /** The scan resumes after this key. An empty key starts at the beginning. */
  readonly after: string;
  readonly maxBytes: number;
}

export interface AcceptedRegister {
  readonly key: string;
  readonly ballot: Epoch;
  readonly version: number;
  readonly value: Uint8Array;
}

/** Entries are sorted by key. Values that the node accepted but has since lost are omitted. */
export interface RegisterScanReply {
  readonly entries: readonly AcceptedRegister[];
  readonly done: boolean;
  readonly refusal: Refusal | null;
}
