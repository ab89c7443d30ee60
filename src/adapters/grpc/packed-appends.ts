/**
 * From level `trains` on, the appends of a bundle (bundles.ts) and their replies are flat MessagePack arrays in the field
 * `packed` of the first message. They decode several times faster than a Protobuf message each.
 */
import { isTidemarkError, TidemarkError } from '../../base/errors.ts';
import { FieldReader } from '../../base/field-reader.ts';
import { packStrict, unpackStrict } from '../../base/strict-msgpack.ts';
import type { Lsn, PgIndex, VolumeId } from '../../log/lsn.ts';
import type { AppendReply, AppendRequest } from '../../messages/log.ts';
import { readEpoch } from '../../register/fields.ts';
import { MAX_TEXT_LENGTH, VOLUME_FORM } from './shape.ts';
import type { Decoded } from './wire.ts';

const MAX_UINT32 = 0xffff_ffff;

/** The six nodes of a train share its encoding. The key is its first request. */
const encoded = new WeakMap<AppendRequest, { others: readonly AppendRequest[]; packed: Uint8Array }>();

/** Returns null if the requests differ in a field that only the first one carries. */
export function packAppends(first: AppendRequest, others: readonly AppendRequest[]): Uint8Array | null {
  const known = encoded.get(first);
  if (known?.others.length === others.length && known.others.every((other, i) => other === others[i]))
    return known.packed;
  const fields: unknown[] = [others.length];
  for (const { clusterId, recovery, volume, pg, epoch, configVersion, vdl, tail, boxcar } of others) {
    if (clusterId !== first.clusterId || recovery !== first.recovery) return null;
    fields.push(volume, pg, epoch.number, epoch.writerId, configVersion, vdl, tail, boxcar);
  }
  const packed = packStrict(fields);
  encoded.set(first, { others, packed });
  queueMicrotask(() => encoded.delete(first));
  return packed;
}

/** Returns null unless the other replies are acknowledgements with the first one's incarnation and crash vector. */
export function packReplies(first: AppendReply, others: readonly AppendReply[]): Uint8Array | null {
  const fields: unknown[] = [others.length];
  for (const {
    incarnation,
    crashVector,
    refusal,
    volume,
    pg,
    epoch,
    scl,
    hydrated,
    configVersion,
  } of others) {
    if (refusal !== null || incarnation !== first.incarnation || crashVector !== first.crashVector)
      return null;
    fields.push(volume, pg, epoch.number, epoch.writerId, scl, hydrated, configVersion);
  }
  return packStrict(fields);
}

/** Returns the messages that follow `first`, or only an error if any of them is malformed. */
export function unpack(first: AppendRequest | AppendReply, packed: Uint8Array): Decoded[] {
  const isRequest = 'boxcar' in first;
  try {
    const fields = new FieldReader('packed appends', unpackStrict(packed));
    const messages: Decoded[] = [];
    for (let left = fields.int('count', 1); left > 0; left -= 1)
      messages.push(isRequest ? readRequest(fields, first) : readReply(fields, first));
    fields.end();
    return messages;
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    return [new TidemarkError(isRequest ? 'BAD_REQUEST' : 'CORRUPT', `malformed message: ${error.message}`)];
  }
}

function readRequest(fields: FieldReader, { clusterId, recovery }: AppendRequest): AppendRequest {
  return {
    clusterId,
    volume: readVolume(fields),
    pg: fields.int('PG', 0, MAX_UINT32) as PgIndex,
    epoch: readEpoch(fields),
    configVersion: fields.int('configuration', 0, MAX_UINT32),
    vdl: fields.int('VDL', 0) as Lsn,
    tail: fields.int('tail', 0) as Lsn,
    boxcar: fields.bytes('boxcar'),
    recovery,
  };
}

function readReply(fields: FieldReader, { incarnation, crashVector }: AppendReply): AppendReply {
  return {
    volume: readVolume(fields),
    pg: fields.int('PG', 0, MAX_UINT32) as PgIndex,
    epoch: readEpoch(fields),
    scl: fields.int('SCL', 0) as Lsn,
    incarnation,
    crashVector,
    refusal: null,
    hydrated: fields.bool('hydrated'),
    configVersion: fields.int('configuration', 0, MAX_UINT32),
  };
}

function readVolume(fields: FieldReader): VolumeId {
  const volume = fields.string('volume', MAX_TEXT_LENGTH);
  fields.check(VOLUME_FORM.test(volume), 'a volume id is invalid');
  return volume as VolumeId;
}
