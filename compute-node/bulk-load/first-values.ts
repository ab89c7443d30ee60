/** Builds the initial register values of a bulk-loaded volume (see src/register/bulk-loaded.ts). */
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import { type NodeId, toLsn, toPgIndex, toRunId, type VolumeId } from '../../src/log/lsn.ts';
import { BULK_LOADED_CONFIG_VERSION, BULK_LOADED_LSN } from '../../src/register/bulk-loaded.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../src/register/values.ts';

interface BulkLoadedVolumeFields {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly pgPages: number;
  /** The members of each PG, indexed by PG. */
  readonly members: readonly (readonly NodeId[])[];
  /** The commit time of the loaded state. `madeAtMicros` is the volume's creation time. */
  readonly committedAtMicros: number;
  readonly madeAtMicros: number;
}

export function bulkLoadedManifest(fields: BulkLoadedVolumeFields): ManifestValue {
  const { volume, epoch, pgPages, members, committedAtMicros, madeAtMicros } = fields;
  const openedAtMicros = Math.max(committedAtMicros + 1, madeAtMicros);
  return {
    format: REGISTER_FORMAT,
    volume,
    epoch,
    pageSizeBytes: PAGE_SIZE_BYTES,
    pgPages,
    pgs: members.map((six, pg) => ({
      pg: toPgIndex(pg),
      configVersion: BULK_LOADED_CONFIG_VERSION,
      members: six,
      proposed: null,
    })),
    inheritedPgs: 0,
    runs: [
      {
        id: toRunId(0),
        epoch,
        firstLsn: BULK_LOADED_LSN,
        lastLsn: BULK_LOADED_LSN,
        parent: null,
        closingTails: members.map(() => BULK_LOADED_LSN),
        openedAtMicros: committedAtMicros,
        lastCommitTimeMicros: committedAtMicros,
      },
      {
        id: toRunId(1),
        epoch,
        firstLsn: toLsn(BULK_LOADED_LSN + 1),
        lastLsn: null,
        parent: { volume, run: toRunId(0), lsn: BULK_LOADED_LSN },
        closingTails: null,
        openedAtMicros,
        lastCommitTimeMicros: openedAtMicros,
      },
    ],
  };
}

export function bulkLoadedRetention(volume: VolumeId, windowMs: number): RetentionValue {
  return { format: REGISTER_FORMAT, volume, floor: BULK_LOADED_LSN, windowMs, dropped: false, pins: [] };
}
