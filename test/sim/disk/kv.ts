/**
 * A model of a storage node's LevelDB. Write batches are atomic. A power cut loses a suffix of what was
 * written since the last sync, and a kill loses nothing. Everything visible after opening is durable.
 * Operations take time and may stall or fail, and a write batch may be lost from the middle of the log (a
 * flipped bit in LevelDB's write-ahead log).
 */
import type { KvEntries, KvEntry, KvOp, KvRange } from '../../../src/env/env.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { KeyRange } from '../../../storage-node/core/api/effects.ts';
import type { FlushableStore } from '../../../storage-node/driver/assemble.ts';
import { takeRange } from '../../support/storage/memory-kv.ts';
import type { Chance } from '../world/random.ts';
import type { SimProcess } from '../world/process.ts';
import type { DiskState } from './disk-state.ts';

interface Entry extends KvEntry {
  /** The key with one character per byte, so that strings sort like the bytes. */
  readonly text: string;
}

interface Undo {
  readonly text: string;
  /** The previous entry, or null if there was none. */
  readonly before: Entry | null;
}

interface Batch {
  readonly undo: readonly Undo[];
  readonly ops: readonly KvOp[];
}

const MEMORY_TABLE_BATCHES = 256;
const STALE_ENTRIES = 128;

/** The contents of the disk, which outlive the process that has it open. */
export class KvFiles {
  entries: Entry[] = [];
  /** Batches since the last sync, oldest first. */
  unsynced: Batch[] = [];
  /** Operations that are durable but have not been reported to `onDurable` yet. */
  #settled: (readonly KvOp[])[] = [];
  /**
   * Recently deleted or overwritten entries. LevelDB's tables still have them, and damage can revive them.
   */
  stale: Entry[] = [];
  /**
   * Key ranges in which tables were damaged and repaired. Every start reports them until they are recovered.
   */
  suspectRanges: KeyRange[] = [];
  /** Unreadable blocks. A read detects them, and they are repaired before the next start. */
  unreadable: KeyRange[] = [];
  /** True once a fault has done more to the store than a crash can. */
  isDamaged = false;

  /** Returns an independent copy. Keys and values are shared, because they never change in place. */
  copy(): KvFiles {
    const copy = new KvFiles();
    copy.entries = [...this.entries];
    copy.unsynced = [...this.unsynced];
    copy.stale = [...this.stale];
    copy.suspectRanges = [...this.suspectRanges];
    copy.isDamaged = this.isDamaged;
    return copy;
  }

  find(text: string): number {
    const { entries } = this;
    let low = 0;
    let high = entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((entries[middle] as Entry).text < text) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  get(text: string): Entry | null {
    const entry = this.entries[this.find(text)];
    return entry !== undefined && entry.text === text ? entry : null;
  }

  apply(ops: readonly KvOp[]): void {
    const undo: Undo[] = [];
    for (const op of ops) {
      const text = textOf(op.key);
      const at = this.find(text);
      const found = this.entries[at];
      const before = found !== undefined && found.text === text ? found : null;
      undo.push({ text, before });
      if (before !== null) this.stale.push(before);
      if (op.type === 'del') {
        if (before !== null) this.entries.splice(at, 1);
      } else {
        const entry = { text, key: op.key, value: op.value };
        if (before === null) this.entries.splice(at, 0, entry);
        else this.entries[at] = entry;
      }
    }
    this.unsynced.push({ undo, ops });
    if (this.stale.length > STALE_ENTRIES) this.stale.splice(0, STALE_ENTRIES / 2);
    // LevelDB writes its memory table out when it is full.
    if (this.unsynced.length > MEMORY_TABLE_BATCHES)
      this.#settle(this.unsynced.splice(0, MEMORY_TABLE_BATCHES / 2));
  }

  sync(): void {
    this.#settle(this.unsynced);
    this.unsynced = [];
  }

  /** Syncs, and reports everything that became durable since the last flush. */
  flush(onDurable: (ops: readonly KvOp[]) => void): void {
    this.sync();
    for (const ops of this.#settled) onDurable(ops);
    this.#settled = [];
  }

  /** Simulates a power cut that only the oldest `kept` unsynced write batches survive. */
  losePower(kept: number): void {
    for (const { undo } of this.unsynced.splice(kept).reverse()) this.#undo(undo);
    this.sync();
  }

  /** Loses one write batch that is not in a table yet. The later ones survive the replay of the log. */
  loseBatch(index: number): void {
    this.isDamaged = true;
    const after = this.unsynced.slice(index);
    for (const { undo } of [...after].reverse()) this.#undo(undo);
    this.unsynced = this.unsynced.slice(0, index);
    for (const { ops } of after.slice(1)) this.apply(ops);
    this.sync();
  }

  /**
   * Damages a range of a table: some keys disappear, some show an older value, and some deleted ones return.
   * The table check at the next start finds the range.
   */
  damageTable(chance: Chance): boolean {
    this.isDamaged = true;
    const first = this.entries[chance.below(Math.max(1, this.entries.length))];
    if (first === undefined) return false;
    const from = this.find(first.text);
    const last = this.entries[Math.min(this.entries.length - 1, from + chance.integer(0, 30))] ?? first;
    this.sync();
    const range = { gte: first.key, lt: justAfter(last.key) };
    this.entries = this.entries.filter(
      ({ text }) => text < first.text || text > last.text || chance.chance(0.4),
    );
    for (const old of this.stale) {
      if (old.text < first.text || old.text > last.text || !chance.chance(0.4)) continue;
      if (this.get(old.text) === null) this.entries.splice(this.find(old.text), 0, old);
    }
    this.suspectRanges.push(range);
    return true;
  }

  /** Flips one bit of one value without LevelDB noticing. Only the value's own checksum can detect it. */
  flipValueBit(chance: Chance): boolean {
    this.isDamaged = true;
    const at = chance.below(Math.max(1, this.entries.length));
    const entry = this.entries[at];
    if (entry === undefined || entry.value.length === 0) return false;
    const value = entry.value.slice();
    const byte = chance.below(value.length);
    value[byte] = (value[byte] as number) ^ (1 << chance.below(8));
    this.entries[at] = { ...entry, value };
    return true;
  }

  /** Makes a block fail its checksum on every read, so that all of it is lost. */
  spoilBlock(chance: Chance): boolean {
    this.isDamaged = true;
    const first = this.entries[chance.below(Math.max(1, this.entries.length))];
    if (first === undefined) return false;
    const last =
      this.entries[Math.min(this.entries.length - 1, this.find(first.text) + chance.integer(0, 20))] ?? first;
    this.unreadable.push({ gte: first.key, lt: justAfter(last.key) });
    return true;
  }

  /** Drops and reports unreadable blocks, as a starting node does before it opens the store. */
  repair(): void {
    for (const range of this.unreadable) {
      const [from, to] = [textOf(range.gte), textOf(range.lt)];
      this.entries = this.entries.filter(({ text }) => text < from || text >= to);
      this.suspectRanges.push(range);
    }
    if (this.unreadable.length > 0) this.sync();
    this.unreadable = [];
  }

  #settle(batches: readonly Batch[]): void {
    for (const { ops } of batches) this.#settled.push(ops);
  }

  #undo(undo: readonly Undo[]): void {
    for (const { text, before } of [...undo].reverse()) {
      const at = this.find(text);
      const isThere = this.entries[at]?.text === text;
      if (before === null) {
        if (isThere) this.entries.splice(at, 1);
      } else if (isThere) this.entries[at] = before;
      else this.entries.splice(at, 0, before);
    }
  }
}

function justAfter(key: Uint8Array): Uint8Array {
  const after = new Uint8Array(key.length + 1);
  after.set(key);
  return after;
}

export function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1');
}

export class SimKv implements FlushableStore {
  readonly #files: KvFiles;
  readonly #process: SimProcess;
  readonly #chance: Chance;
  readonly #state: DiskState;
  readonly #onDurable: (ops: readonly KvOp[]) => void;

  constructor(options: {
    readonly files: KvFiles;
    readonly process: SimProcess;
    readonly chance: Chance;
    readonly state: DiskState;
    /** Called with the operations that are now in synced tables. */
    readonly onDurable: (ops: readonly KvOp[]) => void;
  }) {
    this.#files = options.files;
    this.#process = options.process;
    this.#chance = options.chance;
    this.#state = options.state;
    this.#onDurable = options.onDurable;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return (await this.getMany([key]))[0];
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#later('kv-get', 0.05, () =>
      keys.map((key) => {
        const text = textOf(key);
        this.#refuseIfUnreadable(text, text);
        return this.#files.get(text)?.value;
      }),
    );
  }

  range(query: KvRange): Promise<KvEntries> {
    return this.#later('kv-range', 0.08, () => {
      const [from, to] = [query.gte, query.lt].map((key) => this.#files.find(textOf(key)));
      const entries = takeRange(query, this.#files.entries.slice(from, to), (entry) => entry);
      const [low, high] = [entries[0], entries.at(-1)].map((entry) => entry && textOf(entry.key)).sort();
      if (low !== undefined && high !== undefined) this.#refuseIfUnreadable(low, high);
      return entries;
    });
  }

  batch(ops: readonly KvOp[], { sync }: { readonly sync: boolean }): Promise<void> {
    return this.#later('kv-batch', 0.05, () => {
      this.#refuseIfFailing('writing');
      this.#files.apply(ops);
      if (sync) this.#synced();
    });
  }

  flush(): Promise<void> {
    return this.#later('kv-flush', 2, () => {
      this.#refuseIfFailing('flushing');
      this.#synced();
    });
  }

  /** The model has no space to reclaim. */
  async reclaim(): Promise<void> {}

  async close(): Promise<void> {}

  #synced(): void {
    this.#files.flush(this.#onDurable);
  }

  #refuseIfUnreadable(first: string, last: string): void {
    for (const { gte, lt } of this.#files.unreadable) {
      if (last >= textOf(gte) && first < textOf(lt))
        throw new TidemarkError('CORRUPT', 'reading the store failed: checksum mismatch in a block');
    }
  }

  #refuseIfFailing(what: string): void {
    if (this.#state.failsWrites) throw new TidemarkError('IO_ERROR', `${what} the store failed: EIO`);
  }

  #later<Result>(what: string, typicalMs: number, act: () => Result): Promise<Result> {
    return afterDelay(this.#process, this.#state.delayMs(this.#chance, typicalMs), what, act);
  }
}

/** Runs an operation of a disk when it completes. If the process ends before, the result never settles. */
export function afterDelay<Result>(
  process: SimProcess,
  delayMs: number,
  what: string,
  act: () => Result,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    process.later(delayMs, what, () => {
      try {
        resolve(act());
      } catch (error) {
        reject(error as Error);
      }
    });
  });
}
