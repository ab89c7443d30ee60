/** What the routes of a global database take and return. docs/global-database.md describes it for users. */

export interface GlobalStatus {
  readonly name: string;
  /** The region that responds. */
  readonly region: string;
  readonly role: 'primary' | 'secondary';
  readonly otherRegion: string;
  /**
   * - copying: the first copy is on its way.
   * - replicating: the secondary region follows the primary region.
   * - disconnected: the other region has not responded for several seconds, or does not follow.
   * - switching, promoting, rejoining: the regions are changing roles.
   * - stale: the copy cannot follow any longer, and `problem` has the reason.
   */
  readonly state:
    | 'copying'
    | 'replicating'
    | 'disconnected'
    | 'switching'
    | 'promoting'
    | 'rejoining'
    | 'stale';
  /** The age of the oldest commit that the secondary region may lack. */
  readonly lagMs: number;
  /** The time since the other region's last message, or null if none has come since the volume was opened. */
  readonly lastContactMs: number | null;
  readonly maxLagMs: number | null;
  /** True if the primary region is known to enforce `maxLagMs`. */
  readonly isMaxLagEnforced: boolean;
  /** True while the primary region holds writes and strong reads because of `maxLagMs`. */
  readonly isBlocked: boolean;
  readonly problem: string | null;
  /** True if the copy is stale, and may hold acknowledged commits that the primary region lacks. */
  readonly isDiverged: boolean;
  /**
   * The snapshots that keep the unreplicated commits from this region's last rejoin. `tail` is null once `snapshot`
   * is dropped, and `base` is null if only the base snapshot was dropped.
   */
  readonly tail: { readonly snapshot: string; readonly base: string | null } | null;
}

export interface AddRequest {
  readonly to: string;
  readonly maxLagMs: number | null;
}

export interface PromoteRequest {
  /** If false, the promotion is a switchover, and needs the primary region. */
  readonly allowDataLoss: boolean;
  /** Promotes even if the other region may go on writing despite `maxLagMs`. */
  readonly force: boolean;
  readonly keyGap: number;
}

export interface PageProgress {
  readonly donePages: number;
  readonly totalPages: number;
}

/** How a long command reports its progress, and learns that its client has disconnected. */
export interface PageObserver {
  readonly onProgress: (progress: { readonly kind: 'progress' } & PageProgress) => void;
  readonly signal: AbortSignal;
}

export interface Verified {
  readonly name: string;
  /** The compared state, in the LSNs of the region that responds. */
  readonly lsn: number;
  readonly pages: number;
  readonly differingPages: number;
  /** The numbers of the first pages that differ. */
  readonly examples: readonly number[];
}

export interface Detached {
  readonly name: string;
  readonly otherRegion: string;
  /** False if the other region did not confirm, so the command must be run there too. */
  readonly isOtherDetached: boolean;
}
