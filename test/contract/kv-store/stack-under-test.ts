/** A stack of stores as the product assembles it, next to a sorted map that says what it must return. */
import { existsSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { silentLogger } from '../../../src/adapters/logger.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { surveyStore } from '../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { SuspectRanges } from '../../../storage-node/adapters/leveldb-files/suspect-ranges.ts';
import { allOfKind, compareKeys, restOf } from '../../../storage-node/core/api/keys.ts';
import { StoreFiles } from '../../../storage-node/store-files.ts';
import type { SeededRandom } from '../../support/seeded-random.ts';

/** What a layer adds to the opening of a store. */
export interface Layer {
  readonly options?: Partial<Parameters<typeof StoreFiles.open>[0]>;
}

/** A divided store keeps one of these kinds of keys in each part. */
export const KINDS = ['chunk', 'page'] as const;
export type Kind = (typeof KINDS)[number];

/** A key ends with a tag that is its own, so that it can be found in a table despite prefix compression. */
export function keyOf(kind: Kind, index: number): Buffer {
  const tag = Buffer.alloc(4);
  tag.writeInt32BE(Math.imul(index + 1, kind === 'page' ? 0x9e3779b1 : 0x85ebca6b));
  return Buffer.concat([allOfKind(kind).gte, Uint8Array.of(index), tag]);
}

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const isIn = ({ gte, lt }: KvRange, key: Uint8Array): boolean =>
  compareKeys(gte, key) <= 0 && compareKeys(key, lt) < 0;

/** LevelDB compacts by itself once level 0 has more tables than this. */
const MAX_LEVEL_0_TABLES = 3;

/**
 * A flipped bit in a key. LevelDB aborts its process if it compacts keys that are out of order, so the bit is set
 * right whenever that could happen. A flipped bit in a value needs no such care.
 */
interface KeyDamage {
  readonly path: string;
  readonly toggle: () => Promise<void>;
  /** Each start and each compaction may add a table to level 0. */
  spareTables: number;
}

export class StackUnderTest {
  readonly #home: string;
  readonly #directory: { readonly storePath: string; readonly logStorePath: string };
  readonly #layers: readonly Layer[];
  readonly #model = new Map<string, Extract<KvOp, { type: 'put' }>>();
  #files: StoreFiles | null = null;
  #isNew = true;
  /** True from a flipped bit until the start that reports it. Only then may an operation fail. */
  #isDamaged = false;
  #keyDamage: KeyDamage | null = null;

  constructor(home: string, layers: readonly Layer[]) {
    this.#home = home;
    this.#directory = { storePath: join(home, 'store'), logStorePath: join(home, 'log-store') };
    this.#layers = layers;
  }

  /** Closes the store, and returns a closed copy of it. */
  async copyTo(home: string): Promise<StackUnderTest> {
    await this.close();
    await cp(this.#home, home, { recursive: true });
    const copy = new StackUnderTest(home, this.#layers);
    copy.#isNew = false;
    for (const [key, op] of this.#model) copy.#model.set(key, op);
    return copy;
  }

  async restart(): Promise<void> {
    await this.close();
    await this.#expectNewTable();
    let files: StoreFiles;
    try {
      files = await StoreFiles.open({
        directory: this.#directory,
        encryptor: null,
        isExpected: !this.#isNew,
        logger: silentLogger,
        clock: nodeClock,
        readSpace: async () => ({ freeBytes: 1e9, totalBytes: 1e9 }),
        onProgress: () => undefined,
        ...Object.assign({}, ...this.#layers.map(({ options }) => options)),
      });
      this.#files = files;
    } catch (error) {
      return this.#recoverFrom(error);
    }
    this.#isNew = false;
    if (files.faults.suspectRanges.length > 0) await this.#repair(files);
  }

  async close(): Promise<void> {
    await this.#files?.close();
    this.#files = null;
  }

  /** Runs `work`. If it finds the damage, restarts the store as a node does, and runs it again. */
  async use(work: (files: StoreFiles) => Promise<unknown>): Promise<void> {
    try {
      await work(this.#files!);
    } catch (error) {
      await this.#recoverFrom(error);
      await work(this.#files!);
    }
  }

  write(ops: readonly KvOp[]): Promise<void> {
    for (const op of ops) {
      if (op.type === 'put') this.#model.set(hex(op.key), op);
      else this.#model.delete(hex(op.key));
    }
    return this.use(({ store }) => store.batch(ops, { sync: false }));
  }

  async compact(range: KvRange): Promise<void> {
    await this.#expectNewTable();
    const damage = this.#keyDamage;
    await damage?.toggle();
    await this.use(({ store }) => store.reclaim(range));
    if (damage === null) return;
    if (existsSync(damage.path)) await damage.toggle();
    else this.#forgetDamage();
  }

  checkKeys(keys: readonly Uint8Array[]): Promise<void> {
    return this.use(async ({ store }) => {
      const values = keys.length === 1 ? [await store.get(keys[0]!)] : await store.getMany(keys);
      const expected = keys.map((key) => this.#model.get(hex(key))?.value);
      expect(values.map((one) => one && hex(one))).toEqual(expected.map((one) => one && hex(one)));
    });
  }

  /** Reads up to `portions` consecutive portions of the range. */
  checkRange(query: KvRange, portions = 1): Promise<void> {
    const { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY } = query;
    const what = JSON.stringify({ ...query, gte: hex(query.gte), lt: hex(query.lt) });
    return this.use(async ({ store }) => {
      const expected = [...this.#model.values()].filter(({ key }) => isIn(query, key));
      expected.sort((a, b) => compareKeys(a.key, b.key) * (query.reverse ? -1 : 1));
      let rest: KvRange | null = query;
      for (let count = 0; rest !== null && count < portions; count += 1) {
        const entries = await store.range(rest);
        const due = expected.splice(0, entries.hasEnded ? expected.length : entries.length);
        expect(
          entries.map(({ key }) => hex(key)),
          what,
        ).toEqual(due.map(({ key }) => hex(key)));
        const wrong = entries.filter(({ value }, i) => Buffer.compare(value, due[i]!.value) !== 0);
        if (!query.isKeysOnly)
          expect(
            wrong.map(({ key }) => hex(key)),
            what,
          ).toEqual([]);
        const bytes = entries.reduce((sum, { value }) => sum + value.length, 0);
        expect(entries.length, what).toBeLessThanOrEqual(limit);
        const isFull = entries.length === limit || bytes >= enoughBytes;
        expect(entries.hasEnded || isFull, `${what} stopped short of its limits`).toBe(true);
        rest = restOf(rest, entries);
      }
    });
  }

  /**
   * Closes the store, and flips a bit of a key or a value in a table that shows `key`, if there is one. A damaged
   * key moves far to the given side if it can, because it disturbs only the reads that it passes.
   */
  async flipBit(key: Buffer, side: 1 | -1, random: SeededRandom): Promise<void> {
    await this.close();
    const places = [];
    for (const directory of Object.values(this.#directory)) {
      const { tables } = await surveyStore(directory);
      const spareTables = MAX_LEVEL_0_TABLES - tables.filter(({ ref }) => ref?.level === 0).length;
      for (const { path } of tables) {
        const bytes = await readFile(path);
        const at = bytes.indexOf(key.subarray(1));
        if (at >= 0) places.push({ path, bytes, at, spareTables });
      }
    }
    if (places.length === 0) return;
    const { path, bytes, at, spareTables } = random.pick(places);
    // A key is followed by a type, which is 1 if it has a value, and by seven bytes of a small sequence number.
    const keyEnd = at + key.length - 1;
    const isInValue = bytes[keyEnd] === 1 && bytes.readUInt32LE(keyEnd + 4) === 0 && random.chance(0.2);
    // The first key of an uncompressed table follows three lengths. The next keys share its first byte.
    const isInPrefix = bytes[0] === 0 && bytes[3] === key[0] && random.chance(0.5);
    const byteAt = isInValue ? keyEnd + 8 : isInPrefix ? 3 : at;
    const bits = [8, 16, 32, 64, 128].filter((bit) => ((bytes[byteAt]! & bit) === 0) === side > 0);
    const bit = bits.length === 0 ? 1 : random.pick(bits.slice(-2));
    const toggle = () => {
      bytes[byteAt]! ^= bit;
      return writeFile(path, bytes, { flag: 'r+' });
    };
    await toggle();
    this.#isDamaged = true;
    this.#keyDamage = isInValue ? null : { path, toggle, spareTables };
  }

  async #expectNewTable(): Promise<void> {
    if (this.#keyDamage === null || this.#keyDamage.spareTables-- > 0) return;
    await this.#keyDamage.toggle();
    this.#forgetDamage();
  }

  #forgetDamage(): void {
    this.#isDamaged = false;
    this.#keyDamage = null;
  }

  async #recoverFrom(error: unknown): Promise<void> {
    if (!this.#isDamaged || !isTidemarkError(error, 'CORRUPT')) throw error;
    // The next start removes the damage before LevelDB sees it.
    this.#keyDamage = null;
    await this.restart();
    expect(this.#isDamaged, 'the start after a failure must report the damage').toBe(false);
  }

  /** Rewrites the suspect ranges, as a node does from its peers. All other keys must be right without help. */
  async #repair({ store, faults }: StoreFiles): Promise<void> {
    expect(this.#isDamaged, 'only damage may make keys suspect').toBe(true);
    const isSuspect = ({ key }: { key: Uint8Array }) =>
      faults.suspectRanges.some((range) => isIn(range, key));
    const stored = (await Promise.all(KINDS.map((kind) => store.range(allOfKind(kind))))).flat();
    const deletions = stored.filter(isSuspect).map(({ key }): KvOp => ({ type: 'del', key }));
    await store.batch([...deletions, ...[...this.#model.values()].filter(isSuspect)], { sync: false });
    await store.flush();
    for (const path of Object.values(this.#directory)) await SuspectRanges.beside(path).clear();
    this.#forgetDamage();
  }
}
