/** Describes a compute node's token settings by fingerprints, so that the nodes can be compared. */
import { createHmac } from 'node:crypto';
import type { TokenFacts, TokenKeyFacts } from '../../../src/access/token-facts.ts';
import type { ExpectedClaims } from './expected-claims.ts';
import { isKeyUrl } from './key-source.ts';
import type { OwnSigningKey } from './own-signing-key.ts';
import { FINGERPRINT_CHARS, fingerprintOf } from './token-keys.ts';
import type { Tokens } from './tokens.ts';

interface TokenSettings extends ExpectedClaims {
  readonly authToken?: string;
  readonly authKeys?: string;
}

/** The fingerprints of texts are keyed with `clusterSecret`, so that a client cannot test guesses against them. */
export async function tokenFactsOf(
  { authToken, authKeys = '', authAudience = '', authIssuer = '' }: TokenSettings,
  tokens: Tokens | null,
  signingKey: OwnSigningKey | null,
  clusterSecret: string,
): Promise<TokenFacts> {
  await signingKey?.refresh();
  const keyed = (text: string): string =>
    createHmac('sha256', clusterSecret)
      .update(`fingerprint ${text}`)
      .digest('hex')
      .slice(0, FINGERPRINT_CHARS);
  const signing = signingKey && fingerprintOf(signingKey.publicKey);
  const byFingerprint = Map.groupBy(tokens?.keys ?? [], fingerprintOf);
  const keys = [...byFingerprint].map(
    ([fingerprint, copies]): TokenKeyFacts => ({
      fingerprint,
      isSuperseded:
        copies.some(({ isSuperseded }) => isSuperseded) ||
        (fingerprint === signing && signingKey?.isSuperseded === true),
      isFetched: isKeyUrl(authKeys) && fingerprint !== signing,
      use: tokens?.useOf(fingerprint) ?? null,
    }),
  );
  return {
    administratorToken: authToken ? keyed(authToken) : null,
    keys,
    keySetUrl: isKeyUrl(authKeys) ? keyed(authKeys) : null,
    signingKey: signing,
    audience: authAudience,
    issuer: authIssuer,
  };
}
