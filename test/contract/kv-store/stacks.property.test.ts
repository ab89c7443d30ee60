/**
 * One contract for every stack of stores that a storage node assembles: a read returns what a sorted map would, or
 * fails with CORRUPT after damage. To test a new layer, add it to LAYERS. Every combination is run.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, it } from 'vitest';
import { Vault } from '../../../src/adapters/encryption/vault.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { EVERYTHING } from '../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { allOfKind } from '../../../storage-node/core/api/keys.ts';
import { fullRuns } from '../../support/property-runs.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { KINDS, type Kind, keyOf, type Layer, StackUnderTest } from './stack-under-test.ts';

const LAYERS: Record<string, Layer> = {
  encrypted: { options: { encryptor: Vault.create() } },
  deferred: { options: { deferAboveBytes: 0 } },
};

const SEEDS_PER_STACK = fullRuns(2);
/** Each seed builds one store, and damages this many copies of it. */
const TRIALS = 6;
/** The keys are written in this many runs of neighbours, and each run becomes a table. */
const RUNS = 8;
const RUN_KEYS = 12;
const KEYS = RUNS * RUN_KEYS;
const LARGE_VALUE_BYTES = 32_750;

const root = await mkdtemp(join(tmpdir(), 'tidemark-stacks-'));
afterAll(() => rm(root, { recursive: true, force: true }));

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

class Scenario {
  readonly #random: SeededRandom;
  /** Most of the work goes to one kind of keys, so that it has many tables. */
  readonly #kind: Kind;
  #stack: StackUnderTest;

  constructor(stack: StackUnderTest, seed: number) {
    this.#stack = stack;
    this.#random = new SeededRandom(seed);
    this.#kind = KINDS[seed % KINDS.length]!;
  }

  async run(home: string): Promise<void> {
    const original = this.#stack;
    await this.#build();
    for (const trial of upTo(TRIALS)) {
      this.#stack = await original.copyTo(join(home, `copy-${trial}`));
      await this.#readAroundDamage();
      if (trial === 0) await this.#readLargeValues();
      await this.close();
    }
  }

  close(): Promise<void> {
    return this.#stack.close();
  }

  /** Writes two levels of tables. Some tables of the upper level hold only deletions. */
  async #build(): Promise<void> {
    const [stack, random] = [this.#stack, this.#random];
    await stack.restart();
    await stack.write(upTo(5).map((i) => this.#put('chunk', 150 + i, 100)));
    await stack.restart();
    // The tables that an upgrade leaves would overlap the new ones, and LevelDB would merge them all.
    for (const range of [EVERYTHING, allOfKind('chunk')]) await stack.compact(range);
    for (const isUpper of [false, true]) {
      for (const run of upTo(RUNS)) {
        const deletionChance = isUpper && random.chance(0.3) ? 1 : 0.1;
        const indexes = upTo(RUN_KEYS).map((i) => 1 + run * RUN_KEYS + i);
        const written = indexes.filter((index) => isUpper || index % 2 === 0);
        await stack.write(written.map((index) => this.#change(index, deletionChance)));
        // Compacting an unused key turns the writes into a table, and changes no other table.
        await stack.compact({ gte: keyOf(this.#kind, 140), lt: keyOf(this.#kind, 141) });
      }
    }
  }

  async #readAroundDamage(): Promise<void> {
    const [stack, random] = [this.#stack, this.#random];
    const run = random.below(RUNS);
    const side = run < RUNS / 2 ? 1 : -1;
    // The reads on one side of a table meet its outermost key first.
    const focus =
      1 + run * RUN_KEYS + (random.chance(0.2) ? random.below(RUN_KEYS) : side > 0 ? RUN_KEYS - 1 : 0);
    await stack.flipBit(this.#key(focus), side, random);
    await stack.restart();
    const beside = (runs: number) => (run + 0.5 + side * runs) * RUN_KEYS;
    if (random.chance(0.7)) await this.#compact(beside(1), beside(random.pick([1, 2, 2, 3])));
    // The first read that depends on the damage reveals it, so the reads close in on it from afar.
    for (let distance = 5 * RUN_KEYS; distance >= 0; distance -= 1 + random.below(3))
      await this.#step(focus + side * distance);
    await stack.checkRange(this.#query(allOfKind(this.#kind), 10_000), Number.POSITIVE_INFINITY);
    await stack.checkRange(allOfKind(this.#kind));
  }

  async #step(near: number): Promise<void> {
    const [stack, random] = [this.#stack, this.#random];
    if (near < 0 || near > KEYS) return;
    const roll = random.next();
    if (roll < 0.01) await stack.restart();
    else if (roll < 0.03) await this.#compact(near, near + random.below(RUN_KEYS));
    else if (roll < 0.05) await stack.use(async ({ unchecked }) => unchecked.at(-1)?.checkNext());
    else if (roll < 0.1) await stack.write([this.#change(near, 0.5)]);
    else if (roll < 0.3) await stack.checkKeys(upTo(1 + random.below(3)).map((i) => this.#key(near + i)));
    const range = { gte: this.#key(near - random.below(6)), lt: this.#key(near + random.below(6)) };
    await stack.checkRange(this.#query(range, 300), 1 + random.below(3));
  }

  /** Such a range takes several fetches. A budget just above a whole number of values shows who counts which bytes. */
  async #readLargeValues(): Promise<void> {
    for (const kind of KINDS) {
      await this.#stack.write(upTo(20).map((i) => this.#put(kind, 200 + i, LARGE_VALUE_BYTES)));
      const range = { gte: keyOf(kind, 200), lt: keyOf(kind, 255) };
      for (const count of upTo(12)) {
        const query = { ...this.#query(range, 1), enoughBytes: count * LARGE_VALUE_BYTES + 1 };
        await this.#stack.checkRange(query, Number.POSITIVE_INFINITY);
      }
    }
  }

  #compact(from: number, to: number): Promise<void> {
    return this.#stack.compact({ gte: this.#key(Math.min(from, to)), lt: this.#key(Math.max(from, to) + 1) });
  }

  #query(range: KvRange, mostBytes: number): KvRange {
    const random = this.#random;
    return {
      ...range,
      reverse: random.chance(0.6),
      isKeysOnly: random.chance(0.15),
      ...(random.chance(0.5) && { limit: random.pick([1, 2, 4, 32]) }),
      ...(random.chance(0.4) && { enoughBytes: 1 + random.below(mostBytes) }),
    };
  }

  #key(index: number): Buffer {
    return keyOf(this.#kind, Math.max(0, Math.min(KEYS + 1, index)));
  }

  #change(index: number, deletionChance: number): KvOp {
    if (this.#random.chance(deletionChance)) return { type: 'del', key: this.#key(index) };
    return this.#put(this.#kind, index, this.#random.pick([1, 100, 200, 300]));
  }

  /** Random values do not compress, so that their keys can be found in the tables. */
  #put(kind: Kind, index: number, sizeBytes: number): KvOp {
    const value = new Uint8Array(sizeBytes).map(() => this.#random.below(256));
    return { type: 'put', key: keyOf(kind, index), value };
  }
}

const STACKS = Object.keys(LAYERS).reduce<string[][]>(
  (stacks, name) => stacks.flatMap((names) => [names, [...names, name]]),
  [[]],
);

describe.each(STACKS.map((names, index) => ({ title: names.join(', ') || 'plain', names, index })))(
  'a store that is $title',
  ({ names, index }) => {
    const seeds = upTo(SEEDS_PER_STACK).map((i) => 1_001 * index + i);
    it.each(seeds)('reads as a sorted map does, or reports damage (seed %i)', async (seed) => {
      const home = await mkdtemp(join(root, 'stack-'));
      const layers = names.map((name) => LAYERS[name]!);
      const scenario = new Scenario(new StackUnderTest(join(home, 'original'), layers), seed);
      try {
        await scenario.run(home);
      } finally {
        await scenario.close();
        await rm(home, { recursive: true });
      }
    });
  },
);
