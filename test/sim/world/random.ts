/**
 * Random streams that are derived from one seed by name. Each part of the simulation has its own, so adding a
 * part or omitting a fault does not change the draws of the others.
 */
import { SeededRandom } from '../../support/seeded-random.ts';

export class Chance extends SeededRandom {
  between(low: number, high: number): number {
    return low + this.next() * (high - low);
  }

  /** Integer in [low, high]. */
  integer(low: number, high: number): number {
    return low + this.below(high - low + 1);
  }

  /** Draws from a Pareto distribution with shape 1.5, capped at `most`. Most values are near `typical`. */
  heavyTailed(typical: number, most: number): number {
    return Math.min(most, typical * (1 - this.next()) ** (-1 / 1.5));
  }

  /** Returns `count` distinct choices in random order. */
  some<T>(choices: readonly T[], count: number): T[] {
    const rest = [...choices];
    const taken: T[] = [];
    while (taken.length < count && rest.length > 0) taken.push(...rest.splice(this.below(rest.length), 1));
    return taken;
  }
}

export function derive(seed: number, name: string): Chance {
  return new Chance(hashText(name, seed));
}

/** FNV-1a with a final mix, seeded with `start`. */
export function hashText(text: string, start = 0): number {
  let hash = (0x811c9dc5 ^ start) | 0;
  for (let i = 0; i < text.length; i += 1) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash ^= hash >>> 15;
  hash = Math.imul(hash, 0x2c1b3c6d);
  return (hash ^ (hash >>> 13)) | 0;
}
