/**
 * What this node knows of the metadata's place (src/register/metadata.ts), and whether it may vote there.
 *
 * Invariants
 * 1. The place only advances. A node that knows a place refuses every request for the metadata that names an older one.
 * 2. A node that was given a seat refuses them too, until it has copied the metadata for that very seat.
 */
import type { NodeId } from '../../../src/log/lsn.ts';
import type { Refusal } from '../../../src/messages/refusal.ts';
import { sameBytes } from '../../../src/register/bytes.ts';
import { decodeStamp } from '../../../src/register/metadata.ts';
import type { MetadataPlace } from '../../../src/register/values.ts';
import type { DurableOp } from './effects.ts';
import { HARD_STATE } from './keys.ts';
import { refusal } from './refusals.ts';
import { decodeText, encodeText } from './values.ts';

export class MetadataSeat {
  /** Null while the metadata is on the nodes that the cluster began with. */
  place: MetadataPlace | null = null;
  /** The encoded place, which this node's requests carry. */
  stamp: Uint8Array | undefined;
  readonly #nodeId: NodeId;
  /** The generation that gave this node the last seat for which it has copied the metadata. */
  #copiedFor = 0;

  constructor(nodeId: NodeId) {
    this.#nodeId = nodeId;
  }

  /** The nodes that have seats, or undefined while `place` is null. */
  get members(): readonly NodeId[] | undefined {
    return this.place?.seats.map(({ nodeId }) => nodeId);
  }

  get isCopying(): boolean {
    const since = this.#since;
    return since > 0 && since !== this.#copiedFor;
  }

  load(hardState: ReadonlyMap<string, Uint8Array>): void {
    const stamp = hardState.get(HARD_STATE.metadata);
    const copied = hardState.get(HARD_STATE.metadataCopied);
    this.place = decodeStamp(stamp);
    this.stamp = this.place === null ? undefined : stamp;
    this.#copiedFor = copied === undefined ? 0 : Number(decodeText(copied));
  }

  /** Takes a newer place of this cluster, and returns the operations to persist. Returns none for any other stamp. */
  take(stamp: Uint8Array | undefined, clusterId: string): DurableOp[] {
    if (stamp === undefined || this.#isOwn(stamp)) return [];
    const place = decodeStamp(stamp);
    if (place === null || place.generation <= (this.place?.generation ?? 0)) return [];
    if (clusterId !== '' && clusterId !== place.clusterId) return [];
    this.place = place;
    this.stamp = new Uint8Array(stamp);
    return [{ kind: 'guard', key: HARD_STATE.metadata, value: this.stamp }];
  }

  /** The caller has persisted the copy before it persists the result. */
  markCopied(): DurableOp {
    this.#copiedFor = this.#since;
    return { kind: 'guard', key: HARD_STATE.metadataCopied, value: encodeText(String(this.#copiedFor)) };
  }

  /** Judges a request for the metadata, whose stamp has been offered to `take`. */
  whyNoVote(stamp: Uint8Array | undefined): Refusal | null {
    if (this.place === null) return null;
    if (stamp === undefined || !this.#isOwn(stamp)) {
      const message = `the cluster's metadata has moved to ${this.members?.join(', ')}`;
      return { ...refusal('STALE_CONFIG', message), metadata: this.stamp };
    }
    return this.isCopying
      ? refusal('UNAVAILABLE', "this node is still copying the cluster's metadata")
      : null;
  }

  get #since(): number {
    return this.place?.seats.find(({ nodeId }) => nodeId === this.#nodeId)?.since ?? 0;
  }

  #isOwn(stamp: Uint8Array): boolean {
    return this.stamp !== undefined && sameBytes(stamp, this.stamp);
  }
}
