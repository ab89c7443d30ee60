/** Opens a register value that has an earlier version of its format. */
import { softCrc32 } from '../base/crc32.ts';
import { type Format, openEnvelope } from '../base/envelope.ts';
import { TidemarkError } from '../base/errors.ts';

export interface OldValue {
  readonly version: number;
  readonly fields: readonly unknown[];
}

/** Returns null unless the value's version is below that of `format`. Throws CORRUPT. */
export function openOldValue(format: Format, bytes: Uint8Array): OldValue | null {
  const version = bytes[0] ?? 0;
  if (version < 1 || version >= format.version) return null;
  const fields = openEnvelope({ ...format, version }, bytes, softCrc32);
  if (!Array.isArray(fields)) throw new TidemarkError('CORRUPT', `${format.what}: not an array`);
  return { version, fields };
}
