/**
 * Starts a node from its files, up to but excluding its core: the directory, the check and repair of the
 * store, LevelDB, the extents and the journal.
 */
import { createHash } from 'node:crypto';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import type { KvEntry } from '../../../src/env/env.ts';
import { NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { openDataDirectory } from '../../../storage-node/adapters/data-directory.ts';
import { FileExtentDisk } from '../../../storage-node/adapters/extents/extent-disk.ts';
import type { ExtentStore } from '../../../storage-node/adapters/extents/extent-store.ts';
import { UnreadableStore } from '../../../storage-node/adapters/extents/page-maps.ts';
import { FileJournalDisk } from '../../../storage-node/adapters/journal-disk.ts';
import { recoverJournal } from '../../../storage-node/adapters/journal-recovery.ts';
import { LevelStore } from '../../../storage-node/adapters/level-store.ts';
import { repairStore } from '../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { EVERYTHING } from '../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { after, KIND, LAST_PAGE } from '../../../storage-node/core/api/keys.ts';
import { isChunkPointer } from '../../../storage-node/core/api/rows.ts';
import { readMarker } from '../../../storage-node/driver/journal-marker.ts';
import type { FoundDisk } from '../../support/storage/storage-cluster.ts';
import { NODE, withExtents } from './image.ts';

type HomeOps = FoundDisk['recovery']['entries'][number];

export interface Started {
  readonly found: FoundDisk;
  readonly findings: readonly string[];
  /** A hash of what the start found. */
  readonly name: string;
}

/** Rejects if the node would not start. */
export async function startFromFiles(directory: string): Promise<Started> {
  const { journalPath, storePath, extentsPath } = await openDataDirectory(directory, NODE);
  const disk = await FileJournalDisk.open(journalPath, 0);
  const extentDisk = new FileExtentDisk(extentsPath);
  try {
    const repaired = await repairStore(storePath, { isExpected: !disk.isNew });
    const store = await LevelStore.open(storePath);
    try {
      const state = await recoverJournal(
        { disk, crc32: nodeCrc32, encryptor: null },
        await readMarker(store),
      );
      const { extents, entries } = await readAll(store, extentDisk);
      const journaled = await Promise.all(state.recovery.entries.map((ops) => withChunks(extents, ops)));
      const found = {
        entries,
        recovery: { ...state.recovery, entries: journaled },
        suspectRanges: [...repaired.suspectRanges, ...extents.losses.map(({ range }) => range)],
      };
      const findings = [
        ...repaired.findings,
        ...state.recovery.findings,
        ...extents.losses.map(({ finding }) => finding),
      ];
      return { found, findings, name: nameOf(found) };
    } finally {
      await store.close();
    }
  } finally {
    await extentDisk.close();
    await disk.close();
  }
}

/** Returns the entries that the core would see. A damaged page map makes the node start again. */
async function readAll(
  store: LevelStore,
  disk: FileExtentDisk,
): Promise<{ extents: ExtentStore; entries: KvEntry[] }> {
  const extents = await withExtents(store, disk);
  const stored = await store.range(EVERYTHING);
  const entries = stored.filter(({ key }) => key[0] !== KIND.map && key[0] !== KIND.file);
  try {
    // These come later, and so replace the pointers.
    for (const { keys } of extents.parts.files.segments.values())
      for (const range of [keys.pagesBetween(0 as PageNumber, LAST_PAGE), keys.chunksAfter(NO_LSN)])
        entries.push(...(await extents.range(range)));
  } catch (error) {
    if (error instanceof UnreadableStore) return readAll(store, disk);
    throw error;
  }
  return { extents, entries };
}

/** Replaces the pointers of a journal entry with their chunks. */
async function withChunks(extents: ExtentStore, ops: HomeOps): Promise<HomeOps> {
  const resolved = ops.map(async (op) => {
    if (op.value === null || !isChunkPointer(op.value)) return [op];
    const chunks = await extents.range({ gte: op.key, lt: after(op.key), pointer: op.value });
    return chunks.map(({ value }) => ({ ...op, value }));
  });
  return (await Promise.all(resolved)).flat();
}

function nameOf({ entries, recovery, suspectRanges }: FoundDisk): string {
  const hash = createHash('sha1');
  const add = (bytes: Uint8Array | string | null): void => {
    hash.update(`${bytes?.length ?? -1} `);
    if (bytes !== null) hash.update(bytes);
  };
  for (const { key, value } of entries) {
    add(key);
    add(value);
  }
  for (const { gte, lt } of suspectRanges) {
    add(gte);
    add(lt);
  }
  for (const [key, value] of [...recovery.hardState].sort(([a], [b]) => (a < b ? -1 : 1))) {
    add(key);
    add(value);
  }
  for (const ops of recovery.entries) {
    for (const { key, value } of ops) {
      add(key);
      add(value);
    }
  }
  add(String(recovery.damaged));
  return hash.digest('hex');
}
