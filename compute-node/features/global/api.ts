/** What the routes of a global database take and return. docs/operation/global-database.md describes it for users. */

/** How one secondary region follows the primary region, as far as the region that responds knows. */
export interface SecondaryStatus {
  readonly region: string;
  /**
   * - copying: the first copy is on its way.
   * - replicating: the secondary region follows the primary region.
   * - disconnected: a region has not responded for several seconds, or does not follow.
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
  /** The age of the oldest commit that the secondary region may lack. With `lastContactMs` null, it is a lower bound. */
  readonly lagMs: number;
  /**
   * The time since the region's last message, or null if none has come since the volume was opened. The region that
   * responds reports its contact with the primary region.
   */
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
   * The snapshots that keep the unreplicated commits of the region's newest tail. A tail counts until `snapshot`
   * is dropped, and `base` is null if only the base snapshot was dropped.
   */
  readonly tail: { readonly snapshot: string; readonly base: string | null } | null;
}

/**
 * In a secondary region, the inherited fields describe that region. In the primary region, they describe the secondary
 * region that is worst off, except for `tail`, which is always that of the region that responds.
 */
export interface GlobalStatus extends SecondaryStatus {
  readonly name: string;
  /** The region that responds. */
  readonly region: string;
  readonly role: 'primary' | 'secondary';
  /** The primary region, or in that region the secondary region that the inherited fields describe. */
  readonly otherRegion: string;
  readonly secondaries: readonly SecondaryStatus[];
  /** Every tail of the region that responds, from the oldest on. */
  readonly tails: readonly NonNullable<SecondaryStatus['tail']>[];
}

export interface Promoted extends GlobalStatus {
  /** Each names a region that may still accept writes. */
  readonly warnings: readonly string[];
}

export interface AddRequest {
  readonly to: string;
  readonly maxLagMs: number | null;
}

export interface PromoteRequest {
  /** If false, the promotion is a switchover, and needs the primary region. */
  readonly allowDataLoss: boolean;
  /** Promotes even if the primary region may go on writing despite `maxLagMs`, or another region has more commits. */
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

/** The result of comparing the region that responds with one other. */
export interface RegionComparison {
  readonly region: string;
  /** The compared state, in the LSNs of the region that responds. */
  readonly lsn: number;
  readonly pages: number;
  readonly differingPages: number;
  /** The numbers of the first pages that differ. */
  readonly examples: readonly number[];
}

/** The inherited fields are those of the comparison with the most differing pages. */
export interface Verified extends Omit<RegionComparison, 'region'> {
  readonly name: string;
  readonly regions: readonly RegionComparison[];
}

export interface Detached {
  readonly name: string;
  /** The region that had to confirm: the detached one, or another if the region that responds was detached. */
  readonly otherRegion: string;
  /** False if that region did not confirm, so the command must be run there too. */
  readonly isOtherDetached: boolean;
  /** The regions that still replicate the volume. It is absent if the replication has ended. */
  readonly remaining?: readonly string[];
}
