/**
 * Keeps value files and LevelDB, the *index*, consistent. Every write of the index goes through here, in turns.
 *
 * Invariants
 * 1. Files only lose values. A value that leaves a file goes into the index, and reads as it did before.
 * 2. A file's summary changes in the same batch as the pointers to it.
 * 3. One key owns each value, and the value is dead if that key no longer points to it.
 * 4. Checking that a value is live and replacing its pointer are one turn, with no write in between.
 * 5. A file is deleted only after the index is flushed, which makes the moved values durable.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { KvEntry, KvOp, KvRange } from '../../../src/env/env.ts';
import { after, allOfKind, compareKeys, KIND, restOf } from '../../core/api/keys.ts';
import type { FileStore } from '../encrypted-store.ts';
import type { BlockFiles, FileList } from './block-files.ts';
import { Compression } from './compression.ts';
import {
  decodePointer,
  decodeSummary,
  encodeSummary,
  fileOfSummary,
  type Place,
  type Pointer,
  SUMMARIES,
  type Summary,
  summaryKey,
} from './format.ts';

/** The keys that one lookup or one query of a search covers. */
const KEYS_PER_STEP = 256;
/** A portion of keys ends once its values have this size, because other writes wait while they are moved. */
const BYTES_PER_STEP = 1 * MIB;

export type LiveValue = Pick<KvEntry, 'key'> & Pick<Pointer, 'storedBytes'>;

/** Changed summaries that have yet to be written. */
type Changes = Map<number, Summary>;

export function maySeparate(key: Uint8Array): boolean {
  return key[0] === KIND.page || key[0] === KIND.chunk;
}

export function pointerOf(key: Uint8Array, value: Uint8Array | undefined): Pointer | null {
  return maySeparate(key) ? decodePointer(value) : null;
}

export function keysOf({ lowestKey, highestKey }: Summary): KvRange {
  return { gte: lowestKey, lt: after(highestKey) };
}

export class ValueIndex {
  readonly files: BlockFiles;
  readonly #index: FileStore;
  readonly #summaries = new Map<number, Summary>();
  readonly #compression = new Compression();
  #turn: Promise<unknown> = Promise.resolve();
  #removals = 0;

  constructor(index: FileStore, files: BlockFiles) {
    this.#index = index;
    this.files = files;
  }

  async load(): Promise<void> {
    for (const { key, value } of await this.#index.range(SUMMARIES)) {
      const summary = decodeSummary(value);
      if (summary !== null) this.#summaries.set(fileOfSummary(key), summary);
    }
  }

  /** A file has no summary if a crash came before its first pointers, or if damage has removed it. */
  get summaries(): ReadonlyMap<number, Summary> {
    return this.#summaries;
  }

  /** Counts the deletions of files. */
  get removals(): number {
    return this.#removals;
  }

  /** `replaced` has the keys that may lose a value in a file. */
  write(
    ops: readonly KvOp[],
    replaced: readonly Uint8Array[],
    options: { readonly sync: boolean },
  ): Promise<void> {
    return this.#inTurn(async () => {
      const freed = await this.#pointersOf(replaced).catch(noneIfCorrupt);
      await this.#commit(this.#without(freed), ops, options);
    });
  }

  /** Returns the values of the pointers, decompressed. Those that are lost or unreadable are zeros. */
  async read(pointers: readonly Pointer[], onUnreadable?: () => void): Promise<Uint8Array[]> {
    return (await this.files.read(pointers, onUnreadable)).map((bytes, i) => {
      const { sizeBytes } = pointers[i] as Pointer;
      return bytes.length === sizeBytes ? bytes : this.#compression.decompress(bytes, sizeBytes);
    });
  }

  /** Yields, in portions, all keys that may point to the file. If its lists are damaged, it searches the index. */
  async *candidates(file: number, { values, brokenAt }: FileList): AsyncGenerator<readonly Uint8Array[]> {
    const summary = this.#summaries.get(file);
    // A block that a crash tore lies beyond the summary's size.
    if (brokenAt === null || brokenAt >= (summary?.sizeBytes ?? Number.POSITIVE_INFINITY)) {
      yield* portionsOf(values);
      return;
    }
    for (const whole of summary === undefined ? [allOfKind('chunk'), allOfKind('page')] : [keysOf(summary)]) {
      for (let range: KvRange | null = { ...whole, limit: KEYS_PER_STEP }; range !== null; ) {
        const entries = await this.#index.range(range);
        yield entries.filter(({ key, value }) => pointerOf(key, value)?.file === file).map(({ key }) => key);
        range = restOf(range, entries);
      }
    }
  }

  /** Returns those of the keys that have a value in the file, with its stored size. */
  async liveIn(file: number, keys: readonly Uint8Array[]): Promise<readonly LiveValue[]> {
    return (await this.#pointersOf(keys)).flatMap((pointer, i) =>
      pointer?.file === file ? [{ key: keys[i] as Uint8Array, storedBytes: pointer.storedBytes }] : [],
    );
  }

  /**
   * Moves the values that these keys have in the file into the index. If the disk fails to read one, it moves
   * none and returns false, because the error may pass.
   */
  move(file: number, keys: readonly Uint8Array[]): Promise<boolean> {
    return this.#inTurn(async () => {
      const pointers = await this.#pointersOf(keys);
      const liveKeys = keys.filter((_, i) => pointers[i]?.file === file);
      const live = pointers.filter((pointer): pointer is Pointer => pointer?.file === file);
      if (live.length === 0) return true;
      let isReadable = true;
      const values = await this.read(live, () => {
        isReadable = false;
      });
      if (!isReadable) return false;
      const puts = values.map((value, i): KvOp => ({ type: 'put', key: liveKeys[i] as Uint8Array, value }));
      await this.#commit(this.#without(live), puts, { sync: false });
      return true;
    });
  }

  /** Changes a file's summary, if it still has one. */
  amend(file: number, change: (summary: Summary) => Partial<Summary>): Promise<void> {
    return this.#inTurn(async () => {
      const summary = this.#summaries.get(file);
      if (summary === undefined) return;
      await this.#commit(new Map([[file, { ...summary, ...change(summary) }]]), [], { sync: false });
    });
  }

  /** Gives a file a summary that was counted from its values. */
  restore(file: number, summary: Summary): Promise<void> {
    return this.#inTurn(() => this.#commit(new Map([[file, summary]]), [], { sync: false }));
  }

  /** Deletes files that have no live values. */
  async remove(files: readonly number[]): Promise<void> {
    if (files.length === 0) return;
    await this.#inTurn(async () => {
      for (const file of files) this.#summaries.delete(file);
      const ops = files.map((file): KvOp => ({ type: 'del', key: summaryKey(file) }));
      await this.#index.batch(ops, { sync: false });
    });
    await this.#index.flush();
    for (const file of files) {
      this.#removals += 1;
      await this.files.remove(file);
    }
  }

  close(): Promise<void> {
    return this.#inTurn(() => this.#index.close().finally(() => this.files.close()));
  }

  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    return result;
  }

  async #pointersOf(keys: readonly Uint8Array[]): Promise<(Pointer | null)[]> {
    if (keys.length === 0 || this.files.sizes.size === 0) return [];
    return (await this.#index.getMany(keys)).map((value, i) => pointerOf(keys[i] as Uint8Array, value));
  }

  /** Returns the summaries as they are without these values. */
  #without(places: readonly (Place | null)[]): Changes {
    const changes: Changes = new Map();
    for (const place of places) {
      if (place === null) continue;
      const summary = changes.get(place.file) ?? this.#summaries.get(place.file);
      if (summary === undefined) continue;
      changes.set(place.file, { ...summary, liveBytes: Math.max(0, summary.liveBytes - place.storedBytes) });
    }
    return changes;
  }

  async #commit(changes: Changes, ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    const summaries = [...changes].map(
      ([file, summary]): KvOp => ({ type: 'put', key: summaryKey(file), value: encodeSummary(summary) }),
    );
    await this.#index.batch(summaries.length === 0 ? ops : [...summaries, ...ops], options);
    for (const [file, summary] of changes) this.#summaries.set(file, summary);
  }
}

/** A failed write ends the process, so a damaged table is left to the next read, which restarts the node in place. */
function noneIfCorrupt(error: unknown): readonly Pointer[] {
  if (isTidemarkError(error, 'CORRUPT')) return [];
  throw error;
}

/** Yields the keys in order, which suits LevelDB. An overwritten key is yielded once. */
function* portionsOf(values: FileList['values']): Generator<readonly Uint8Array[]> {
  let keys: Uint8Array[] = [];
  let bytes = 0;
  let previous: Uint8Array | null = null;
  for (const { key, storedBytes } of values.toSorted((a, b) => compareKeys(a.key, b.key))) {
    if (previous !== null && compareKeys(key, previous) === 0) continue;
    previous = key;
    keys.push(key);
    bytes += storedBytes;
    if (keys.length < KEYS_PER_STEP && bytes < BYTES_PER_STEP) continue;
    yield keys;
    keys = [];
    bytes = 0;
  }
  if (keys.length > 0) yield keys;
}
