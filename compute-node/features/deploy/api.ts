/** What the routes of a deployment return. docs/guides/deployments.md describes it for users. */
import type { Side, VerificationRecord } from '../../../src/register/deployment.ts';
import type { Comparison, VerifyProgress } from './check/verify.ts';
import type { UncomparedColumn } from './replay/compare.ts';
import type { FollowPlan, FollowRequest, PlannedTable } from './rules/follow.ts';

export type { Comparison, FollowPlan, FollowRequest, PlannedTable, UncomparedColumn };

export interface FinishedReplay {
  /** The clone that `beginReplay` created. */
  readonly clone: string;
  readonly uncompared: readonly UncomparedColumn[];
}

export interface Halt {
  readonly message: string;
  readonly nextStep: string | null;
}

export interface DeploymentStatus {
  /** The name that clients use. */
  readonly name: string;
  /** The side that has that name. */
  readonly live: Side;
  /** The name of the other side. */
  readonly standby: string;
  /**
   * - migrating: green is writable, and does not follow blue yet.
   * - following: the standby follows the live volume.
   * - halted: the standby cannot follow, and `halt` has the reason.
   * - detached: green is live, and blue stays as it was at the switch, because it cannot follow.
   */
  readonly state: 'migrating' | 'following' | 'halted' | 'detached' | 'switching' | 'finishing';
  /** How long the oldest commit that the standby lacks has waited, or null if the standby does not follow. */
  readonly lagMs: number | null;
  readonly halt: Halt | null;
  /** The latest verification since `follow`, or null. */
  readonly verification: VerificationRecord | null;
  /** Whether a rollback keeps the writes made after the switch. Null before `follow`. */
  readonly rollback: { readonly keepsWrites: boolean; readonly reason: string | null } | null;
  /** The label that `create` was given. A rollback removes it. */
  readonly label?: string;
  /** Present for an online migration: the last migration that it applies. */
  readonly migration?: string;
}

/** A deployment as its stored state describes it. */
export interface ListedDeployment extends Pick<DeploymentStatus, 'name' | 'live' | 'standby' | 'migration'> {
  /** `switched` and `rolled-back` say which command has moved the name last. */
  readonly stage: 'migrating' | 'following' | 'verified' | 'switched' | 'rolled-back';
  /** The step that the operator must take, or null if the deployment ends by itself. */
  readonly nextStep: string | null;
}

export interface CreateRequest {
  readonly label?: string | undefined;
  readonly spareNames?: boolean;
  /** Makes the deployment that of an online migration, which ends by itself once it is switched. */
  readonly migration?: string | undefined;
}

export interface FinishRequest {
  /** Drops green even if it has snapshots and was never live, or has writes that a rollback left in it. */
  readonly force?: boolean;
  /** Ends only the deployment with this label, before its switch. */
  readonly label?: string | undefined;
  /** Ends only a switched online migration, and with `volume` only if that side is live. */
  readonly isSelfEnding?: boolean;
  readonly volume?: string;
  readonly skipBackup?: boolean;
}

export type Progress =
  | { readonly kind: 'plan'; readonly plan: FollowPlan }
  | { readonly kind: 'progress'; readonly step: 'catching-up'; readonly lagMs: number }
  | { readonly kind: 'progress'; readonly step: 'backing-up' }
  | ({ readonly kind: 'progress'; readonly step: 'verifying' } & VerifyProgress);

/** How a long command reports its progress, and learns that its client has disconnected. */
export interface Observer {
  readonly onProgress: (progress: Progress) => void;
  readonly signal: AbortSignal;
}

export interface Switched extends Pick<DeploymentStatus, 'name' | 'live' | 'standby'> {
  /** How long clients' requests waited. */
  readonly pauseMs: number;
  /** True if the standby has writes that the live volume lacks. The deployment has then ended. */
  readonly hasDiscardedWrites: boolean;
}

export interface Finished extends Pick<DeploymentStatus, 'name' | 'live'> {
  /** The name that the other side had. */
  readonly dropped: string;
  /** True if that side has been live, so that its history stays under `name`. */
  readonly keepsHistory: boolean;
}
