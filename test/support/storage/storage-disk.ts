/**
 * An in-memory store and journal for storage node tests, with the effects of a crash. The log store and the
 * page store each lose any number of their newest unsynced write batches. The journal keeps what was synced,
 * and possibly some of what was in flight. With `loseWrite`, the store loses a write batch from the middle,
 * as LevelDB's write-ahead log does after a flipped bit.
 */
import { type KvEntries, type KvEntry, type KvOp, kvEntries } from '../../../src/env/env.ts';
import { blockOf, PageRows, rowsOfBlock } from '../../../src/log/page-rows.ts';
import type {
  CoreEffect,
  DurableOp,
  JournalRecovery,
  KeyRange,
} from '../../../storage-node/core/api/effects.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { after, BUNDLE, isOfLog, KIND, parsePageKey } from '../../../storage-node/core/api/keys.ts';
import { isPermanent, ValueCodec } from '../../../storage-node/core/api/values.ts';
import {
  type NewestRows,
  RECORD_HEAD_BYTES,
  rowAsEntry,
  type StoreOp,
  type StoreRange,
} from '../../../storage-node/core/api/rows.ts';
import { takeRange } from './memory-kv.ts';

type HomeOp = Extract<DurableOp, { kind: 'home' }>;
type Persist = Extract<CoreEffect, { kind: 'persist' }>;

interface JournalEntry {
  readonly ops: readonly DurableOp[];
}

export interface CrashOptions {
  /** Returns numbers in [0, 1) that decide how much of the unsynced data is lost. */
  readonly chance: () => number;
  /** The journal reports damage and loses this many of its newest durable entries. */
  readonly loseDurableEntries?: number;
  /** The background write batch that the store loses, counted from the newest. */
  readonly loseWrite?: number;
}

interface Batch {
  readonly ops: readonly KvOp[];
  readonly isWrite: boolean;
  /** False for a write batch of the page store. */
  readonly isOfLog: boolean;
}

const CODEC = new ValueCodec(nodeCrc32);
const IS_PERMANENT = new WeakMap<Uint8Array, boolean>();

/** A real store omits only rows. This one omits every permanent image, so that small tests meet omitted values. */
function mayOmit({ key, value }: KvEntry): boolean {
  if (key[0] !== KIND.page || value.length === 0 || parsePageKey(key).kind === BUNDLE) return false;
  try {
    if (!IS_PERMANENT.has(value)) IS_PERMANENT.set(value, isPermanent(CODEC.decodeImage(key, value)));
  } catch {
    return false;
  }
  return IS_PERMANENT.get(value) === true;
}

/** The stored values that stand for rows. */
const ROWS = new WeakMap<Uint8Array, PageRows>();

export class TestDisk {
  private batches: Batch[] = [];
  private readonly synced = new Map<string, Uint8Array>();
  private current = new Map<string, Uint8Array>();
  private sortedKeys: string[] | null = null;

  private readonly checkpoint = new Map<string, Uint8Array>();
  private ring: JournalEntry[] = [];
  /** The number of entries of `ring` that are known to be durable. */
  private durable = 0;
  private readonly ringEntries: number;

  constructor(ringEntries = 1_000_000) {
    this.ringEntries = ringEntries;
  }

  /** Creates a disk with exactly these contents, all of them durable. */
  static of(entries: readonly KvEntry[], recovery: JournalRecovery): TestDisk {
    const disk = new TestDisk();
    for (const { key, value } of entries) disk.synced.set(text(key), value);
    disk.current = new Map(disk.synced);
    for (const [key, value] of recovery.hardState) disk.checkpoint.set(key, value);
    disk.ring = recovery.entries.map((ops) => ({ ops }));
    disk.durable = disk.ring.length;
    return disk;
  }

  /** Returns an image of the disk that a test can restore later. */
  copy(): TestDisk {
    const copy = new TestDisk(this.ringEntries);
    copy.batches = [...this.batches];
    for (const [key, value] of this.synced) copy.synced.set(key, value);
    copy.current = new Map(this.current);
    for (const [key, value] of this.checkpoint) copy.checkpoint.set(key, value);
    copy.ring = [...this.ring];
    copy.durable = this.durable;
    return copy;
  }

  persist(effect: Persist): void {
    this.ring.push({ ops: effect.ops });
    const ops = effect.ops.filter((op): op is HomeOp => op.kind === 'home').map(kvOf);
    if (ops.length > 0) this.apply(ops, false);
  }

  /** Makes the oldest pending entry durable. */
  syncOne(): void {
    this.durable += 1;
    while (this.ring.length > this.ringEntries && this.durable > 1) {
      this.sync();
      const oldest = this.ring.shift();
      this.durable -= 1;
      for (const op of oldest?.ops ?? [])
        if (op.kind === 'guard') setOrDelete(this.checkpoint, op.key, op.value);
    }
  }

  write(ops: readonly StoreOp[]): void {
    this.apply(ops.flatMap(withoutRows), true);
  }

  query(queries: readonly StoreRange[]): KvEntries[] {
    return queries.map((query) => {
      if (query.rows === 'only') return asBlock(this.range(query));
      if (query.mayBeBlock !== true) return this.range(query);
      // An omitted value would not be recognized as a row.
      const { versionBytes: _, ...whole } = query;
      const entries = this.range(whole);
      const isRows = entries.length > 0 && entries.hasEnded && entries.every(({ value }) => ROWS.has(value));
      return isRows ? asNewestRows(entries) : this.range(query);
    });
  }

  /** Resets the store to what survives a crash, and returns the journal's recovery. */
  crash(options: CrashOptions): JournalRecovery {
    const { chance, loseDurableEntries = 0, loseWrite } = options;
    if (loseWrite !== undefined) {
      const writes = this.batches.filter((batch) => batch.isWrite);
      const lost = writes[writes.length - 1 - loseWrite];
      this.batches = this.batches.filter((batch) => batch !== lost);
    }
    for (const part of [true, false]) {
      const batches = this.batches.filter((batch) => batch.isOfLog === part);
      const kept = batches.length - Math.floor(chance() * (batches.length + 1));
      for (const { ops } of batches.slice(0, kept)) applyTo(this.synced, ops);
    }
    this.batches = [];
    this.current = new Map(this.synced);
    this.sortedKeys = null;

    const onTheWay = this.ring.length - this.durable;
    const survived = Math.floor(chance() * (onTheWay + 1));
    const kept =
      loseDurableEntries > 0 ? Math.max(0, this.durable - loseDurableEntries) : this.durable + survived;
    this.ring = this.ring.slice(0, kept);
    this.durable = this.ring.length;
    const hardState = new Map(this.checkpoint);
    for (const { ops } of this.ring) {
      for (const op of ops) if (op.kind === 'guard') setOrDelete(hardState, op.key, op.value);
    }
    return {
      hardState,
      entries: this.ring.map(({ ops }) => ops.filter((op): op is HomeOp => op.kind === 'home')),
      damaged: loseDurableEntries > 0,
      findings: loseDurableEntries > 0 ? [`${loseDurableEntries} entries lost`] : [],
    };
  }

  /** Yields all entries, for tests that damage values. */
  *entries(): Generator<readonly [Uint8Array, Uint8Array]> {
    for (const [key, value] of this.current) yield [bytes(key), value];
  }

  put(key: Uint8Array, value: Uint8Array): void {
    this.write([{ type: 'put', key, value }]);
  }

  delete(key: Uint8Array): void {
    this.write([{ type: 'del', key }]);
  }

  /** Hides the entry from reads while `meanwhile` runs. This does not affect what a crash keeps. */
  hide(key: Uint8Array, meanwhile: () => void): void {
    const value = this.current.get(text(key));
    this.current.delete(text(key));
    this.sortedKeys = null;
    meanwhile();
    if (value !== undefined && !this.current.has(text(key))) this.current.set(text(key), value);
    this.sortedKeys = null;
  }

  /**
   * Damages a range of a table, so that most of its values are lost. Returns the range, as the table check at
   * startup would, or null if the table is empty.
   */
  damageTable(isOfTable: (key: Uint8Array) => boolean, chance: () => number): KeyRange | null {
    this.sync();
    const keys = [...this.synced.keys()].sort().filter((key) => isOfTable(bytes(key)));
    const from = Math.floor(chance() * keys.length);
    const stretch = keys.slice(from, from + 1 + Math.floor(chance() * 12));
    const [first, last] = [stretch[0], stretch.at(-1)];
    if (first === undefined || last === undefined) return null;
    for (const key of stretch) if (chance() < 0.6) this.synced.delete(key);
    this.current = new Map(this.synced);
    this.sortedKeys = null;
    return { gte: bytes(first), lt: after(bytes(last)) };
  }

  /** Makes all of the store's writes durable. */
  sync(): void {
    for (const { ops } of this.batches) applyTo(this.synced, ops);
    this.batches = [];
  }

  private apply(ops: readonly KvOp[], isWrite: boolean): void {
    const ofLog = ops.filter(({ key }) => isOfLog(key));
    if (ofLog.length > 0 && ofLog.length < ops.length) throw new Error('a batch of both parts is not atomic');
    this.batches.push({ ops, isWrite, isOfLog: ofLog.length > 0 });
    applyTo(this.current, ops);
    this.sortedKeys = null;
  }

  private range(query: StoreRange): KvEntries {
    this.sortedKeys ??= [...this.current.keys()].sort();
    const [from, to] = [
      lowerBound(this.sortedKeys, text(query.gte)),
      lowerBound(this.sortedKeys, text(query.lt)),
    ];
    const isWanted = (key: string): boolean =>
      query.rows === undefined || ROWS.has(this.current.get(key) as Uint8Array) === (query.rows === 'only');
    // The table of rows is made from their values.
    const taken = query.rows === 'only' ? { ...query, isKeysOnly: false } : query;
    const entries = takeRange(taken, this.sortedKeys.slice(from, to).filter(isWanted), (key) => ({
      key: bytes(key),
      value: this.current.get(key) as Uint8Array,
    }));
    const { isOutlineEnough = false, versionBytes } = query;
    const images = isOutlineEnough || versionBytes !== undefined ? entries.filter(mayOmit) : [];
    for (const [at, entry] of images.entries()) {
      const next = images[at + 1];
      const isOlder =
        versionBytes !== undefined &&
        next !== undefined &&
        Buffer.compare(entry.key.subarray(0, -versionBytes), next.key.subarray(0, -versionBytes)) === 0;
      const omitted = { sizeBytes: entry.value.length };
      if (isOutlineEnough || isOlder) Object.assign(entry, { value: new Uint8Array(0), omitted });
    }
    return entries;
  }
}

/** Turns rows into the entries that they read as. */
export function withoutRows(op: StoreOp): KvOp[] {
  if (op.type !== 'rows') return [op];
  return Array.from({ length: op.rows.length }, (_, i) => {
    const entry = rowAsEntry(op, i);
    if (entry.type === 'put') ROWS.set(entry.value, op.rows.slice(i, i + 1));
    return entry;
  });
}

function asBlock(entries: KvEntries): KvEntries {
  const last = entries.at(-1);
  if (last === undefined) return entries;
  const rows = PageRows.joined(entries.map(({ value }) => ROWS.get(value) as PageRows));
  const { bytes: value } = blockOf(rows, (i) => (entries[i] as KvEntry).value.subarray(RECORD_HEAD_BYTES));
  return kvEntries([{ key: last.key, value }], entries.hasEnded);
}

function asNewestRows(entries: KvEntries): NewestRows {
  const { value } = asBlock(entries)[0] as KvEntry;
  const rows = rowsOfBlock(value).fromNewestImages();
  return Object.assign(kvEntries([], true), { block: blockOf(rows, (i) => rows.bodyAt(i, value)) });
}

export function kvOf(op: HomeOp): KvOp {
  return op.value === null ? { type: 'del', key: op.key } : { type: 'put', key: op.key, value: op.value };
}

function applyTo(map: Map<string, Uint8Array>, ops: readonly KvOp[]): void {
  for (const op of ops) setOrDelete(map, text(op.key), op.type === 'put' ? op.value : null);
}

export function setOrDelete(map: Map<string, Uint8Array>, key: string, value: Uint8Array | null): void {
  if (value === null) map.delete(key);
  else map.set(key, value);
}

/** Uses one character per byte, so that strings sort like the bytes. */
function text(key: Uint8Array): string {
  // Spreading the key would use its iterator, which is several times slower.
  return Reflect.apply(String.fromCharCode, null, key);
}

function bytes(key: string): Uint8Array {
  const result = new Uint8Array(key.length);
  for (let i = 0; i < key.length; i += 1) result[i] = key.charCodeAt(i);
  return result;
}

function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
