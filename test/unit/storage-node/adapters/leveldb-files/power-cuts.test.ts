/**
 * Cuts the power at every step of LevelDB and of the repair before it, starting with a store's first opening.
 * The disk never counts as damaged: the store opens, shows a state that it once had, and has at least what
 * was durable and what LevelDB alone would find.
 */
import { mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { KvOp } from '../../../../../src/env/env.ts';
import { repairStore } from '../../../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { LevelStore } from '../../../../../storage-node/adapters/level-store.ts';
import { cutPowerAtEach, quickDirectory, writeImage } from '../../../../support/storage/power/cuts.ts';
import { DiskWitness } from '../../../../support/storage/power/disk-witness.ts';
import type { DiskImage } from '../../../../support/storage/power/volatile-disk.ts';

const STORE = 'store';
const ALL = { gte: Buffer.from('a'), lt: Buffer.from('z') };
/** This value is larger than one block of LevelDB's log. */
const LARGE = 'x'.repeat(40_000);
/**
 * The MANIFEST has the first and last key of every table, so with this key a change spans several sectors.
 */
const LONG_KEY = 'c'.repeat(1_500);

let root = '';
beforeAll(async () => {
  root = await quickDirectory();
});
afterAll(() => rm(root, { recursive: true, force: true }));

/** The states that a store may show from a given step on. */
interface Phase {
  readonly from: number;
  /** The numbers of the oldest and newest allowed states. */
  readonly oldest: number;
  readonly newest: number;
}

/** A store's history, with every state that it had. */
class StoreScenario {
  readonly states: string[] = [''];
  readonly phases: Phase[] = [{ from: 0, oldest: 0, newest: 0 }];
  readonly #directory: string;
  readonly #witness: DiskWitness;
  readonly #contents = new Map<string, string>();
  #store: LevelStore | null = null;

  constructor(directory: string, witness: DiskWitness) {
    this.#directory = directory;
    this.#witness = witness;
  }

  async open(): Promise<void> {
    const directory = join(this.#directory, STORE);
    await repairStore(directory, { isExpected: this.phases.length > 1 });
    this.#store = await LevelStore.open(directory);
    this.#look(this.states.length - 1);
  }

  async write(...changes: readonly (readonly [string, string | null])[]): Promise<void> {
    const ops = changes.map(([key, value]): KvOp => {
      if (value === null) this.#contents.delete(key);
      else this.#contents.set(key, value);
      return value === null
        ? { type: 'del', key: Buffer.from(key) }
        : { type: 'put', key: Buffer.from(key), value: Buffer.from(value) };
    });
    this.states.push(reported(this.#contents));
    this.phases.push({ ...this.#phase, from: this.#witness.steps.length, newest: this.states.length - 1 });
    await this.#store?.batch(ops, { sync: false });
    this.#look(this.#phase.oldest);
  }

  async flush(): Promise<void> {
    await this.#store?.flush();
    this.#look(this.states.length - 1);
  }

  async merge(): Promise<void> {
    await this.#store?.reclaim(ALL);
    this.#look(this.states.length - 1);
  }

  async close(): Promise<void> {
    await this.#store?.close();
  }

  get #phase(): Phase {
    return this.phases.at(-1) as Phase;
  }

  /** `oldest` is the state that is durable now. */
  #look(oldest: number): void {
    this.#witness.look();
    this.phases.push({ ...this.#phase, from: this.#witness.steps.length, oldest });
  }
}

function reported(contents: ReadonlyMap<string, string>): string {
  return [...contents]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}=${value}`)
    .join('\n');
}

async function shownBy(store: LevelStore): Promise<string> {
  try {
    const entries = await store.range(ALL);
    return reported(
      new Map(entries.map(({ key, value }) => [Buffer.from(key).toString(), Buffer.from(value).toString()])),
    );
  } finally {
    await store.close();
  }
}

/** Returns null if the store does not open. */
async function shownByLevelDb(directory: string): Promise<string | null> {
  const db = new Level(directory);
  try {
    await db.open();
    return reported(new Map(await db.iterator({ gte: 'a', lt: 'z' }).all()));
  } catch {
    return null;
  } finally {
    await db.close();
  }
}

async function check(scenario: StoreScenario, image: DiskImage, phase: number): Promise<void> {
  const { oldest, newest } = scenario.phases[phase] as Phase;
  const possible = scenario.states.slice(oldest, newest + 1);
  const [left, copy] = [join(root, 'left'), join(root, 'copy')];
  await writeImage(image, left);
  await writeImage(image, copy);
  const alone = await shownByLevelDb(join(copy, STORE));
  const repaired = await repairStore(join(left, STORE), { isExpected: phase > 0 });
  expect(repaired).toMatchObject({ findings: [], suspectRanges: [], isSalvaged: false });
  const found = await shownBy(await LevelStore.open(join(left, STORE)));
  expect(possible).toContain(found);
  if (alone !== null)
    expect(scenario.states.indexOf(found)).toBeGreaterThanOrEqual(scenario.states.indexOf(alone));
}

it('leaves nothing that counts as damage, and no less than was durable', async () => {
  const home = join(root, 'home');
  await mkdir(home);
  const { incarnation, steps } = await DiskWitness.watch(home, { stores: [STORE] }, async (witness) => {
    const store = new StoreScenario(home, witness);
    await store.open();
    await store.write(['a', '1'], ['b', '1']);
    await store.write(['a', '2'], ['large', LARGE]);
    await store.close();
    await store.open();
    await store.write(['b', null], [LONG_KEY, '3']);
    await store.flush();
    await store.write(['c', '4']);
    await store.write(['a', '4'], ['large', `${LARGE}4`]);
    await store.close();
    await store.open();
    await store.merge();
    await store.write(['d', '5']);
    await store.close();
    return { incarnation: store, steps: witness.steps };
  });
  const phaseOf = (taken: number): number => incarnation.phases.findLastIndex(({ from }) => from <= taken);
  await cutPowerAtEach(steps, { phaseOf }, (image, taken) => check(incarnation, image, phaseOf(taken)));
});
