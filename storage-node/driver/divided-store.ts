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
 * 3. No writes run while a store is being divided. Until DIVIDED is in a table, the log store holds only
 *    copies, and each start repeats the division.
 */
import { assert } from '../../src/base/assert.ts';
import { MIB } from '../../src/base/limits.ts';
import type { KvEntries, KvEntry, KvOp, KvRange, KvStore } from '../../src/env/env.ts';
import { LOG_KINDS, after, allOfKind, compareKeys, isOfLog, restOf } from '../core/api/keys.ts';
import type { FlushableStore, NodeStore } from './assemble.ts';
import { MARKER_KEY } from './journal-marker.ts';

/** This key in the page store, outside the core's keys, records that the whole log is in the log store. */
const DIVIDED = Uint8Array.of(0xff, 0x6b);
/**
 * The journal's marker also goes to the log store. It is written with every entry and sorts after all other
 * keys, so among sequentially written pages it would make all tables overlap and force them to be merged.
 */
const isWithLog = (key: Uint8Array): boolean => isOfLog(key) || compareKeys(key, MARKER_KEY) === 0;
/** The keys at which the key space passes from one store to the other. */
const BORDERS = [...LOG_KINDS.map(allOfKind), { gte: MARKER_KEY, lt: after(MARKER_KEY) }].flatMap(
  ({ gte, lt }) => [gte, lt],
);
const COPIED_AT_A_TIME = { limit: 1_000, enoughBytes: 1 * MIB };

/** Returns whether the store is divided, so that the log store has data that the page store lacks. */
export async function isDivided(pages: Pick<KvStore, 'get'>): Promise<boolean> {
  return (await pages.get(DIVIDED)) !== undefined;
}

export class DividedStore implements NodeStore {
  readonly #pages: FlushableStore;
  /** The log store, or null while the store is undivided. */
  #log: FlushableStore | null = null;

  constructor(pages: FlushableStore) {
    this.#pages = pages;
  }

  /** Moves the log into `log`. No writes may run meanwhile; reads still find all data. */
  async divide(log: FlushableStore): Promise<void> {
    if (await isDivided(this.#pages)) {
      this.#log = log;
      return;
    }
    await this.#forEachPortionOfLog(async (entries) => {
      // Damage may have removed DIVIDED and brought back deleted values. The log store's are newer.
      const known = await log.getMany(entries.map(({ key }) => key));
      const missing = entries.filter((_, i) => known[i] === undefined);
      const ops = missing.map(({ key, value }): KvOp => ({ type: 'put', key, value }));
      await log.batch(ops, { sync: false });
    });
    await log.flush();
    this.#log = log;
    await this.#forEachPortionOfLog((entries) =>
      this.#pages.batch(
        entries.map(({ key }) => ({ type: 'del', key })),
        { sync: false },
      ),
    );
    await this.#pages.batch([{ type: 'put', key: DIVIDED, value: Uint8Array.of(1) }], { sync: false });
    await this.#pages.flush();
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const value = await this.#partOf(key).get(key);
    // An earlier release kept the marker in the page store.
    return value ?? (compareKeys(key, MARKER_KEY) === 0 ? this.#pages.get(key) : undefined);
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
      this.#log === null || !BORDERS.some((key) => compareKeys(gte, key) < 0 && compareKeys(key, lt) < 0),
      'a range must lie within one of the two stores',
    );
    const part = this.#partOf(gte);
    const entries = await part.range(query);
    // A read may take several steps, between which a division may have deleted the entries that it had copied.
    return this.#partOf(gte) === part ? entries : this.range(query);
  }

  async batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    const log = this.#log;
    if (log === null) return this.#pages.batch(ops, options);
    const ofLog = ops.filter(({ key }) => isWithLog(key));
    const ofPages = ofLog.length === 0 ? ops : ops.filter(({ key }) => !isWithLog(key));
    await Promise.all([
      ofLog.length > 0 && log.batch(ofLog, options),
      ofPages.length > 0 && this.#pages.batch(ofPages, options),
    ]);
  }

  async flush(): Promise<void> {
    await Promise.all([this.#log?.flush(), this.#pages.flush()]);
  }

  flushLog(): Promise<void> {
    return (this.#log ?? this.#pages).flush();
  }

  reclaim(range: Pick<KvRange, 'gte' | 'lt'>): Promise<void> {
    return this.#partOf(range.gte).reclaim(range);
  }

  async close(): Promise<void> {
    await this.#log?.close();
    await this.#pages.close();
  }

  #partOf(key: Uint8Array): FlushableStore {
    return this.#log !== null && isWithLog(key) ? this.#log : this.#pages;
  }

  async #forEachPortionOfLog(visit: (entries: readonly KvEntry[]) => Promise<void>): Promise<void> {
    for (const kind of LOG_KINDS) {
      let range: KvRange | null = { ...allOfKind(kind), ...COPIED_AT_A_TIME };
      while (range !== null) {
        const entries = await this.#pages.range(range);
        if (entries.length > 0) await visit(entries);
        range = restOf(range, entries);
      }
    }
  }
}
