/**
 * Removes the deleted entries of whole volumes from LevelDB's files. It finds them in the tables themselves, so it
 * needs no record of the drops. LevelDB's MANIFEST and its text log hold keys but no values.
 *
 * Invariants
 * 1. An erasure ends only when it has found every table of one moment clean. A table that disappears unread may have
 *    passed its entries on to a new one.
 * 2. It changes no value that can be read, even if it is wrong about a volume.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { parseKey } from '../../core/api/keys.ts';
import type { LevelStore } from '../level-store.ts';
import { type IntactTable, readIntactTable } from './live-tables.ts';
import { tableEntries } from './table-format.ts';

/** A table with more stretches is read again by the next erasure, because remembering them costs too much memory. */
const MAX_REMEMBERED_STRETCHES = 32;

/** A table's keys of one kind and one volume. */
interface Stretch {
  readonly volume: VolumeId;
  readonly first: Uint8Array;
  last: Uint8Array;
}

export class TableErasure {
  readonly #store: LevelStore;
  /** The volumes in the tables that have been read, by the table's number. */
  readonly #volumes = new Map<number, readonly VolumeId[]>();

  constructor(store: LevelStore) {
    this.#store = store;
  }

  /** Yields after each step. Throws CORRUPT for a damaged table. */
  async *erase(isGone: (volume: VolumeId) => boolean): AsyncGenerator<void> {
    const store = this.#store;
    await store.flush();
    const clean = new Set<number>();
    for (let round = 0, isClean = false; !isClean; round += 1) {
      // The deepest tables span the fewest keys, so beginning with them keeps each compaction small.
      const tables = store.tables().toReversed();
      for (const { path, number } of tables) {
        if (this.#volumes.get(number)?.some(isGone) === false) clean.add(number);
        if (clean.has(number)) continue;
        const table = await readIntactTable(path);
        if (table === null) {
          if (store.tables().every((live) => live.number !== number)) continue;
          throw new TidemarkError('CORRUPT', `table ${path} is missing`);
        }
        const stretches = stretchesOf(table);
        const volumes = stretches.map(({ volume }) => volume);
        if (volumes.length <= MAX_REMEMBERED_STRETCHES) this.#volumes.set(number, volumes);
        const isRewritten = await this.#compactOne(stretches.filter(({ volume }) => isGone(volume)));
        if (!isRewritten) clean.add(number);
        // Later rounds read without a rest, to catch up with the tables that a busy store keeps writing.
        if (isRewritten || round === 0) yield;
      }
      isClean = tables.every(({ number }) => clean.has(number));
    }
    for (const number of this.#volumes.keys()) if (!clean.has(number)) this.#volumes.delete(number);
    await store.deleteReplacedTables();
  }

  async #compactOne(stretches: readonly Stretch[]): Promise<boolean> {
    for (const { first, last } of stretches) if (await this.#store.compactDeleted(first, last)) return true;
    return false;
  }
}

function stretchesOf({ bytes, index }: IntactTable): readonly Stretch[] {
  // A block in the middle of a stretch need not be decompressed.
  const edges = index.filter((_, at) => !isSameStretch(index[at - 1]?.upToKey, index[at + 1]?.upToKey));
  const stretches: Stretch[] = [];
  for (const { key } of tableEntries(bytes, edges)) {
    const current = stretches.at(-1);
    if (current !== undefined && isSameStretch(current.first, key)) current.last = key;
    else {
      const volume = parseKey(key)?.volume;
      if (volume !== undefined) stretches.push({ volume, first: key, last: key });
    }
  }
  return stretches;
}

/** Compares the kind and the volume, which a zero byte ends. */
function isSameStretch(a: Uint8Array | undefined, b: Uint8Array | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  for (let at = 0; at < a.length && a[at] === b[at]; at += 1) if (a[at] === 0) return true;
  return false;
}
