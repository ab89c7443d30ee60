/** A manifest as installed in one segment, with the values that it implies for the segment's PG. */
import type { Epoch } from '../../../src/log/epoch.ts';
import type { Lsn, NodeId, PgIndex } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { sealedTail } from '../../../src/timeline/sealed-runs.ts';
import { clampToRuns, configOf } from './manifests.ts';

export class InstalledManifest {
  readonly value: ManifestValue;
  /** The encoding as received, which is stored, reported and forwarded unchanged. */
  readonly bytes: Uint8Array;
  /** The runs as this PG sees them. A PG that a clone added itself inherits nothing from the parent. */
  readonly runs: readonly Run[];
  /** The LSN of the PG's last record in a sealed run. */
  readonly sealedTail: Lsn;
  readonly #pg: PgIndex;

  /** The caller must not modify `bytes` afterwards. */
  constructor(value: ManifestValue, bytes: Uint8Array, pg: PgIndex) {
    this.value = value;
    this.bytes = bytes;
    this.runs = runsOf(value, pg);
    this.sealedTail = sealedTail(value.runs, pg);
    this.#pg = pg;
  }

  get epoch(): Epoch {
    return this.value.epoch;
  }
  get configVersion(): number {
    return configOf(this.value, this.#pg)?.configVersion ?? 0;
  }
  get members(): readonly NodeId[] {
    return configOf(this.value, this.#pg)?.members ?? [];
  }

  /** Returns the newest LSN that still exists at or below `lsn`. See `clampToRuns`. */
  clamp(lsn: Lsn): Lsn {
    return clampToRuns(this.value.runs, this.#pg, lsn);
  }
}

function runsOf({ runs, inheritedPgs, volume }: ManifestValue, pg: PgIndex): readonly Run[] {
  const parent = runs[0]?.parent ?? null;
  if (pg < inheritedPgs || parent === null || parent.volume === volume) return runs;
  return runs.map((run) => (run.parent?.volume === volume ? run : { ...run, parent: null }));
}
