/** Builds the initial register values of a bulk-loaded volume (see src/register/bulk-loaded.ts). */
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import { type NodeId, toLsn, toPgIndex, toRunId, type VolumeId } from '../../src/log/lsn.ts';
import { FILLED_CONFIG_VERSION, FILLED_LSN } from '../../src/register/bulk-loaded.ts';
import { type ManifestValue, REGISTER_FORMAT, type RetentionValue } from '../../src/register/values.ts';

export interface FilledVolumeFields {
  readonly volume: VolumeId;
  readonly epoch: Epoch;
  readonly pgPages: number;
  /** The members of each PG, indexed by PG. */
  readonly members: readonly (readonly NodeId[])[];
  /** The commit time of the loaded state. `madeAtMicros` is the volume's creation time. */
  readonly committedAtMicros: number;
  readonly madeAtMicros: number;
}

export function filledManifest(fields: FilledVolumeFields): ManifestValue {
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
      configVersion: FILLED_CONFIG_VERSION,
      members: six,
      proposed: null,
    })),
    inheritedPgs: 0,
    runs: [
      {
        id: toRunId(0),
        epoch,
        firstLsn: FILLED_LSN,
        lastLsn: FILLED_LSN,
        parent: null,
        closingTails: members.map(() => FILLED_LSN),
        openedAtMicros: committedAtMicros,
        lastCommitTimeMicros: committedAtMicros,
      },
      {
        id: toRunId(1),
        epoch,
        firstLsn: toLsn(FILLED_LSN + 1),
        lastLsn: null,
        parent: { volume, run: toRunId(0), lsn: FILLED_LSN },
        closingTails: null,
        openedAtMicros,
        lastCommitTimeMicros: openedAtMicros,
      },
    ],
  };
}

export function filledRetention(volume: VolumeId, windowMs: number): RetentionValue {
  return { format: REGISTER_FORMAT, volume, floor: FILLED_LSN, windowMs, dropped: false, pins: [] };
}
