/**
 * A node's store, divided into two LevelDB instances. The *log store* holds what journal entries carry
 * (chunks, manifests and retention values) and the journal's marker. The *page store* holds everything
 * derived from that. If log and pages share one LevelDB, every table overlaps all others and is merged
 * repeatedly.
 *
 * In a crash, each store loses its newest batches independently. Three rules in the core keep them
 * consistent: pages are built only from journaled records (pages/coalesce.ts), startup restores the log
 * store's losses from the journal (recovery/recovery.ts), and log is deleted only once the pages built from
 * it are in tables (pages/collect.ts).
 *
 * Invariants
 * 1. An atomic write touches only one of the two stores.
 * 2. Ring space is reused once the log store is flushed. What the page store loses is rebuilt.
 */
import { assert } from '../../src/base/assert.ts';
import type { KvEntries, KvOp, KvRange } from '../../src/env/env.ts';
import { LOG_KINDS, after, allOfKind, compareKeys, isOfLog } from '../core/api/keys.ts';
import type { FlushableStore, NodeStore } from './assemble.ts';
import { MARKER_KEY } from './journal-marker.ts';

/**
 * The journal's marker also goes to the log store. It is written with every entry and sorts after all other
 * keys, so among sequentially written pages it would make all tables overlap and force them to be merged.
 */
const isWithLog = (key: Uint8Array): boolean => isOfLog(key) || compareKeys(key, MARKER_KEY) === 0;
/** The keys at which the key space passes from one store to the other. */
const BORDERS = [...LOG_KINDS.map(allOfKind), { gte: MARKER_KEY, lt: after(MARKER_KEY) }].flatMap(
  ({ gte, lt }) => [gte, lt],
);

export class DividedStore implements NodeStore {
  readonly #pages: FlushableStore;
  readonly #log: FlushableStore;

  constructor(pages: FlushableStore, log: FlushableStore) {
    this.#pages = pages;
    this.#log = log;
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#partOf(key).get(key);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const [first] = keys;
    if (first === undefined) return [];
    const part = this.#partOf(first);
    if (keys.every((key) => this.#partOf(key) === part)) return part.getMany(keys);
    return Promise.all(keys.map((key) => this.get(key)));
  }

  /** Reads a range from one of the two stores. Each key kind is one range, so no query needs both. */
  async range(query: KvRange): Promise<KvEntries> {
    const { gte, lt } = query;
    assert(
      !BORDERS.some((key) => compareKeys(gte, key) < 0 && compareKeys(key, lt) < 0),
      'a range must lie within one of the two stores',
    );
    return this.#partOf(gte).range(query);
  }

  async batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    const ofLog = ops.filter(({ key }) => isWithLog(key));
    const ofPages = ofLog.length === 0 ? ops : ops.filter(({ key }) => !isWithLog(key));
    await Promise.all([
      ofLog.length > 0 && this.#log.batch(ofLog, options),
      ofPages.length > 0 && this.#pages.batch(ofPages, options),
    ]);
  }

  async flush(): Promise<void> {
    await Promise.all([this.#log.flush(), this.#pages.flush()]);
  }

  flushLog(): Promise<void> {
    return this.#log.flush();
  }

  reclaim(range: Pick<KvRange, 'gte' | 'lt'>): Promise<void> {
    return this.#partOf(range.gte).reclaim(range);
  }

  async close(): Promise<void> {
    await this.#log.close();
    await this.#pages.close();
  }

  #partOf(key: Uint8Array): FlushableStore {
    return isWithLog(key) ? this.#log : this.#pages;
  }
}
