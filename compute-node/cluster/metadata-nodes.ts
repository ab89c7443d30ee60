/**
 * Follows the six storage nodes that keep the cluster's metadata (src/register/metadata.ts). The process learns of a move
 * from the cluster register, or from a storage node that refuses its outdated request.
 *
 * Invariant: the votes of one round are requested with one `Acceptors` value, so no quorum mixes two places.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { Refusal } from '../../src/messages/refusal.ts';
import { decodeStamp, encodeStamp } from '../../src/register/metadata.ts';
import type { ClusterNode, ClusterValue, MetadataPlace } from '../../src/register/values.ts';
import { bootstrapSix, hasRoomForSix, sameNodes } from './placement.ts';

/** The nodes of a register at one moment. */
export interface Acceptors {
  readonly members: readonly NodeId[];
  /** The fields that each request to them carries. */
  readonly stamp?: { readonly metadata: Uint8Array } | undefined;
  readonly onRefusal?: ((refusal: Refusal | null) => void) | undefined;
}

/** A volume's own registers have fixed members in each generation. */
export type RegisterMembers = readonly NodeId[] | MetadataNodes;

export function acceptorsOf(members: RegisterMembers): Acceptors {
  return members instanceof MetadataNodes ? members.acceptors : { members };
}

type Listener = (found: Pick<ClusterValue, 'clusterId' | 'nodes'>) => void;

export class MetadataNodes {
  /** A change of the nodes replaces the object. */
  acceptors: Acceptors;
  /** Null as long as the metadata is not known to have moved. */
  place: MetadataPlace | null = null;
  readonly #listeners: Listener[] = [];
  #clusterId = '';
  #hasJoined = false;

  /** Until the process has joined its cluster, the members are only a guess from the configuration. */
  constructor(configured: readonly ClusterNode[]) {
    const members = hasRoomForSix(configured)
      ? bootstrapSix(configured)
      : configured.map(({ nodeId }) => nodeId);
    this.acceptors = { members, onRefusal: (refusal) => this.#take(decodeStamp(refusal?.metadata)) };
  }

  get members(): readonly NodeId[] {
    return this.acceptors.members;
  }

  /** Calls `listener` with the nodes that a move or a first look has named, before any request goes to them. */
  onNodes(listener: Listener): void {
    this.#listeners.push(listener);
  }

  /**
   * Takes a value of the cluster register that may be outdated. It corrects the guess of the nodes that the cluster began
   * with, and has newer addresses than a place, which keeps those of its last move.
   */
  sight({ clusterId, nodes }: Pick<ClusterValue, 'clusterId' | 'nodes'>): void {
    if (this.#hasJoined) return;
    if (this.place === null && !sameNodes(bootstrapSix(nodes), this.members))
      this.acceptors = { ...this.acceptors, members: bootstrapSix(nodes) };
    for (const listener of this.#listeners) listener({ clusterId, nodes });
  }

  /** Takes a committed value of the cluster register. */
  follow({ clusterId, metadata }: { readonly clusterId: string; readonly metadata?: MetadataPlace }): void {
    this.#clusterId = clusterId;
    this.#hasJoined = true;
    this.#take(metadata ?? null);
  }

  #take(place: MetadataPlace | null): void {
    if (place === null || place.generation <= (this.place?.generation ?? 0)) return;
    if (this.#clusterId !== '' && this.#clusterId !== place.clusterId) return;
    this.place = place;
    this.#clusterId = place.clusterId;
    const members = place.seats.map(({ nodeId }) => nodeId);
    this.acceptors = { ...this.acceptors, members, stamp: { metadata: encodeStamp(place) } };
    for (const listener of this.#listeners) listener({ clusterId: place.clusterId, nodes: place.seats });
  }
}
