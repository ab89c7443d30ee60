/** Builds the operations on a segment's hard state, which become durable in order with all other persists. */
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import type { DurableOp } from '../api/effects.ts';
import { type SegmentHardState, segmentHardStateKey } from '../api/keys.ts';

export class SegmentHardStates {
  readonly #keys: Readonly<Record<SegmentHardState, string>>;

  constructor(volume: VolumeId, pg: PgIndex) {
    const key = (what: SegmentHardState) => segmentHardStateKey(volume, pg, what);
    this.#keys = {
      promise: key('promise'),
      installed: key('installed'),
      marks: key('marks'),
      distrust: key('distrust'),
      hydration: key('hydration'),
      left: key('left'),
      doubts: key('doubts'),
    };
  }

  put(what: SegmentHardState, value: Uint8Array): DurableOp {
    return { kind: 'guard', key: this.#keys[what], value };
  }

  drop(what: SegmentHardState): DurableOp {
    return { kind: 'guard', key: this.#keys[what], value: null };
  }
}
