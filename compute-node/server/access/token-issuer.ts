/** Signs the tokens that clients request from a compute node. */
import { randomUUID } from 'node:crypto';
import { SessionError } from '../../session/errors.ts';
import type { AccessClient } from './caller.ts';
import type { ExpectedClaims } from './expected-claims.ts';
import type { SigningKey } from './signing-key.ts';
import { CLOCK_TOLERANCE_S } from './tokens.ts';

export interface TokenRequest {
  /** Null means no expiry. By default, the token expires with that of the client that requests it. */
  readonly expiresInMs?: number | null | undefined;
  readonly subject?: string | null | undefined;
}

export interface IssuedToken {
  readonly token: string;
  readonly expiresAtMs: number | null;
}

export class TokenIssuer {
  readonly #key: SigningKey;
  readonly #expected: ExpectedClaims;
  readonly #nowMs: () => number;

  constructor(key: SigningKey, expected: ExpectedClaims, nowMs = (): number => Date.now()) {
    this.#nowMs = nowMs;
    this.#key = key;
    this.#expected = expected;
  }

  /** The route has checked that `client` has the `rights`. Rejects with FORBIDDEN if the token would outlive its own. */
  async issue(
    client: Pick<AccessClient, 'expiresAtMs'>,
    rights: object,
    { expiresInMs, subject }: TokenRequest,
  ): Promise<IssuedToken> {
    const { authAudience: aud, authIssuer: iss } = this.#expected;
    const nowMs = this.#nowMs();
    // Every check adds the tolerance, so a chain of tokens would otherwise never end.
    const latest = Math.floor((client.expiresAtMs ?? Number.POSITIVE_INFINITY) / 1_000) - CLOCK_TOLERANCE_S;
    const exp =
      expiresInMs === undefined
        ? latest
        : Math.floor((nowMs + (expiresInMs ?? Number.POSITIVE_INFINITY)) / 1_000);
    if (exp > latest) {
      throw new SessionError(
        'FORBIDDEN',
        `the new token would outlive the one that requests it, which expires at ${new Date(latest * 1_000).toISOString()}`,
        'request a shorter lifetime, or use a token that lasts longer',
      );
    }
    const token = await this.#key.sign({
      ...rights,
      // Equal tokens would count as one client.
      jti: randomUUID(),
      iat: Math.floor(nowMs / 1_000),
      ...(Number.isFinite(exp) && { exp }),
      ...(subject && { sub: subject }),
      ...(aud && { aud }),
      ...(iss && { iss }),
    });
    return { token, expiresAtMs: Number.isFinite(exp) ? exp * 1_000 : null };
  }
}
