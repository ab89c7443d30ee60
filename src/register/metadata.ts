/**
 * Defines where the cluster's metadata is: the six storage nodes that keep every register except a volume's manifest and
 * retention. Each of them holds a *seat*, and a move gives one seat to another node
 * (docs/adr/0018-metadata-moves-seat-by-seat.md).
 */
import { softCrc32 } from '../base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../base/envelope.ts';
import { tryOr } from '../base/errors.ts';
import { FieldReader } from '../base/field-reader.ts';
import type { NodeId } from '../log/lsn.ts';
import { COPIES, COPIES_PER_AZ } from '../quorum/quorum.ts';
import type { ClusterNode, MetadataPlace, Seat } from './values.ts';
import { MAX_ID_CHARS } from './fields.ts';

const FORMAT: Format = { what: 'metadata place', tag: 0x1e, version: 1 };
const MAX_ZONE_CHARS = 255;
const MAX_ADDRESS_CHARS = 1_024;
const VOLUME_REGISTER = /^(?:manifest|retention)\/(?:[0-9a-z]{16}(?:-\d+)?)?$/;

/** Returns whether a register's key, or the prefix of a listing, belongs to the metadata. */
export function isMetadataKey(key: string): boolean {
  return !VOLUME_REGISTER.test(key);
}

/**
 * Returns the nodes that keep the metadata until it first moves: the first two in each of the first three zones that have
 * two, in the order of the list.
 */
export function firstSeats(nodes: readonly ClusterNode[]): readonly ClusterNode[] {
  return [...new Set(nodes.map(({ az }) => az))]
    .map((zone) => nodes.filter(({ az }) => az === zone).slice(0, COPIES_PER_AZ))
    .filter((pair) => pair.length === COPIES_PER_AZ)
    .flat()
    .slice(0, COPIES);
}

/** Returns the next place, in which `taker` has the seat of `leaving`. */
export function withSeatMoved(place: MetadataPlace, leaving: NodeId, taker: ClusterNode): MetadataPlace {
  const generation = place.generation + 1;
  const seats = place.seats.map((seat) => (seat.nodeId === leaving ? { ...taker, since: generation } : seat));
  return { ...place, generation, seats };
}

/** Encodes a committed place for messages and the hard state. */
export function encodeStamp(place: MetadataPlace): Uint8Array {
  return encodeEnvelope(FORMAT, placeFields(place), softCrc32);
}

/** Returns null if there is no stamp, or if it is unreadable. */
export function decodeStamp(stamp: Uint8Array | undefined): MetadataPlace | null {
  if (stamp === undefined || stamp.length === 0) return null;
  return tryOr(() => readPlace(openEnvelope(FORMAT, stamp, softCrc32), FORMAT.what), null);
}

export function placeFields({ clusterId, generation, seats }: MetadataPlace): readonly unknown[] {
  return [clusterId, generation, seats.map((seat) => [nodeFields(seat), seat.since])];
}

export function readPlace(element: unknown, what: string): MetadataPlace {
  const fields = new FieldReader(what, element);
  const place = {
    clusterId: fields.string('cluster id', MAX_ID_CHARS),
    generation: fields.int('generation', 1),
    seats: fields.list('seat', readSeat),
  };
  fields.end();
  const nodes = new Set(place.seats.map(({ nodeId }) => nodeId));
  fields.check(nodes.size === COPIES && place.seats.length === COPIES, `expected ${COPIES} distinct seats`);
  return place;
}

export function nodeFields({ nodeId, az, address }: ClusterNode): readonly unknown[] {
  return [nodeId, az, address];
}

export function readClusterNode(element: unknown, what: string): ClusterNode {
  const fields = new FieldReader(what, element);
  const node: ClusterNode = {
    nodeId: fields.string('id', MAX_ID_CHARS) as NodeId,
    az: fields.string('AZ', MAX_ZONE_CHARS),
    address: fields.string('address', MAX_ADDRESS_CHARS),
  };
  fields.end();
  return node;
}

function readSeat(element: unknown, what: string): Seat {
  const fields = new FieldReader(what, element);
  const node = fields.nullable('node', readClusterNode);
  const since = fields.int('generation', 0);
  fields.end();
  fields.check(node !== null, 'a seat has no node');
  return { ...(node as ClusterNode), since };
}
