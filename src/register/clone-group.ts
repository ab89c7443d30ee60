/** Encodes the register with the members of a clone group: the clones that share one pin in their parent. */
import { softCrc32 } from '../base/crc32.ts';
import { encodeEnvelope, type Format, openEnvelope } from '../base/envelope.ts';
import { FieldReader } from '../base/field-reader.ts';
import type { VolumeId } from '../log/lsn.ts';
import { REGISTER_FORMAT } from './values.ts';
import { readId } from './fields.ts';

const CLONE_GROUP: Format = { what: 'clone group', tag: 0x1b, version: REGISTER_FORMAT };

export function encodeCloneGroup(clones: readonly VolumeId[]): Uint8Array {
  return encodeEnvelope(CLONE_GROUP, [clones], softCrc32);
}

export function decodeCloneGroup(bytes: Uint8Array): readonly VolumeId[] {
  const fields = new FieldReader(CLONE_GROUP.what, openEnvelope(CLONE_GROUP, bytes, softCrc32));
  const clones = fields.list('clone', readId);
  fields.end();
  return clones as VolumeId[];
}
