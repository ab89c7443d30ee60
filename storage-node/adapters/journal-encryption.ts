/**
 * Encrypts the journal's contents in an encrypted directory. An entry's payload is encrypted as one value.
 * Each hard-state value is encrypted separately and bound to its key, so damage still loses only that key.
 */
import type { Sealer } from '../../src/adapters/encryption/vault.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { GuardFile } from './hard-state.ts';

export function sealPayload(payload: Uint8Array, sealer: Sealer | null): Uint8Array {
  return sealer === null || payload.length === 0 ? payload : sealer.seal(payload);
}

/** Decrypts a payload, or throws CORRUPT. The entry's checksum passed, so this is not a torn write. */
export function openPayload(payload: Uint8Array, sealer: Sealer | null): Uint8Array {
  if (sealer === null || payload.length === 0) return payload;
  const opened = sealer.open(payload);
  if (opened !== null) return opened;
  throw new TidemarkError('CORRUPT', 'a journal entry with an intact checksum cannot be decrypted', {
    nextStep: 'Start this storage node with an empty directory; it will recover its data from its peers.',
  });
}

export function sealGuard(
  values: ReadonlyMap<string, Uint8Array>,
  sealer: Sealer | null,
): ReadonlyMap<string, Uint8Array> {
  if (sealer === null) return values;
  return new Map([...values].map(([key, value]) => [key, sealer.seal(value, Buffer.from(key))]));
}

export function openGuard(file: GuardFile | null, sealer: Sealer | null): GuardFile | null {
  if (file === null || sealer === null) return file;
  const values = new Map<string, Uint8Array>();
  const damagedKeys = [...file.damagedKeys];
  for (const [key, sealed] of file.values) {
    const value = sealer.open(sealed, Buffer.from(key));
    if (value === null) damagedKeys.push(key);
    else values.set(key, value);
  }
  return { ...file, values, damagedKeys };
}
