/** The result of a successful takeover, from which the volume's writer starts. */
import type { Epoch } from '../../../src/log/epoch.ts';
import type { Lsn, NodeId, PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import type { RegisterPlace } from '../../../src/register/place.ts';
import type { ManifestValue, NameValue, RetentionValue } from '../../../src/register/values.ts';

export interface TakenOver {
  readonly name: NameValue & { readonly volume: VolumeId };
  readonly epoch: Epoch;
  /** The committed manifest. Its head run is open in this epoch, from the recovered VDL + LAL + 1 (or 1). */
  readonly manifest: ManifestValue;
  /** The register version at which `manifest` was committed. The writer's later versions follow it. */
  readonly manifestVersion: number;
  /** The current location of the manifest register. */
  readonly registerPlace: RegisterPlace;
  readonly retention: RetentionValue;
  /**
   * `vdl` is the head run's first − 1, and equals the VCL. `closedAtLsn` is the previous run's last
   * state, which readers see as the newest LSN.
   */
  readonly vdl: Lsn;
  readonly closedAtLsn: Lsn;
  /** Each PG's last record, by PG index. It is the backlink of the PG's first new record. */
  readonly tails: readonly Lsn[];
  readonly lastCommitTimeMicros: number;
  /** The segments that acknowledged the install: at least four of each PG. */
  readonly installed: readonly {
    readonly pg: PgIndex;
    readonly nodeId: NodeId;
    readonly scl: Lsn;
    readonly incarnation: string;
    readonly hydrated: boolean;
  }[];
}
