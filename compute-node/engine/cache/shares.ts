/** Divides the page caches' memory among the caches that want it. */

export interface CacheClaim {
  /** The number of chunks that the cache could use, at least 1. */
  readonly wanted: number;
  /** How busy its volume is. It must be positive. */
  readonly weight: number;
}

/**
 * Returns each claim's chunks. Every cache gets one, even beyond the budget. The rest is divided by weight, and what a
 * cache does not want goes to the others.
 */
export function shareOut(budget: number, claims: readonly CacheClaim[]): number[] {
  const shares = claims.map(() => 1);
  let left = Math.max(0, budget - claims.length);
  let weights = claims.reduce((sum, { weight }) => sum + weight, 0);
  const needOf = ({ wanted, weight }: CacheClaim): number => (wanted - 1) / weight;
  const modestFirst = [...claims.entries()].sort(([, a], [, b]) => needOf(a) - needOf(b));
  for (const [index, { wanted, weight }] of modestFirst) {
    const extra = Math.min(wanted - 1, left, Math.round((left * weight) / Math.max(weights, weight)));
    shares[index] = 1 + extra;
    left -= extra;
    weights -= weight;
  }
  return shares;
}
