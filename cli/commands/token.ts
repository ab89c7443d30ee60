/**
 * `tidemark token` creates signing keys and tokens. Compute nodes need only the public key, and any user with the
 * private key can issue tokens. A token for one volume is bound to it, for which a compute node must be reachable.
 */
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { type Command, Option } from 'commander';
import { boundClaimsOf, claimsOf } from '../../compute-node/server/access/claims.ts';
import { EVERY_VOLUME, type Grant, isRole, isVolumePattern, ROLES } from '../../src/access/roles.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { readSigningKey } from '../../compute-node/server/access/signing-key.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { BOUND_ROLES, type BoundRole, isBoundRole } from '../../src/access/binding.ts';
import { locate } from '../../client/remote/locate.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs } from '../terminal/points-in-time.ts';
import { addTargetOptions, targetCommand, type TargetFlags, targetOf } from './target-options.ts';

const DEFAULT_NAME = 'tidemark-token';
/** The lifetime of the token with which the command asks for a binding. */
const OWN_LIFETIME = '5m';
const OR_UNBOUND = 'or add --unbound for a token that also opens any later volume with that name.';
const ALGORITHMS = ['EdDSA', 'ES256', 'RS256'] as const;

interface KeygenFlags {
  readonly algorithm: string;
  readonly json?: boolean;
}

interface CreateFlags extends TargetFlags {
  readonly bound?: boolean;
  readonly unbound?: boolean;
  readonly history?: boolean;
  readonly volume?: string;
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

  const create = token
    .command('create')
    .description('Sign and print a token, which clients pass as authToken.')
    .option(
      '--volume <PATTERN>',
      "the volume that the token is bound to, or a pattern in which * matches any characters; only the role admin has a default, '*'",
    )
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
    .option('--history', "let a bound token read the volume's past too")
    .option('--bound', 'have a compute node with --token-signing-key sign it, as without a key file')
    .addOption(
      new Option(
        '--unbound',
        'cover the name instead: the token reads the past and any later volume with that name, and cannot be revoked',
      ).conflicts('bound'),
    );
  addTargetOptions(create).action(async (flags: CreateFlags) => {
    context.stdout.write(`${await createToken(flags, context)}\n`);
  });

  targetCommand(token, 'revoke')
    .description('Revoke all bound tokens of a volume, and end their connections.')
    .argument('<VOLUME>', 'volume whose tokens are revoked')
    .option('--json', 'print JSON')
    .action(async (volume: string, flags: TargetFlags) => {
      const admin = new AdminClient(await locate(targetOf(flags, context)));
      const revoked = await admin.call('DELETE /-/volumes/NAME/tokens', { names: [volume] });
      context.stdout.write(
        flags.json === true
          ? `${JSON.stringify(revoked)}\n`
          : `Revoked the bound tokens of ${volume}. Tokens for a pattern or a group, and unbound ones, stay valid.\n`,
      );
    });
}

async function createToken(flags: CreateFlags, context: CliContext): Promise<string> {
  const { role, volume = role === 'admin' ? EVERY_VOLUME : undefined } = flags;
  if (volume === undefined)
    throw badRequest('the token names no volume', {
      nextStep: "Add --volume NAME, or --volume '*' for all volumes.",
    });
  const grants = [grantOf(volume, role), ...flags.grant.map(readGrant)];
  const isPattern = volume.includes('*');
  if (flags.unbound === true || (isPattern && flags.bound !== true)) {
    if ((flags.url ?? flags.authToken ?? flags.tlsCa) !== undefined)
      throw badRequest('only a bound token needs a compute node', {
        nextStep: 'Omit --url, --auth-token and --tls-ca.',
      });
    return sign(claimsOf(grants), flags, context);
  }
  if (isPattern || grants.length > 1)
    throw badRequest('a bound token covers exactly one volume', {
      nextStep: `Name one with --volume and omit --grant, ${OR_UNBOUND}`,
    });
  if (!isBoundRole(role))
    throw badRequest(`a bound token cannot have the role "${role}"`, {
      nextStep: `Use one of ${BOUND_ROLES.join(', ')}, ${OR_UNBOUND}`,
    });
  const hasKey =
    flags.key !== undefined || Boolean(context.env.TIDEMARK_TOKEN_KEY) || existsSync(keyFile(flags, context));
  const isSignedHere =
    hasKey && flags.bound !== true && (flags.key !== undefined || flags.authToken === undefined);
  return (isSignedHere ? signBound : requestBound)(volume, role, flags, context).catch((error: unknown) => {
    if (!isTidemarkError(error) || error.code === 'BAD_REQUEST') throw error;
    const nextStep =
      error.code === 'UNAUTHORIZED' && isSignedHere
        ? `The cluster refuses what ${keyFile(flags, context)} signs. Check --key, --audience and --issuer, or add --bound to have the compute node sign.`
        : `${error.nextStep ?? ''} A token is bound to an existing volume: give the --url of its cluster, ${OR_UNBOUND}`.trim();
    throw new TidemarkError(error.code, error.message, { nextStep, cause: error });
  });
}

function keyFile({ key }: CreateFlags, { env }: CliContext): string {
  return key ?? (env.TIDEMARK_TOKEN_KEY || `${DEFAULT_NAME}.key`);
}

async function sign(rights: object, flags: CreateFlags, context: CliContext): Promise<string> {
  const { expires, subject } = flags;
  const key = await readSigningKey(keyFile(flags, context), '--key');
  const nowSeconds = Math.floor(Date.now() / 1_000);
  const aud = flags.audience ?? context.env.TIDEMARK_AUTH_AUDIENCE;
  const iss = flags.issuer ?? context.env.TIDEMARK_AUTH_ISSUER;
  return key.sign({
    ...rights,
    iat: nowSeconds,
    ...(subject !== undefined && { sub: subject }),
    ...(aud && { aud }),
    ...(iss && { iss }),
    ...(expires !== 'never' && { exp: nowSeconds + lifetimeSeconds(expires) }),
  });
}

/** The key is the only credential that this needs, and the request proves that the cluster accepts it. */
async function signBound(
  volume: string,
  role: BoundRole,
  flags: CreateFlags,
  context: CliContext,
): Promise<string> {
  if (flags.expires !== 'never') lifetimeSeconds(flags.expires);
  const own = { ...flags, expires: OWN_LIFETIME, subject: 'tidemark token create' };
  const authToken = await sign(claimsOf([{ volumes: volume, role: 'admin' }]), own, context);
  const admin = new AdminClient(await locate(targetOf({ authToken, ...flags }, context)));
  const binding = await admin.call('POST /-/volumes/NAME/binding', { names: [volume] });
  return sign(boundClaimsOf(binding, role, flags.history), flags, context);
}

async function requestBound(
  volume: string,
  role: BoundRole,
  flags: CreateFlags,
  context: CliContext,
): Promise<string> {
  const { expires, subject, history } = flags;
  if ((flags.key ?? flags.audience ?? flags.issuer) !== undefined)
    throw badRequest('the compute node signs this token with its own settings', {
      nextStep: 'Omit --key, --audience and --issuer, or give --key without --bound.',
    });
  const expiresInMs = expires === 'never' ? null : lifetimeSeconds(expires) * 1_000;
  const admin = new AdminClient(await locate(targetOf(flags, context)));
  const body = { role, subject, history, expiresInMs };
  return (await admin.call('POST /-/volumes/NAME/tokens', { names: [volume], body })).token;
}

function newKeys(algorithm: string): { readonly privateKey: KeyObject; readonly publicKey: KeyObject } {
  switch (algorithm) {
    case 'EdDSA':
      return generateKeyPairSync('ed25519');
    case 'ES256':
      return generateKeyPairSync('ec', { namedCurve: 'P-256' });
    case 'RS256':
      return generateKeyPairSync('rsa', { modulusLength: 3_072 });
    default:
      throw badRequest(`"${algorithm}" is not a supported token algorithm`, {
        nextStep: `Use one of ${ALGORITHMS.join(', ')}.`,
      });
  }
}

/** Writes a key file but never overwrites one, because that would invalidate all tokens it has signed. */
async function writeNew(path: string, content: string | Buffer, mode: number): Promise<void> {
  try {
    await writeFile(path, content, { flag: 'wx', mode });
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'EEXIST') throw cause;
    throw badRequest(`${path} already exists, and replacing it would invalidate its tokens`, {
      cause,
      nextStep: 'Choose another name for the keys.',
    });
  }
}

function readGrant(text: string): Grant {
  const [volumes = '', role = '', ...more] = text.split('=');
  if (more.length > 0 || role === '')
    throw badRequest(`"${text}" is not a valid grant`, {
      nextStep: "Use the form PATTERN=ROLE, such as 'app-*=read'.",
    });
  return grantOf(volumes, role);
}

function grantOf(volumes: string, role: string): Grant {
  if (!isRole(role))
    throw badRequest(`"${role}" is not a valid role`, { nextStep: `Use one of ${ROLES.join(', ')}.` });
  if (isVolumePattern(volumes)) return { volumes, role };
  throw badRequest(`"${volumes}" is not a valid volume name or pattern`, {
    nextStep: "Use lower-case letters, digits, hyphens, and * for any characters: 'app-*'.",
  });
}

function lifetimeSeconds(text: string): number {
  const seconds = Math.round(durationMs(text) / 1_000);
  if (seconds > 0) return seconds;
  throw badRequest(`a token with a lifetime of ${text} would expire immediately`, {
    nextStep: 'Use a duration such as 15m, 12h or 90d.',
  });
}
