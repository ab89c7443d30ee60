/**
 * `tidemark token` creates signing keys and tokens. Compute nodes need only the public key, and any user with the
 * private key can issue tokens. A token for one volume is bound to it, for which a compute node must be reachable.
 */
import { existsSync } from 'node:fs';
import { type Command, Option } from 'commander';
import { boundClaimsOf, claimsOf, METRICS_CLAIMS } from '../../compute-node/server/access/claims.ts';
import {
  EVERY_VOLUME,
  type Grant,
  isRole,
  isVolumePattern,
  METRICS_ROLE,
  ROLES,
} from '../../src/access/roles.ts';
import { badRequest, isTidemarkError, orElse, TidemarkError } from '../../src/base/errors.ts';
import { readSigningKey } from '../../compute-node/server/access/signing-key.ts';
import { fingerprintOf } from '../../compute-node/server/access/token-keys.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import { BOUND_ROLES, type BoundRole, isBoundRole } from '../../src/access/binding.ts';
import { locate } from '../../client/remote/locate.ts';
import { signingVariables } from '../features/machines/own-keys.ts';
import { isOwnCluster } from '../features/machines/own-target.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs } from '../terminal/points-in-time.ts';
import { addTargetOptions, targetCommand, type TargetFlags, targetOf } from './target-options.ts';
import { addTokenKeyCommands, DEFAULT_KEY_NAME, refuseSupersededKey, superseded } from './token-keys.ts';

/** The lifetime of the token with which the command asks for a binding. */
const OWN_LIFETIME = '5m';
const OR_UNBOUND = 'or add --unbound for a token that also opens any later volume with that name.';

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

  addTokenKeyCommands(token, context);

  const create = token
    .command('create')
    .description('Sign and print a token, which clients pass as authToken.')
    .option(
      '--volume <PATTERN>',
      "the volume that the token is bound to, or a pattern in which * matches any characters; only the role admin has a default, '*'",
    )
    .option(
      '--role <ROLE>',
      `role on those volumes: ${ROLES.join(', ')}; or ${METRICS_ROLE}, which reads /metrics and no volume`,
      'read',
    )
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
    .option('--key <FILE>', `private key to sign with (TIDEMARK_TOKEN_KEY; default ${DEFAULT_KEY_NAME}.key)`)
    .option('--history', "let a bound token read the volume's past too")
    .option('--bound', 'have a compute node with --token-signing-key sign it, as without a key file')
    .addOption(
      new Option(
        '--unbound',
        'cover the name instead: the token reads the past and any later volume with that name, and cannot be revoked',
      ).conflicts('bound'),
    );
  addTargetOptions(create).action(async (flags: CreateFlags) => {
    context.stdout.write(`${await createToken(flags, withMachineKey(flags, context))}\n`);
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

/** On a machine, its key is the default for its own cluster. */
function withMachineKey(flags: CreateFlags, context: CliContext): CliContext {
  const hasOwnKey = flags.key !== undefined || existsSync(keyFile(flags, context));
  if (hasOwnKey || !isOwnCluster(context, flags.url ?? context.env.TIDEMARK_URL)) return context;
  return { ...context, env: { ...signingVariables(context), ...context.env } };
}

async function createToken(flags: CreateFlags, context: CliContext): Promise<string> {
  if (flags.role === METRICS_ROLE) return createMetricsToken(flags, context);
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
  const isSignedHere = signsHere(flags, context);
  return (isSignedHere ? signBound : requestBound)(volume, role, flags, context).catch((error: unknown) => {
    if (!isTidemarkError(error) || error.code === 'BAD_REQUEST') throw error;
    const nextStep =
      error.code === 'UNAUTHORIZED' && isSignedHere
        ? `The cluster refuses what ${keyFile(flags, context)} signs. Check --key, --audience and --issuer, or add --bound to have the compute node sign.`
        : `${error.nextStep ?? ''} A token is bound to an existing volume: give the --url of its cluster, ${OR_UNBOUND}`.trim();
    throw new TidemarkError(error.code, error.message, { nextStep, cause: error });
  });
}

async function createMetricsToken(flags: CreateFlags, context: CliContext): Promise<string> {
  const { volume = EVERY_VOLUME, grant, bound, history } = flags;
  if (volume !== EVERY_VOLUME || grant.length > 0 || bound === true || history === true)
    throw badRequest(`the role ${METRICS_ROLE} reads the metrics of the whole cluster, and no volume`, {
      nextStep: 'Omit --volume, --grant, --bound and --history.',
    });
  const namesCluster = Boolean(flags.url ?? flags.authToken ?? context.env.TIDEMARK_AUTH_TOKEN);
  if (signsHere(flags, context) || !namesCluster) return sign(METRICS_CLAIMS, flags, context);
  const body = { role: METRICS_ROLE, ...requestOf(flags) } as const;
  return (await new AdminClient(targetOf(flags, context)).call('POST /-/tokens', { body })).token;
}

/** Returns false if a compute node should sign the token. */
function signsHere(flags: CreateFlags, context: CliContext): boolean {
  const hasKey =
    flags.key !== undefined || Boolean(context.env.TIDEMARK_TOKEN_KEY) || existsSync(keyFile(flags, context));
  return hasKey && flags.bound !== true && (flags.key !== undefined || flags.authToken === undefined);
}

function keyFile({ key }: CreateFlags, { env }: CliContext): string {
  return key ?? (env.TIDEMARK_TOKEN_KEY || `${DEFAULT_KEY_NAME}.key`);
}

async function sign(rights: object, flags: CreateFlags, context: CliContext): Promise<string> {
  const { expires, subject } = flags;
  const key = await readSigningKey(keyFile(flags, context), '--key');
  await refuseSupersededKey(keyFile(flags, context), key.publicKey, context);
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
  const grants = [grantOf(volume, 'admin'), grantOf(EVERY_VOLUME, 'read')];
  const authToken = await sign(claimsOf(grants), own, context);
  const admin = new AdminClient(await locate(targetOf({ authToken, ...flags }, context)));
  const binding = await admin.call('POST /-/volumes/NAME/binding', { names: [volume] });
  await refuseKeySupersededAt(admin, keyFile(flags, context));
  return sign(boundClaimsOf(binding, role, flags.history), flags, context);
}

/** This copy of the key may be on a machine that has not heard of a rotation. The previous release cannot say. */
async function refuseKeySupersededAt(admin: AdminClient, path: string): Promise<void> {
  const own = fingerprintOf((await readSigningKey(path, '--key')).publicKey);
  const facts = await admin.call('GET /-/fingerprints').catch(orElse(null));
  if (facts?.tokens?.keys.some(({ fingerprint, isSuperseded }) => isSuperseded && fingerprint === own))
    throw superseded(path, 'the cluster');
}

async function requestBound(
  volume: string,
  role: BoundRole,
  flags: CreateFlags,
  context: CliContext,
): Promise<string> {
  const body = { role, history: flags.history, ...requestOf(flags) };
  const admin = new AdminClient(await locate(targetOf(flags, context)));
  return (await admin.call('POST /-/volumes/NAME/tokens', { names: [volume], body })).token;
}

/** Returns the fields of a request for a token that a compute node signs. */
function requestOf(flags: CreateFlags): { subject: string | undefined; expiresInMs: number | null } {
  const { expires, subject } = flags;
  if ((flags.key ?? flags.audience ?? flags.issuer) !== undefined)
    throw badRequest('the compute node signs this token with its own settings', {
      nextStep: 'Omit --key, --audience and --issuer, or give --key without --bound.',
    });
  return { subject, expiresInMs: expires === 'never' ? null : lifetimeSeconds(expires) * 1_000 };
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
