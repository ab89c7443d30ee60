/**
 * Starts a node from its files, up to but excluding its core: the directory, the check and repair of the
 * store, LevelDB and the journal.
 */
import { createHash } from 'node:crypto';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { openDataDirectory } from '../../../storage-node/adapters/data-directory.ts';
import { FileJournalDisk } from '../../../storage-node/adapters/journal-disk.ts';
import { recoverJournal } from '../../../storage-node/adapters/journal-recovery.ts';
import { LevelStore } from '../../../storage-node/adapters/level-store.ts';
import { repairStore } from '../../../storage-node/adapters/leveldb-files/store-repair.ts';
import { EVERYTHING } from '../../../storage-node/adapters/leveldb-files/store-survey.ts';
import { SuspectRanges } from '../../../storage-node/adapters/leveldb-files/suspect-ranges.ts';
import { recordLostValues } from '../../../storage-node/adapters/value-files/file-checks.ts';
import { readMarker } from '../../../storage-node/driver/journal-marker.ts';
import type { FoundDisk } from '../../support/storage/storage-cluster.ts';
import { NODE, withValues } from './image.ts';

export interface Started {
  readonly found: FoundDisk;
  readonly findings: readonly string[];
  /** A hash of what the start found. */
  readonly name: string;
}

/** Rejects if the node would not start. */
export async function startFromFiles(directory: string): Promise<Started> {
  const { journalPath, storePath } = await openDataDirectory(directory, NODE);
  const disk = await FileJournalDisk.open(journalPath, 0);
  try {
    const repaired = await repairStore(storePath, { isExpected: !disk.isNew });
    const store = await withValues(await LevelStore.open(storePath), storePath);
    try {
      const lost = await recordLostValues(store, SuspectRanges.beside(storePath));
      const state = await recoverJournal(
        { disk, crc32: nodeCrc32, encryptor: null },
        await readMarker(store),
      );
      const entries = await store.range(EVERYTHING);
      const found = {
        entries,
        recovery: state.recovery,
        suspectRanges: [...repaired.suspectRanges, ...lost.suspectRanges],
      };
      const findings = [...repaired.findings, ...lost.findings, ...state.recovery.findings];
      return { found, findings, name: nameOf(found) };
    } finally {
      await store.close();
    }
  } finally {
    await disk.close();
  }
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
