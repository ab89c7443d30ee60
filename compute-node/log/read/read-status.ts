/** Returns the status of a read-only log: a past point in time or a read replica. */
import { NO_LSN } from '../../../src/log/lsn.ts';
import type { VolumeLog, VolumeLogStatus } from '../volume-log.ts';

export function readStatus(
  { name, volume, epoch, vdl }: Pick<VolumeLog, 'name' | 'volume' | 'epoch' | 'vdl'>,
  pgCount: number,
): VolumeLogStatus {
  return {
    ...{ volume, name, epoch, vdl, pgCount, redoBytes: 0, obstacle: null },
    vcl: vdl,
    headLsn: vdl,
    floor: NO_LSN,
    hasReadLease: false,
    nodes: [],
  };
}
