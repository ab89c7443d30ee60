/**
 * Reads versions 1 to 4 of a volume's settings, which have no purpose. Version 2 adds concurrent transactions, and
 * version 3 the fields of a mode. Version 4 has a maximum size in their place, and then the mode or null.
 */
import { FieldReader } from '../base/field-reader.ts';
import type { VolumeId } from '../log/lsn.ts';
import { MAX_ID_CHARS } from './fields.ts';
import { readMode, readModeFields } from './mode-codec.ts';
import { REGISTER_FORMAT, type SettingsValue } from './values.ts';
import type { OldValue } from './old-envelope.ts';

export function readOldSettings({ version, fields: stored }: OldValue): SettingsValue {
  const fields = new FieldReader('volume settings', stored);
  const value: SettingsValue = {
    format: REGISTER_FORMAT,
    volume: fields.string('volume', MAX_ID_CHARS) as VolumeId,
    foreignKeys: fields.bool('foreign keys'),
    ...(version >= 2 && { concurrentTransactions: fields.bool('concurrent transactions') }),
    ...(version === 3 && { mode: readModeFields(fields) }),
    ...(version === 4 && readSizeAndMode(fields)),
  };
  fields.end();
  return value;
}

function readSizeAndMode(fields: FieldReader): Pick<SettingsValue, 'maxBytes' | 'mode'> {
  const maxBytes = fields.int('maximum size', 1);
  const mode = fields.nullable('mode', readMode);
  return mode === null ? { maxBytes } : { maxBytes, mode };
}
