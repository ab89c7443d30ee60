/**
 * Frees the space of deleted entries, whatever deleted them and whenever. LevelDB keeps a deletion in its tables
 * until a compaction has removed the values below it. The tables therefore show what is left to free, even after a
 * restart or after the volume has been forgotten.
 *
 * Invariants
 * 1. A step's work is bounded: it compacts the tables around one key.
 * 2. Each table is read once and chosen at most once, and a compaction removes its key's deletion. So a purge ends.
 */
import type { LevelStore, LevelTable } from '../level-store.ts';
import { readIntactTable } from './live-tables.ts';
import { tableEntries } from './table-format.ts';

/** This is more than a compaction leaves to be read, so that a step also sees new deletions. */
const TABLES_PER_STEP = 48;
/** LevelDB puts a flushed table into this level at most (`kMaxMemCompactLevel`). */
const DEEPEST_FLUSH_LEVEL = 2;

interface Deletions {
  readonly count: number;
  /** The median of the deleted keys, which tends to lie where they are dense. */
  readonly middleKey: Uint8Array;
  /** The first key of the table, deleted or not, or null if the table has no other key. */
  readonly firstKey: Uint8Array | null;
}

export class TablePurge {
  readonly #store: LevelStore;
  /** The tables that have been read, by path. Null stands for one with nothing to free. */
  readonly #known = new Map<string, Deletions | null>();

  constructor(store: LevelStore) {
    this.#store = store;
  }

  /** Compacts the table with the most deletions. Returns false if none is left. Rejects with CORRUPT for a damaged one. */
  async step(): Promise<boolean> {
    const store = this.#store;
    if (store.hasUnflushedDeletions) await store.flush();
    const paths = new Set(candidatesOf(store.tables()).map(({ path }) => path));
    for (const path of this.#known.keys()) if (!paths.has(path)) this.#known.delete(path);
    const unread = [...paths].filter((path) => !this.#known.has(path));
    for (const path of unread.slice(0, TABLES_PER_STEP)) this.#known.set(path, await deletionsIn(path));

    let best: (Deletions & { readonly path: string }) | null = null;
    for (const [path, found] of this.#known)
      if (found !== null && found.count > (best?.count ?? 0)) best = { ...found, path };
    if (best === null) return unread.length > 0;
    this.#known.set(best.path, null);
    await store.reclaim({ gte: best.middleKey, lt: best.middleKey });
    if (best.firstKey !== null && store.tables().some(({ path }) => path === best.path))
      await store.rewriteTableAt(best.firstKey);
    return true;
  }
}

/**
 * Returns the tables that may have deletions, newest first. That leaves out most of a large store: its deepest
 * level is filled by compactions, which drop deletions there.
 */
function candidatesOf(tables: readonly LevelTable[]): readonly LevelTable[] {
  const deepest = tables.at(-1)?.level ?? 0;
  return tables
    .filter(({ level }) => level < deepest || level <= DEEPEST_FLUSH_LEVEL)
    .sort((a, b) => b.number - a.number);
}

async function deletionsIn(path: string): Promise<Deletions | null> {
  const table = await readIntactTable(path);
  if (table === null) return null;
  const deleted: Uint8Array[] = [];
  let firstKey: Uint8Array | null = null;
  let hasOtherKeys = false;
  for (const { key, value } of tableEntries(table.bytes, table.index)) {
    firstKey ??= key;
    hasOtherKeys ||= Buffer.compare(key, firstKey) !== 0;
    if (value === null) deleted.push(key);
  }
  const middleKey = deleted[deleted.length >> 1];
  if (middleKey === undefined) return null;
  return { count: deleted.length, middleKey, firstKey: hasOtherKeys ? firstKey : null };
}
