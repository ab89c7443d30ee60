/** Signs tokens for tests, and keeps their public keys in a file, as operators do. */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type JWTPayload, SignJWT } from 'jose';
import { claimsOf } from '../../../compute-node/server/access/claims.ts';
import { KeySource } from '../../../compute-node/server/access/key-source.ts';
import { Tokens } from '../../../compute-node/server/access/tokens.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import type { Grant } from '../../../src/access/roles.ts';

export type KeyPair = { readonly privateKey: KeyObject; readonly publicKey: KeyObject };

export function ed25519(): KeyPair {
  return generateKeyPairSync('ed25519');
}

export function pemOf({ publicKey }: KeyPair): string {
  return String(publicKey.export({ type: 'spki', format: 'pem' }));
}

export function sign(
  { privateKey }: KeyPair,
  payload: JWTPayload,
  { alg = 'EdDSA', kid }: { readonly alg?: string; readonly kid?: string } = {},
): Promise<string> {
  return new SignJWT(payload).setProtectedHeader(kid === undefined ? { alg } : { alg, kid }).sign(privateKey);
}

export function inSeconds(seconds: number): number {
  return Math.floor(Date.now() / 1_000) + seconds;
}

export class TokenMaker {
  readonly keys: KeyPair;
  readonly tokens: Tokens;
  readonly path: string;
  readonly logged: string[];
  readonly #folder: string;
  readonly #source: KeySource;

  static async start(): Promise<TokenMaker> {
    const folder = await mkdtemp(join(tmpdir(), 'tidemark-tokens-'));
    const path = join(folder, 'keys.pub');
    const keys = ed25519();
    await writeFile(path, pemOf(keys));
    const logged: string[] = [];
    const logger: Logger = {
      log: (level, message) => logged.push(`${level} ${message}`),
      with: () => logger,
    };
    const source = await KeySource.open(path, logger);
    return new TokenMaker(folder, path, keys, source, await Tokens.open(source), logged);
  }

  private constructor(
    folder: string,
    path: string,
    keys: KeyPair,
    source: KeySource,
    tokens: Tokens,
    logged: string[],
  ) {
    this.#folder = folder;
    this.path = path;
    this.keys = keys;
    this.#source = source;
    this.tokens = tokens;
    this.logged = logged;
  }

  token(grants: readonly Grant[], payload: JWTPayload = { exp: inSeconds(600) }): Promise<string> {
    return sign(this.keys, { ...claimsOf(grants), ...payload });
  }

  async close(): Promise<void> {
    this.#source.close();
    await rm(this.#folder, { recursive: true });
  }
}
