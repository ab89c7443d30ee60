/**
 * Reads a range of keys page by page. Each page is one statement that continues after the last key. All of
 * them run in one read transaction, which lasts from the first read until the iterator is closed.
 */
import { AbstractIterator, type AbstractIteratorOptions } from 'abstract-level';
import {
  type Entry,
  type Range,
  type RangeOptions,
  rangeOf,
  type SqlTransaction,
  type Table,
} from './table.ts';

const PAGE_ENTRIES = 1_000;
/** A seek is often followed by a few reads and another seek, so pages start small after it and then grow. */
const ENTRIES_AFTER_SEEK = 16;
const PAGE_GROWTH = 4;
const DEFAULT_PAGE_BYTES = 1024 * 1024;
/** This leaves room for one more large entry within the limit of one response. */
const MAX_PAGE_BYTES = 16 * DEFAULT_PAGE_BYTES;

export interface IteratorOptions extends RangeOptions {
  readonly values: boolean;
  readonly highWaterMarkBytes?: number;
}

export class TableIterator<Database> extends AbstractIterator<Database, Uint8Array, Uint8Array> {
  readonly #table: Table;
  readonly #range: Range;
  readonly #hasValues: boolean;
  readonly #pageBytes: number;
  /** The part of the range that has not been read, or null if none is left. */
  #unread: Range | null;
  #buffered: Entry[] = [];
  #pageEntries = PAGE_ENTRIES;
  #snapshot: SqlTransaction | null = null;

  constructor(database: Database, table: Table, options: IteratorOptions) {
    super(database, options as AbstractIteratorOptions<Uint8Array, Uint8Array>);
    const { highWaterMarkBytes: bytes = Number.NaN } = options;
    this.#table = table;
    this.#range = rangeOf(options);
    this.#unread = this.#range;
    this.#hasValues = options.values;
    this.#pageBytes = bytes >= 0 ? Math.floor(Math.min(bytes, MAX_PAGE_BYTES)) : DEFAULT_PAGE_BYTES;
  }

  async _next(): Promise<Entry | undefined> {
    return (await this._nextv(1))[0];
  }

  /** The last key of a page is copied, because the caller may change the one that it gets. */
  async _nextv(size: number): Promise<Entry[]> {
    if (this.#buffered.length === 0 && this.#unread !== null) {
      this.#snapshot ??= await this.#table.snapshot();
      const { entries, isLast } = await this.#table.page(this.#snapshot, this.#unread, {
        entries: Math.min(Math.max(size, this.#pageEntries), PAGE_ENTRIES, this.limit - this.count),
        bytes: this.#pageBytes,
        hasValues: this.#hasValues,
      });
      const key = isLast ? undefined : entries.at(-1)?.[0].slice();
      this.#unread = key === undefined ? null : { ...this.#range, start: { key, isInclusive: false } };
      this.#buffered = entries;
      this.#pageEntries = Math.min(PAGE_GROWTH * this.#pageEntries, PAGE_ENTRIES);
    }
    return this.#buffered.splice(0, size);
  }

  async _close(): Promise<void> {
    this.#snapshot?.close();
  }

  /** A target before the range ends the iterator, as one after it does. */
  _seek(key: Uint8Array): void {
    const { start, isReversed } = this.#range;
    const order = start === null ? 1 : Buffer.compare(key, start.key) * (isReversed ? -1 : 1);
    const isBefore = order < 0 || (order === 0 && start?.isInclusive === false);
    this.#unread = isBefore
      ? null
      : { ...this.#range, start: { key: Uint8Array.from(key), isInclusive: true } };
    this.#buffered = [];
    this.#pageEntries = ENTRIES_AFTER_SEEK;
  }
}
