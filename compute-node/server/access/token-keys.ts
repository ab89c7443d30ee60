/**
 * Parses the public keys that verify tokens. The formats are PEM (one or more keys), a JSON Web Key Set, and,
 * as libSQL's server accepts, the 32 bytes of an Ed25519 key in base64.
 */
import { createPublicKey, hash, type KeyObject, type webcrypto } from 'node:crypto';
import { badRequest, TidemarkError, unlessThrown } from '../../../src/base/errors.ts';

export interface TokenKey {
  /** The key id (`kid`), by which a token can select the key. */
  readonly id: string | null;
  /** The signature algorithms that the key supports. */
  readonly algorithms: readonly string[];
  readonly key: KeyObject;
  /**
   * True for a key from a key set. Identity providers sign for other applications with the same keys, so a
   * token without claims about rights grants none.
   */
  readonly isShared: boolean;
  /** True if the key's tokens stay valid, but no new ones should be signed with it. */
  readonly isSuperseded?: boolean;
}

/** The line before a PEM block that marks its key as superseded begins with this. */
export const SUPERSEDED_MARK = '# superseded';
export const FINGERPRINT_CHARS = 16;

const PEM = /-----BEGIN ([A-Z0-9 ]+)-----[\s\S]*?-----END \1-----/g;
const ED25519_BYTES = 32;
const MIN_RSA_BITS = 2_048;
const MAKE_KEYS =
  'Create keys with `tidemark token keygen`, or use existing PEM files or a JSON Web Key Set.';

/** The text is well-formed, and lists no key that can be used here. */
export class NoKeys extends TidemarkError {
  constructor(message: string) {
    super('BAD_REQUEST', message, { nextStep: MAKE_KEYS });
  }
}

/** Returns the start of the SHA-256 of the public key's DER form. */
export function fingerprintOf({ key }: Pick<TokenKey, 'key'>): string {
  return hash('sha256', key.export({ type: 'spki', format: 'der' }), 'hex').slice(0, FINGERPRINT_CHARS);
}

export function isKeySetText(text: string): boolean {
  return /^\s*\{/.test(text);
}

/** Throws BAD_REQUEST, which may be a NoKeys. */
export function parseTokenKeys(text: string): readonly TokenKey[] {
  if (text.split('\n').every((line) => /^\s*(?:#|$)/.test(line))) throw new NoKeys('it is empty');
  if (/PRIVATE KEY-----/.test(text)) throw privateKey();
  const blocks = [...text.matchAll(PEM)];
  if (blocks.length > 0) {
    return blocks.map(({ 0: pem, index }) => {
      const lineBefore = text.slice(0, index).trimEnd().split('\n').at(-1) ?? '';
      const key = usable(publicKey(pem), null, false);
      return lineBefore.trimStart().startsWith(SUPERSEDED_MARK) ? { ...key, isSuperseded: true } : key;
    });
  }
  if (isKeySetText(text)) return keySet(text);
  const raw = Buffer.from(text.trim(), 'base64url');
  if (/^[\w+/=-]+$/.test(text.trim()) && raw.length === ED25519_BYTES) {
    const jwk = { kty: 'OKP', crv: 'Ed25519', x: raw.toString('base64url') };
    return [usable(publicKey(jwk), null, false)];
  }
  throw bad('it contains no public key');
}

function keySet(text: string): readonly TokenKey[] {
  let keys: unknown;
  try {
    ({ keys } = JSON.parse(text) as { keys: unknown });
  } catch (cause) {
    throw bad('it is not valid JSON', cause);
  }
  if (!Array.isArray(keys)) throw bad('it has no "keys" array');
  // Skip unusable keys, since a set may contain keys for other applications.
  const found = keys.flatMap((jwk: (webcrypto.JsonWebKey & { readonly kid?: unknown }) | null) => {
    if (typeof jwk !== 'object' || jwk === null || (jwk.use ?? 'sig') !== 'sig') return [];
    if (jwk.d !== undefined) throw privateKey();
    return unlessThrown(
      () => [usable(publicKey(jwk), typeof jwk.kid === 'string' ? jwk.kid : null, true)],
      [],
    );
  });
  if (found.length === 0) throw new NoKeys('none of its keys is supported');
  return found;
}

function publicKey(from: string | webcrypto.JsonWebKey): KeyObject {
  try {
    return typeof from === 'string' ? createPublicKey(from) : createPublicKey({ key: from, format: 'jwk' });
  } catch (cause) {
    throw bad('it contains an unreadable key', cause);
  }
}

function usable(key: KeyObject, id: string | null, isShared: boolean): TokenKey {
  const { asymmetricKeyType: type, asymmetricKeyDetails: details } = key;
  const algorithms =
    type === 'ed25519'
      ? ['EdDSA', 'Ed25519']
      : type === 'ec' && details?.namedCurve === 'prime256v1'
        ? ['ES256']
        : type === 'rsa' && (details?.modulusLength ?? 0) >= MIN_RSA_BITS
          ? ['RS256']
          : null;
  if (algorithms !== null) return { id, algorithms, key, isShared };
  throw bad(
    `it contains a key of type ${type} that supports none of EdDSA, ES256 and RS256 (2048 bits or more)`,
  );
}

function privateKey(): TidemarkError {
  return badRequest('it contains a private key, which can be used to create tokens', {
    nextStep: 'Keep the private key off the compute nodes, and give them the public key.',
  });
}

function bad(why: string, cause?: unknown): TidemarkError {
  return badRequest(why, { cause, nextStep: MAKE_KEYS });
}
