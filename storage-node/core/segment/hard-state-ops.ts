/** Builds the operations on a segment's hard state, which become durable in order with all other persists. */
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import type { DurableOp } from '../api/effects.ts';
import { SEGMENT_HARD_STATES, type SegmentHardState, segmentHardStateKey } from '../api/keys.ts';

export class SegmentHardStates {
  readonly #volume: VolumeId;
  readonly #pg: PgIndex;
  /** Every append needs this key. The others are not worth their memory. */
  #marksKey: string | null = null;

  constructor(volume: VolumeId, pg: PgIndex) {
    this.#volume = volume;
    this.#pg = pg;
  }

  put(what: SegmentHardState, value: Uint8Array): DurableOp {
    return { kind: 'guard', key: this.#keyOf(what), value };
  }

  dropAll(): DurableOp[] {
    return SEGMENT_HARD_STATES.map((what) => this.drop(what));
  }

  drop(what: SegmentHardState): DurableOp {
    return { kind: 'guard', key: this.#keyOf(what), value: null };
  }

  #keyOf(what: SegmentHardState): string {
    if (what !== 'marks') return segmentHardStateKey(this.#volume, this.#pg, what);
    this.#marksKey ??= segmentHardStateKey(this.#volume, this.#pg, what);
    return this.#marksKey;
  }
}
