/**
 * `tidemark token` creates signing keys and tokens without contacting a cluster. Compute nodes need only the
 * public key, and any user with the private key can issue tokens.
 */
import {
  createPrivateKey,
  createPublicKey,
  type ECKeyPairKeyObjectOptions,
  generateKeyPairSync,
  type KeyObject,
} from 'node:crypto';
import { readFile, writeFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { SignJWT } from 'jose';
import { claimsOf } from '../../compute-node/server/access/claims.ts';
import { parseTokenKeys } from '../../compute-node/server/access/token-keys.ts';
import { type Grant, isRole, isVolumePattern, ROLES } from '../../src/access/roles.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs } from '../terminal/points-in-time.ts';

const DEFAULT_NAME = 'tidemark-token';
const ALGORITHMS = ['EdDSA', 'ES256', 'RS256'] as const;

interface KeygenFlags {
  readonly algorithm: string;
  readonly json?: boolean;
}

interface CreateFlags {
  readonly volume: string;
  readonly role: string;
  readonly grant: readonly string[];
  readonly expires: string;
  readonly subject?: string;
  readonly audience?: string;
  readonly issuer?: string;
  readonly key?: string;
}

export function addTokenCommand(program: Command, context: CliContext): void {
  const token = program
    .command('token')
    .description('Create signing keys, and tokens that grant clients roles on volumes.');

  token
    .command('keygen')
    .description('Create a key pair: NAME.key signs tokens, and compute nodes verify them with NAME.pub.')
    .argument('[NAME]', 'base name of the two files', DEFAULT_NAME)
    .option('--algorithm <NAME>', `signature algorithm: ${ALGORITHMS.join(', ')}`, 'EdDSA')
    .option('--json', 'print JSON')
    .action(async (name: string, { algorithm, json }: KeygenFlags) => {
      const { privateKey, publicKey } = newKeys(algorithm);
      const files = { privateKey: `${name}.key`, publicKey: `${name}.pub` };
      await writeNew(files.privateKey, privateKey.export({ type: 'pkcs8', format: 'pem' }), 0o600);
      await writeNew(files.publicKey, publicKey.export({ type: 'spki', format: 'pem' }), 0o644);
      context.stdout.write(
        json === true
          ? `${JSON.stringify(files)}\n`
          : `${files.privateKey} signs tokens: keep it secret.\n${files.publicKey} verifies them: start each compute node with --auth-keys ${files.publicKey}\n`,
      );
    });

  token
    .command('create')
    .description('Sign and print a token, which clients pass as authToken.')
    .option('--volume <PATTERN>', 'volumes that the token covers; * matches any characters', '*')
    .option('--role <ROLE>', `role on those volumes: ${ROLES.join(', ')}`, 'read')
    .option(
      '--grant <PATTERN=ROLE>',
      'additional role on other volumes; can be repeated',
      (text: string, before: readonly string[]) => [...before, text],
      [],
    )
    .requiredOption('--expires <DURATION>', 'lifetime of the token: 15m, 12h, 90d, never')
    .option(
      '--subject <NAME>',
      'identity of the client, shown in the audit log; a newer token with the same subject and permissions can continue its sessions',
    )
    .option(
      '--audience <NAME>',
      '"aud" claim, for compute nodes with --auth-audience (TIDEMARK_AUTH_AUDIENCE)',
    )
    .option('--issuer <NAME>', '"iss" claim, for compute nodes with --auth-issuer (TIDEMARK_AUTH_ISSUER)')
    .option('--key <FILE>', `private key to sign with (TIDEMARK_TOKEN_KEY; default ${DEFAULT_NAME}.key)`)
    .action(async (flags: CreateFlags) => {
      const { volume, role, grant, expires, subject } = flags;
      const grants = [grantOf(volume, role), ...grant.map(readGrant)];
      const path = flags.key ?? (context.env.TIDEMARK_TOKEN_KEY || `${DEFAULT_NAME}.key`);
      const key = await readPrivateKey(path);
      const nowSeconds = Math.floor(Date.now() / 1_000);
      const claims = new SignJWT({ ...claimsOf(grants) })
        .setProtectedHeader({ alg: algorithmOf(key, path), typ: 'JWT' })
        .setIssuedAt(nowSeconds);
      if (subject !== undefined) claims.setSubject(subject);
      const audience = flags.audience ?? context.env.TIDEMARK_AUTH_AUDIENCE;
      const issuer = flags.issuer ?? context.env.TIDEMARK_AUTH_ISSUER;
      if (audience) claims.setAudience(audience);
      if (issuer) claims.setIssuer(issuer);
      if (expires !== 'never') claims.setExpirationTime(nowSeconds + lifetimeSeconds(expires));
      context.stdout.write(`${await claims.sign(key)}\n`);
    });
}

function newKeys(algorithm: string): { readonly privateKey: KeyObject; readonly publicKey: KeyObject } {
  switch (algorithm) {
    case 'EdDSA':
      return generateKeyPairSync('ed25519');
    case 'ES256':
      return generateKeyPairSync('ec', { namedCurve: 'P-256' } as ECKeyPairKeyObjectOptions);
    case 'RS256':
      return generateKeyPairSync('rsa', { modulusLength: 3_072 });
    default:
      throw bad(`"${algorithm}" is not a supported token algorithm`, `Use one of ${ALGORITHMS.join(', ')}.`);
  }
}

/** Writes a key file but never overwrites one, because that would invalidate all tokens it has signed. */
async function writeNew(path: string, content: string | Buffer, mode: number): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'wx', mode });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause;
    throw bad(
      `${path} already exists, and replacing it would invalidate its tokens`,
      'Choose another name for the keys.',
      cause,
    );
  }
}

async function readPrivateKey(path: string): Promise<KeyObject> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'ENOENT') throw cause;
    const nextStep = 'Create one with `tidemark token keygen`, or specify yours with --key FILE.';
    throw bad(`the signing key ${path} does not exist`, nextStep, cause);
  }
  try {
    return createPrivateKey(text);
  } catch (cause) {
    const nextStep = text.includes('PUBLIC KEY-----')
      ? 'This is the public key. Use the private key of the pair.'
      : 'Use a private key in PEM format, without a passphrase.';
    throw bad(`${path} does not contain a private key`, nextStep, cause);
  }
}

/** Returns the algorithm that compute nodes will derive from the matching public key. */
function algorithmOf(key: KeyObject, path: string): string {
  const pem = createPublicKey(key).export({ type: 'spki', format: 'pem' }) as string;
  try {
    return parseTokenKeys(pem)[0]?.algorithms[0] ?? '';
  } catch (cause) {
    throw bad(`compute nodes would not accept tokens signed with ${path}`, (cause as Error).message, cause);
  }
}

function readGrant(text: string): Grant {
  const [volumes = '', role = '', ...more] = text.split('=');
  if (more.length > 0 || role === '')
    throw bad(`"${text}" is not a valid grant`, "Use the form PATTERN=ROLE, such as 'app-*=read'.");
  return grantOf(volumes, role);
}

function grantOf(volumes: string, role: string): Grant {
  if (!isRole(role)) throw bad(`"${role}" is not a valid role`, `Use one of ${ROLES.join(', ')}.`);
  if (isVolumePattern(volumes)) return { volumes, role };
  throw bad(
    `"${volumes}" is not a valid volume name or pattern`,
    "Use lower-case letters, digits, hyphens, and * for any characters: 'app-*'.",
  );
}

function lifetimeSeconds(text: string): number {
  const seconds = Math.round(durationMs(text) / 1_000);
  if (seconds > 0) return seconds;
  throw bad(
    `a token with a lifetime of ${text} would expire immediately`,
    'Use a duration such as 15m, 12h or 90d.',
  );
}

function bad(message: string, nextStep: string, cause?: unknown): TidemarkError {
  return new TidemarkError('BAD_REQUEST', message, { cause, nextStep });
}
