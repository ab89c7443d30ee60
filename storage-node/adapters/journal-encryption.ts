/**
 * Encrypts the journal's contents in an encrypted directory. An entry's payload is encrypted as one value.
 * Each hard-state value is encrypted separately and bound to its key, so damage still loses only that key.
 */
import type { Encryptor } from '../../src/adapters/encryption/vault.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { HardStateFile } from './hard-state.ts';

export function encryptPayload(payload: Uint8Array, encryptor: Encryptor | null): Uint8Array {
  return encryptor === null || payload.length === 0 ? payload : encryptor.encrypt(payload);
}

/** Decrypts a payload, or throws CORRUPT. The entry's checksum passed, so this is not a torn write. */
export function decryptPayload(payload: Uint8Array, encryptor: Encryptor | null): Uint8Array {
  if (encryptor === null || payload.length === 0) return payload;
  const opened = encryptor.decrypt(payload);
  if (opened !== null) return opened;
  throw new TidemarkError('CORRUPT', 'a journal entry with an intact checksum cannot be decrypted', {
    nextStep: 'Start this storage node with an empty directory; it will recover its data from its peers.',
  });
}

export function encryptHardState(
  values: ReadonlyMap<string, Uint8Array>,
  encryptor: Encryptor | null,
): ReadonlyMap<string, Uint8Array> {
  if (encryptor === null) return values;
  return new Map([...values].map(([key, value]) => [key, encryptor.encrypt(value, Buffer.from(key))]));
}

export function decryptHardState(
  file: HardStateFile | null,
  encryptor: Encryptor | null,
): HardStateFile | null {
  if (file === null || encryptor === null) return file;
  const values = new Map<string, Uint8Array>();
  const damagedKeys = [...file.damagedKeys];
  for (const [key, encrypted] of file.values) {
    const value = encryptor.decrypt(encrypted, Buffer.from(key));
    if (value === null) damagedKeys.push(key);
    else values.set(key, value);
  }
  return { ...file, values, damagedKeys };
}
