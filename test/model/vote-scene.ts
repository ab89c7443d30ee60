/** The rules that a search of votes.ts can switch off, and the bounds that keep it small. */

export const VOTE_RULES = [
  /** A writer withdraws the vote of an incarnation that another vote shows to be outdated. */
  'crashVectors',
  /** A recovery copies only from peers that have stored its incarnation. */
  'sponsors',
  /** It takes over their crash vectors. */
  'inheritedVectors',
  /** A replacement adds more to the counter than restarts do. */
  'replacementStep',
  /** A late first response that names a replacement stops the process. */
  'stopsAtLateResponse',
  /** A peer that has admitted a successor takes no new incarnation from its predecessor. */
  'oneAdmission',
  /** A disk that has lost state takes an incarnation only once three peers have theirs. */
  'waitsForIncarnations',
  /** Those three must also be intact. */
  'waitsForIntactPeers',
  /** Unless all peers respond at a start, three seats that have lost nothing must. */
  'intactResponders',
  /** No peer stores the incarnation of a node that has no cluster. */
  'ignoresNewNodes',
  /** Such a node does not vote. */
  'refusesWithoutCluster',
  /** A source stores the newer place before it responds. */
  'storesPlace',
  /** A seat's new holder asks three sources again under the new place, whatever it has copied as a learner. */
  'finalPass',
  /** A learner's cursor is void once its source has restarted. */
  'cursorEndsAtRestart',
] as const;
export type VoteRule = (typeof VOTE_RULES)[number];

/** What may happen in one search. Failures and moves take the ids in order, because all ids are alike. */
export interface VoteScene {
  /** Six seats need four votes and three sponsors. Four seats need three and two, which overlap in the same way. */
  readonly seats: 4 | 6;
  /** The ids whose first machine may restart once. */
  readonly restarts?: readonly number[];
  /** The ids that get an empty machine while the old one keeps running. */
  readonly replaced?: readonly number[];
  /** If true, the address leads every peer to the new machine. Otherwise old machines still reach each other. */
  readonly movesAddress?: boolean;
  /** If true, a replaced machine that has stopped starts again, and may take its id back once. */
  readonly duels?: boolean;
  /** The ids that start on an empty mount point, and later get their disk back. */
  readonly unmounted?: readonly number[];
  /** If true, a recovery copies from all its sources in one step. */
  readonly isCoarse?: boolean;
  /** The number of seats that move to new ids, beginning with that of id 0. */
  readonly moves?: number;
  /** Whether the value is acknowledged before the search, during it, or not at all. */
  readonly write: 'before' | 'during' | 'never';
}
