/** Runs a salvage into a store in memory, and restores from that store as `tidemark restore` does. */
import type { Disk } from '../../../../cli/features/salvage/disk.ts';
import {
  type SalvageOptions,
  type SalvageResult,
  salvage,
} from '../../../../cli/features/salvage/salvage.ts';
import { databasePages } from '../../../../compute-node/engine/database-file/sqlite-header.ts';
import { Archive } from '../../../../compute-node/features/backup/archive/archive.ts';
import { chooseState } from '../../../../compute-node/features/backup/restore/choose.ts';
import { replay } from '../../../../compute-node/features/backup/restore/replay.ts';
import { splitPointInTime } from '../../../../src/timeline/point-in-time.ts';
import { MemoryObjectStore, MemoryPages, plainCodec } from '../backup/memory-object-store.ts';

export interface SalvagedStore extends SalvageResult {
  readonly archive: Archive;
  /** Returns the database file of `VOLUME` or `VOLUME@SNAPSHOT`. */
  restore(source: string, id?: string): Promise<Buffer>;
}

export async function salvaged(
  disks: readonly Disk[],
  options: Partial<SalvageOptions> = {},
): Promise<SalvagedStore> {
  const archive = new Archive(new MemoryObjectStore(), plainCodec());
  const restore = async (source: string, id?: string): Promise<Buffer> => {
    const selection = { ...splitPointInTime(source), id: id ?? null };
    const { survey, bound } = await chooseState(archive, selection, Date.now() * 1_000);
    const pages = new MemoryPages();
    await replay(survey, bound, pages, { onProgress: () => {}, onDamaged: () => {} });
    return Buffer.concat(Array.from({ length: databasePages(pages.read(1)) }, (_, at) => pages.read(at + 1)));
  };
  return { ...(await salvage({ disks, archive, ...options })), archive, restore };
}

/** Returns every subset that is not empty. */
export function subsetsOf<Item>(items: readonly Item[]): Item[][] {
  return Array.from({ length: 2 ** items.length - 1 }, (_, mask) =>
    items.filter((_item, at) => ((mask + 1) >> at) & 1),
  );
}
