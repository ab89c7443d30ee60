/**
 * A seeded implementation of Random for tests and simulations (the 32-bit variant of splitmix64). A seed
 * gives the same sequence everywhere.
 */
import type { Random } from '../../src/env/env.ts';

const ALPHABET = '0123456789abcdefghijklmnopqrstuv';

export class SeededRandom implements Random {
  private state: number;

  constructor(seed: number) {
    this.state = seed | 0;
  }

  next(): number {
    return (this.word() * 2 ** 21 + (this.word() >>> 11)) / 2 ** 53;
  }

  id(length: number): string {
    let id = '';
    for (let i = 0; i < length; i += 1) id += ALPHABET[this.word() >>> 27];
    return id;
  }

  /** Uniform integer in [0, bound). */
  below(bound: number): number {
    return Math.floor(this.next() * bound);
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.below(choices.length)] as T;
  }

  shuffled<T>(items: readonly T[]): T[] {
    return items
      .map((item) => [this.next(), item] as const)
      .sort(([a], [b]) => a - b)
      .map(([, item]) => item);
  }

  chance(probability: number): boolean {
    return this.next() < probability;
  }

  private word(): number {
    this.state = (this.state + 0x9e3779b9) | 0;
    let mixed = this.state ^ (this.state >>> 16);
    mixed = Math.imul(mixed, 0x21f0aaad);
    mixed ^= mixed >>> 15;
    mixed = Math.imul(mixed, 0x735a2d97);
    return (mixed ^ (mixed >>> 15)) >>> 0;
  }
}
