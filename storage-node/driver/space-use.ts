/** Divides a node's disk space among what its segments hold. The rest is garbage. */
import type { SpaceUse } from '../../src/messages/status.ts';

/** LevelDB compresses, so the pages may take less than their size. Garbage is then underestimated by as much. */
export function spaceOnDisk(
  contents: SpaceUse,
  { diskBytes, journalBytes = 0 }: { readonly diskBytes: number; readonly journalBytes?: number },
): SpaceUse {
  const storeBytes = Math.max(0, diskBytes - journalBytes);
  const contentBytes = contents.liveBytes + contents.historyBytes + contents.logBytes;
  const onDisk = (bytes: number): number =>
    contentBytes <= storeBytes ? bytes : Math.floor((bytes / contentBytes) * storeBytes);
  return {
    liveBytes: onDisk(contents.liveBytes),
    historyBytes: onDisk(contents.historyBytes),
    logBytes: onDisk(contents.logBytes),
    garbageBytes: Math.max(0, storeBytes - contentBytes),
    journalBytes,
  };
}
