/**
 * Keeps value files and LevelDB, the *index*, consistent. Every write of either goes through here, in turns.
 *
 * Invariants
 * 1. A value is on the disk before its pointer is given to the index.
 * 2. A file's summary changes in the same batch as the pointers to it.
 * 3. One key owns each value, and the value is dead if that key no longer points to it.
 * 4. Checking that a value is live and replacing its pointer are one turn, with no write in between.
 * 5. A file is deleted only after the index is flushed.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { KvEntry, KvOp, KvRange } from '../../../src/env/env.ts';
import { after, allOfKind, compareKeys, KIND, restOf } from '../../core/api/keys.ts';
import type { FileStore } from '../encrypted-store.ts';
import type { BlockFiles, FileList, Stream } from './block-files.ts';
import {
  decodePointer,
  decodeSummary,
  encodePointer,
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

export type Put = Extract<KvOp, { type: 'put' }>;

/** A value in the form in which a file stores it. */
interface Stored extends KvEntry, Pick<Pointer, 'sizeBytes' | 'label'> {}

export type LiveValue = Pick<KvEntry, 'key'> & Pick<Pointer, 'storedBytes'>;

/** Returns the value compressed, or unchanged if that does not pay. */
type Pack = (value: Uint8Array) => Uint8Array;

/** How a batch concerns the files. */
interface Separation {
  /** The puts whose values go to a file, in the batch's order. */
  readonly large: readonly Put[];
  /** The keys that may lose a value in a file. */
  readonly replaced: readonly Uint8Array[];
  readonly pack: Pack | null;
}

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

  /** The size of the files that compression may still shrink. */
  get unpackedBytes(): number {
    let bytes = 0;
    for (const { isPacked, sizeBytes } of this.#summaries.values()) if (!isPacked) bytes += sizeBytes;
    return bytes;
  }

  write(
    ops: readonly KvOp[],
    { large, replaced, pack }: Separation,
    options: { readonly sync: boolean },
  ): Promise<void> {
    return this.#inTurn(async () => {
      const changes: Changes = new Map();
      this.#free(changes, await this.#pointersOf(replaced).catch(noneIfCorrupt));
      const stored = large.map(({ key, value, label = 0 }) => ({
        key,
        value: pack?.(value) ?? value,
        label,
        sizeBytes: value.length,
      }));
      const pointers = await this.#append(changes, pack === null ? 'new' : 'packed', stored);
      let next = 0;
      const all = ops.map((op) => (op === large[next] ? (pointers[next++] as Put) : op));
      await this.#commit(changes, all, options);
    });
  }

  /** Seals a file. All pointers to it are in the index when this resolves. */
  seal(file: number): Promise<void> {
    return this.#inTurn(() => this.files.seal(file));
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
   * Moves the values that these keys have in the file to another. `pack` may compress those that are not yet. If the
   * disk fails to read one, it moves none and returns false, because the error may pass.
   */
  move(file: number, keys: readonly Uint8Array[], pack: Pack): Promise<boolean> {
    return this.#inTurn(async () => {
      const pointers = await this.#pointersOf(keys);
      const liveKeys = keys.filter((_, i) => pointers[i]?.file === file);
      const live = pointers.filter((pointer): pointer is Pointer => pointer?.file === file);
      if (live.length === 0) return true;
      let isReadable = true;
      const values = await this.files.read(live, () => {
        isReadable = false;
      });
      if (!isReadable) return false;
      const stored = values.map((bytes, i): Stored => {
        const { label, sizeBytes } = live[i] as Pointer;
        const value = bytes.length === sizeBytes ? pack(bytes) : bytes;
        return { key: liveKeys[i] as Uint8Array, value, label, sizeBytes };
      });
      const changes: Changes = new Map();
      this.#free(changes, live);
      await this.#commit(changes, await this.#append(changes, 'moved', stored), { sync: false });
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

  /** Gives a sealed file a summary that was counted from its values. */
  restore(file: number, summary: Summary): Promise<void> {
    return this.#inTurn(() => this.#commit(new Map([[file, summary]]), [], { sync: false }));
  }

  /** Deletes sealed files that have no live values. */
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

  #free(changes: Changes, places: readonly (Place | null)[]): void {
    for (const place of places) {
      if (place === null) continue;
      const summary = changes.get(place.file) ?? this.#summaries.get(place.file);
      if (summary === undefined) continue;
      changes.set(place.file, { ...summary, liveBytes: Math.max(0, summary.liveBytes - place.storedBytes) });
    }
  }

  /** Writes a block, and returns the puts of its pointers. */
  async #append(changes: Changes, stream: Stream, stored: readonly Stored[]): Promise<Put[]> {
    const [first] = stored;
    if (first === undefined) return [];
    const places = await this.files.append(stream, stored);
    const { file } = places[0] as Place;
    const before = changes.get(file) ?? this.#summaries.get(file);
    let lowestKey = before?.lowestKey ?? first.key;
    let highestKey = before?.highestKey ?? first.key;
    let addedBytes = 0;
    for (const { key, value } of stored) {
      if (compareKeys(key, lowestKey) < 0) lowestKey = key;
      if (compareKeys(key, highestKey) > 0) highestKey = key;
      addedBytes += value.length;
    }
    changes.set(file, {
      sizeBytes: this.files.sizes.get(file) as number,
      valueBytes: (before?.valueBytes ?? 0) + addedBytes,
      liveBytes: (before?.liveBytes ?? 0) + addedBytes,
      isPacked: stream !== 'new',
      lowestKey: new Uint8Array(lowestKey),
      highestKey: new Uint8Array(highestKey),
    });
    return stored.map(({ key, label, sizeBytes }, i) => {
      const { offset, storedBytes } = places[i] as Place;
      return { type: 'put', key, value: encodePointer({ file, offset, storedBytes, sizeBytes, label }) };
    });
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

/** Yields the keys in order, so that moved pages are neighbours again. An overwritten key is yielded once. */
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
