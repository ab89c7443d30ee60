/**
 * Release 0.1.0 kept the log in the page store, and so did later ones while their disk had no room for a copy. Before
 * such a store serves, the log moves into the log store (driver/divided-store.ts). A new store takes the same steps,
 * with nothing to move.
 *
 * Invariants
 * 1. No entry is deleted from the page store before the log store has flushed its copy.
 * 2. Until DIVIDED is in a table, nothing else writes to either store, and each start repeats the division.
 */
import type { ReadFreeSpace } from '../../src/adapters/free-space.ts';
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/limits.ts';
import type { KvEntry, KvOp, KvRange, KvStore } from '../../src/env/env.ts';
import { allOfKind, LOG_KINDS, restOf } from '../core/api/keys.ts';
import type { FlushableStore } from '../driver/assemble.ts';
import { MARKER_KEY } from '../driver/journal-marker.ts';

/** This key in the page store, outside the core's keys, records that the whole log is in the log store. */
const DIVIDED = Uint8Array.of(0xff, 0x6b);
const COPIED_AT_A_TIME = { limit: 1_000, enoughBytes: 1 * MIB };
/** LevelDB writes a copied entry to its write-ahead log, and then to a table. */
const COPIES_OF_MOVED = 2;
/** The copy logs its progress after this many bytes, which is every few seconds. */
const LOGGED_EVERY_BYTES = 128 * MIB;

interface DivisionOptions {
  readonly logger: Logger;
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
}

/** Returns whether the log store has data that the page store lacks. */
export async function isDivided(pages: Pick<KvStore, 'get'>): Promise<boolean> {
  return (await pages.get(DIVIDED)) !== undefined;
}

/** Rejects with DISK_FULL if the disk has no room for a copy of the log that is in the page store. */
export async function requireRoomToDivide(
  pages: KvStore,
  storePath: string,
  readSpace: ReadFreeSpace,
): Promise<void> {
  await requireRoom(await sizeOfLog(pages), `the log out of ${storePath}`, readSpace);
}

export async function requireRoom(movedBytes: number, what: string, readSpace: ReadFreeSpace): Promise<void> {
  const neededBytes = COPIES_OF_MOVED * movedBytes;
  const space = await readSpace().catch(() => null);
  if (space === null || space.freeBytes >= neededBytes) return;
  throw new TidemarkError('DISK_FULL', `there is no room to move ${what}`, {
    nextStep: `Free ${Math.ceil(neededBytes / MIB)} MiB on that disk, and start the node again. Nothing is lost.`,
  });
}

/** Moves into `log` whatever belongs there and is still in `pages`. */
export async function divideStore(
  pages: FlushableStore,
  log: FlushableStore,
  options: DivisionOptions,
): Promise<void> {
  if (!(await isDivided(pages))) {
    await copyLog(pages, log, options);
    await log.flush();
    for await (const entries of portionsOfLog(pages)) {
      const deletions = entries.map(({ key }): KvOp => ({ type: 'del', key }));
      await pages.batch(deletions, { sync: false });
    }
    await pages.batch([{ type: 'put', key: DIVIDED, value: Uint8Array.of(1) }], { sync: false });
    await pages.flush();
  }
  await copyMarker(pages, log);
}

async function copyLog(pages: KvStore, log: KvStore, { logger, onProgress }: DivisionOptions): Promise<void> {
  const totalBytes = await sizeOfLog(pages);
  let [doneBytes, nextLineBytes] = [0, 0];
  for await (const entries of portionsOfLog(pages)) {
    if (doneBytes >= nextLineBytes) {
      logger.log('info', 'moving the log into its own store', { doneBytes, totalBytes });
      nextLineBytes = doneBytes + LOGGED_EVERY_BYTES;
    }
    // Damage may have removed DIVIDED and brought back deleted values. The log store's are newer.
    const known = await log.getMany(entries.map(({ key }) => key));
    const missing = entries.filter((_, i) => known[i] === undefined);
    const puts = missing.map(({ key, value }): KvOp => ({ type: 'put', key, value }));
    await log.batch(puts, { sync: false });
    doneBytes += sizeOf(entries);
    onProgress?.(doneBytes, totalBytes);
  }
}

/** Some releases kept the journal's marker in the page store even after a division. */
async function copyMarker(pages: KvStore, log: KvStore): Promise<void> {
  if ((await log.get(MARKER_KEY)) !== undefined) return;
  const value = await pages.get(MARKER_KEY);
  if (value !== undefined) await log.batch([{ type: 'put', key: MARKER_KEY, value }], { sync: false });
}

async function sizeOfLog(pages: KvStore): Promise<number> {
  let sizeBytes = 0;
  for await (const entries of portionsOfLog(pages)) sizeBytes += sizeOf(entries);
  return sizeBytes;
}

function sizeOf(entries: readonly KvEntry[]): number {
  return entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

async function* portionsOfLog(pages: KvStore): AsyncGenerator<readonly KvEntry[]> {
  for (const kind of LOG_KINDS) {
    for (let range: KvRange | null = { ...allOfKind(kind), ...COPIED_AT_A_TIME }; range !== null;) {
      const entries = await pages.range(range);
      if (entries.length > 0) yield entries;
      range = restOf(range, entries);
    }
  }
}
