/** Chooses a client's next operation in a mixed workload. */

/** Picks an item at random, weighted by its share. The shares add up to 1. */
export function pickByShare<T>(shares: readonly (readonly [T, number])[]): T {
  let left = Math.random();
  for (const [item, share] of shares) {
    left -= share;
    if (left < 0) return item;
  }
  return shares[0]![0];
}
