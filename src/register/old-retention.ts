/**
 * Reads versions 1 to 3 of a retention value, whose pins are not packed. Version 2 adds an expiry, and version 3 has
 * the expiry or null, and then a clone group.
 */
import { FieldReader } from '../base/field-reader.ts';
import { type Lsn, NO_LSN, type VolumeId } from '../log/lsn.ts';
import { areDistinct, MAX_ID_CHARS, MAX_NAME_CHARS, readPointFields, readTime } from './fields.ts';
import { REGISTER_FORMAT, type RetentionValue } from './values.ts';
import type { OldValue } from './old-envelope.ts';

export function readOldRetention({ version, fields: stored }: OldValue): RetentionValue {
  const fields = new FieldReader('retention value', stored);
  const value: RetentionValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    floor: fields.int('floor', NO_LSN) as Lsn,
    windowMs: fields.int('window', 0),
    dropped: fields.bool('dropped'),
    pins: fields.list('pin', readPin),
    ...(version === 2 && { expiresAtMicros: fields.int('expiry', 0) }),
    ...(version === 3 && readExpiryAndGroup(fields)),
  };
  fields.end();
  fields.check(areDistinct(value.pins.map((pin) => pin.name)), 'duplicate pin name');
  return value;
}

function readExpiryAndGroup(fields: FieldReader): Pick<RetentionValue, 'expiresAtMicros' | 'cloneGroup'> {
  const expiresAtMicros = fields.nullable('expiry', readTime);
  const cloneGroup = fields.string('clone group', MAX_ID_CHARS) as VolumeId;
  return { ...(expiresAtMicros !== null && { expiresAtMicros }), cloneGroup };
}

function readPin(element: unknown, what: string): RetentionValue['pins'][number] {
  const fields = new FieldReader(what, element);
  const name = fields.string('name', MAX_NAME_CHARS);
  const point = readPointFields(fields);
  fields.end();
  return { name, point };
}
