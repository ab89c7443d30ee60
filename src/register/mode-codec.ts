/** Encodes a volume's mode, which is part of its settings (codec.ts). */
import { FieldReader } from '../base/field-reader.ts';
import { MAX_ID_CHARS } from './fields.ts';
import { MODE_KINDS, type ModeKind, type VolumeMode } from './mode.ts';

const MAX_MODE_CHARS = 1_000_000;

export function modeFields({ id, kind, manager, features }: VolumeMode): unknown[] {
  return [id, kind, manager && [manager.role, manager.nextStep], JSON.stringify(features)];
}

export function readMode(element: unknown, what: string): VolumeMode {
  return readModeFields(new FieldReader(what, element));
}

export function readModeFields(fields: FieldReader): VolumeMode {
  const id = fields.string('mode id', MAX_ID_CHARS);
  const kind = fields.string('mode', MAX_ID_CHARS) as ModeKind;
  fields.check(MODE_KINDS.includes(kind), `unknown mode '${kind}'`);
  const manager = fields.nullable('manager', (element, what) => {
    const texts = new FieldReader(what, element);
    return {
      role: texts.string('role', MAX_MODE_CHARS),
      nextStep: texts.string('next step', MAX_MODE_CHARS),
    };
  });
  const json = fields.string('features', MAX_MODE_CHARS);
  let features: unknown = null;
  try {
    features = JSON.parse(json);
  } catch {
    // The check below reports it.
  }
  fields.check(typeof features === 'object' && features !== null, 'the features are not a JSON object');
  return { id, kind, manager, features: features as VolumeMode['features'] };
}
