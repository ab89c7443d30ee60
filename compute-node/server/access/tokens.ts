/** Verifies JSON Web Tokens against the operator's keys. claims.ts describes their claims. */
import { createHash, hash } from 'node:crypto';
import type { JWTPayload } from 'jose';
import type { TokenKeyUse } from '../../../src/access/token-facts.ts';
import { SessionError } from '../../session/errors.ts';
import type { AccessClient } from './caller.ts';
import {
  grantsOf,
  groupBindingOf,
  hasMetricsRole,
  hasRights,
  namesApplication,
  boundRightsOf,
} from './claims.ts';
import { type ExpectedClaims, keySetWarning } from './expected-claims.ts';
import type { KeySource } from './key-source.ts';
import { fingerprintOf, type TokenKey } from './token-keys.ts';

/** How far clocks may differ. */
export const CLOCK_TOLERANCE_S = 5;
/** The size of the cache of verified tokens. Clients repeat their token in every request. */
const MAX_KNOWN = 10_000;
/** The last time that a Date can hold. */
const MAX_TIME_MS = 8.64e15;

type Jose = Pick<typeof import('jose'), 'jwtVerify' | 'decodeProtectedHeader' | 'errors'>;

type Keys = Pick<KeySource, 'keys' | 'version' | 'isKeySet' | 'problem' | 'onChange' | 'hasNewer'>;

const NO_KEYS: Keys = {
  keys: [],
  version: 0,
  isKeySet: false,
  problem: null,
  onChange: () => {},
  hasNewer: async () => false,
};

interface KeyWatch {
  readonly key: TokenKey;
  readonly onRemoved: () => void;
}

export class Tokens {
  /** Returns the time by which tokens expire. */
  readonly nowMs: () => number;
  readonly #source: Keys;
  /** The public half of this node's signing key, if it has one. */
  #ownKeys: readonly TokenKey[];
  readonly #jose: Jose;
  readonly #known = new Map<string, AccessClient>();
  readonly #expected: ExpectedClaims;
  readonly #signers = new WeakMap<AccessClient, TokenKey>();
  /** The use of each key since the start, by its fingerprint. */
  readonly #uses = new Map<string, TokenKeyUse>();
  readonly #fingerprints = new WeakMap<AccessClient, string>();
  readonly #watches = new Set<KeyWatch>();
  #knownVersion = 0;

  /** Loads the JWT library lazily, so that nodes without signed tokens do not load it. */
  static async open(
    source: KeySource | null,
    expected: ExpectedClaims = {},
    ownKey?: TokenKey,
    nowMs = (): number => Date.now(),
  ): Promise<Tokens> {
    return new Tokens(source ?? NO_KEYS, await import('jose'), expected, ownKey ? [ownKey] : [], nowMs);
  }

  private constructor(
    source: Keys,
    jose: Jose,
    expected: ExpectedClaims,
    ownKeys: readonly TokenKey[],
    nowMs: () => number,
  ) {
    this.nowMs = nowMs;
    this.#ownKeys = ownKeys;
    this.#source = source;
    this.#jose = jose;
    this.#expected = expected;
    source.onChange(() => this.#endRemoved());
  }

  /** Call it when the node has another signing key. */
  setOwnKey(key: TokenKey): void {
    this.#ownKeys = [key];
    this.#known.clear();
    this.#endRemoved();
  }

  /** Returns null if no token of the key was accepted since the start. */
  useOf(fingerprint: string): TokenKeyUse | null {
    return this.#uses.get(fingerprint) ?? null;
  }

  #endRemoved(): void {
    for (const watch of [...this.#watches]) {
      if (!this.#isInForce(watch.key) && this.#watches.delete(watch)) watch.onRemoved();
    }
  }

  #noteUse(client: AccessClient): void {
    const fingerprint = this.#fingerprints.get(client) as string;
    const { untilMs: before = 0 } = this.#uses.get(fingerprint) ?? {};
    const { name, expiresAtMs } = client;
    const untilMs = before === null || expiresAtMs === null ? null : Math.max(before, expiresAtMs);
    this.#uses.set(fingerprint, { lastAtMs: this.nowMs(), lastClient: name, untilMs });
  }

  /** What the operator should correct. */
  get warnings(): readonly string[] {
    const { isKeySet, problem } = this.#source;
    return [isKeySet ? keySetWarning(this.#expected) : null, problem].filter((text) => text !== null);
  }

  /**
   * Calls `onRemoved` when the key that signed the client's token is removed, and throws UNAUTHORIZED if it
   * is gone already. Returns a function that stops watching, or null if the client has no signed token.
   */
  watchKey(client: AccessClient, onRemoved: (error: SessionError) => void): (() => void) | null {
    const key = this.#signers.get(client);
    if (key === undefined) return null;
    if (!this.#isInForce(key)) throw keyRemoved();
    const watch: KeyWatch = { key, onRemoved: () => onRemoved(keyRemoved()) };
    this.#watches.add(watch);
    return () => this.#watches.delete(watch);
  }

  get keys(): readonly TokenKey[] {
    return [...this.#source.keys, ...this.#ownKeys];
  }

  #isInForce(signer: TokenKey): boolean {
    const keys = this.keys;
    return keys.includes(signer) || keys.some(({ key }) => key.equals(signer.key));
  }

  /** Verifies a token but not its binding, synchronously if it is cached. Throws or rejects with UNAUTHORIZED. */
  check(token: string, digest = digestOf(token)): AccessClient | Promise<AccessClient> {
    if (this.#knownVersion !== this.#source.version) {
      this.#known.clear();
      this.#knownVersion = this.#source.version;
    }
    const known = this.#known.get(digest);
    if (known === undefined) return this.#checkNew(token, digest);
    if (known.expiresAtMs !== null && known.expiresAtMs <= this.nowMs()) {
      throw expired(known.expiresAtMs / 1_000 - CLOCK_TOLERANCE_S);
    }
    this.#noteUse(known);
    return known;
  }

  async #checkNew(token: string, digest: string): Promise<AccessClient> {
    const { version } = this.#source;
    let found = await this.#verify(token);
    if (found === null && (await this.#source.hasNewer(version))) found = await this.#verify(token);
    if (found === null) throw refused('the token was not signed by any of the configured keys');
    // A file of keys may have become a key set since the start.
    if (found.key.isShared && !this.#expected.authAudience)
      throw refused(
        'the token was signed by a key of a key set, and the compute node has no --auth-audience',
      );
    // An issuer, like the publisher of a key set, signs for other applications as well.
    const isShared = found.key.isShared || Boolean(this.#expected.authIssuer);
    const client = clientOf(found.payload, isShared, digest);
    this.#signers.set(client, found.key);
    this.#fingerprints.set(client, fingerprintOf(found.key));
    this.#noteUse(client);
    if (version === this.#knownVersion && version === this.#source.version && this.#isInForce(found.key)) {
      if (this.#known.size >= MAX_KNOWN) this.#known.clear();
      this.#known.set(digest, client);
    }
    return client;
  }

  /** Returns null if none of the keys has signed the token. */
  async #verify(token: string): Promise<{ readonly payload: JWTPayload; readonly key: TokenKey } | null> {
    const { decodeProtectedHeader, jwtVerify, errors } = this.#jose;
    const { authAudience: audience, authIssuer: issuer } = this.#expected;
    let header: ReturnType<typeof decodeProtectedHeader>;
    try {
      header = decodeProtectedHeader(token);
    } catch {
      throw refused('the token is invalid');
    }
    for (const key of this.keys) {
      if (!key.algorithms.includes(header.alg ?? '')) continue;
      if (key.id !== null && header.kid !== undefined && key.id !== header.kid) continue;
      try {
        const { payload } = await jwtVerify(token, key.key, {
          algorithms: [...key.algorithms],
          currentDate: new Date(this.nowMs()),
          clockTolerance: CLOCK_TOLERANCE_S,
          ...(audience ? { audience } : {}),
          ...(issuer ? { issuer } : {}),
        });
        return { payload, key };
      } catch (error) {
        if (error instanceof errors.JWSSignatureVerificationFailed) continue;
        if (error instanceof errors.JWTExpired) throw expired(error.payload.exp ?? 0);
        if (error instanceof errors.JWTClaimValidationFailed && error.claim === 'nbf') {
          throw refused(`the token is not valid before ${timeText(error.payload.nbf ?? 0)}`);
        }
        if (error instanceof errors.JWTClaimValidationFailed && ['aud', 'iss'].includes(error.claim)) {
          const flag = error.claim === 'aud' ? '--auth-audience' : '--auth-issuer';
          throw refused(`the token's "${error.claim}" claim is missing, or does not match ${flag}`);
        }
        if (error instanceof errors.JOSEError) throw refused(`the token is invalid: ${error.message}`);
        throw error;
      }
    }
    return null;
  }
}

/** Digests have a fixed length, so comparing them reveals nothing about the token. */
export function digestOf(token: string): string {
  return hash('sha256', token, 'base64url');
}

function clientOf(payload: JWTPayload, isShared: boolean, digest: string): AccessClient {
  if (payload.perm != null) {
    throw new SessionError(
      'UNAUTHORIZED',
      'the token limits rights by table (its "perm" claim), which Tidemark cannot enforce',
      'use a token without that claim, and keep tables that need different rights in separate volumes',
    );
  }
  const bound = payload.tidemark_bound === undefined ? undefined : boundRightsOf(payload.tidemark_bound);
  if (bound === null) throw refused('the token\'s "tidemark_bound" claim is malformed');
  const isForOthers = (isShared || namesApplication(payload)) && !hasRights(payload);
  const grants = bound?.grants ?? (isForOthers ? [] : grantsOf(payload));
  if (grants === null) throw refused('the token\'s "p", "id" or "a" claim is malformed');
  const { sub, exp } = payload;
  const group = groupBindingOf(payload.tidemark_group);
  // Without a `sub` claim, two tokens cannot be known to belong to the same client.
  const subject = createHash('sha256').update(JSON.stringify([sub ?? digest, group ?? bound ?? grants]));
  return {
    subject: subject.digest('base64url'),
    name: sub ?? `token ${digest.slice(0, 8)}`,
    grants,
    ...(bound && { binding: bound.binding }),
    ...(group && { group }),
    ...(bound === undefined && group === undefined && hasMetricsRole(payload) && { readsMetrics: true }),
    expiresAtMs: exp === undefined ? null : Math.min((exp + CLOCK_TOLERANCE_S) * 1_000, MAX_TIME_MS),
  };
}

function keyRemoved(): SessionError {
  return refused('the key that signed the token was removed');
}

function expired(atSeconds: number): SessionError {
  return refused(`the token expired at ${timeText(atSeconds)}`);
}

function refused(message: string): SessionError {
  return new SessionError('UNAUTHORIZED', message, 'get a new token from its issuer');
}

function timeText(seconds: number): string {
  const date = new Date(seconds * 1_000);
  return Number.isNaN(date.getTime()) ? `${seconds}` : date.toISOString();
}
