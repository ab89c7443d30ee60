/**
 * `tidemark token` creates signing keys and tokens. Compute nodes need only the public key, and any user with the
 * private key can issue tokens.
 */
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { claimsOf, METRICS_CLAIMS } from '../../compute-node/server/access/claims.ts';
import {
  EVERY_VOLUME,
  type Grant,
  isRole,
  isVolumePattern,
  METRICS_ROLE,
  ROLES,
} from '../../src/access/roles.ts';
import { badRequest, type TidemarkError } from '../../src/base/errors.ts';
import { readSigningKey } from '../../compute-node/server/access/signing-key.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import type { CliContext } from '../terminal/context.ts';
import { durationMs } from '../terminal/points-in-time.ts';
import { addTargetOptions, type TargetFlags, targetOf } from './target-options.ts';
import { addTokenKeyCommands, DEFAULT_KEY_NAME, refuseSupersededKey } from './token-keys.ts';

export interface CreateFlags extends TargetFlags {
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
    .option('--key <FILE>', `private key to sign with (TIDEMARK_TOKEN_KEY; default ${DEFAULT_KEY_NAME}.key)`);
  addTargetOptions(create).action(async (flags: CreateFlags) => {
    context.stdout.write(`${await createToken(flags, withOwnKey(flags, context))}\n`);
  });
}

/** On a machine, its key is the default for its own cluster. */
export function withOwnKey(flags: CreateFlags, context: CliContext): CliContext {
  if (flags.key !== undefined || existsSync(keyFile(flags, context))) return context;
  const variables = context.ownCluster?.signingVariables(flags.url ?? context.env.TIDEMARK_URL);
  return { ...context, env: { ...variables, ...context.env } };
}

/** Returns a token that covers names, whichever volumes have them. */
export async function createToken(flags: CreateFlags, context: CliContext): Promise<string> {
  if (flags.role === METRICS_ROLE) return createMetricsToken(flags, context);
  const grants = grantsOf(flags);
  if ((flags.url ?? flags.authToken ?? flags.tlsCa) !== undefined)
    throw badRequest('only a bound token needs a compute node', {
      nextStep: 'Omit --url, --auth-token and --tls-ca.',
    });
  return sign(claimsOf(grants), flags, context);
}

export function grantsOf(flags: CreateFlags): readonly [Grant, ...Grant[]] {
  const { role, volume = role === 'admin' ? EVERY_VOLUME : undefined } = flags;
  if (volume === undefined)
    throw badRequest('the token names no volume', {
      nextStep: "Add --volume NAME, or --volume '*' for all volumes.",
    });
  return [grantOf(volume, role), ...flags.grant.map(readGrant)];
}

export function notForMetrics(): TidemarkError {
  return badRequest(`the role ${METRICS_ROLE} reads the metrics of the whole cluster, and no volume`, {
    nextStep: 'Omit --volume, --grant, --bound and --history.',
  });
}

async function createMetricsToken(flags: CreateFlags, context: CliContext): Promise<string> {
  const { volume = EVERY_VOLUME, grant } = flags;
  if (volume !== EVERY_VOLUME || grant.length > 0) throw notForMetrics();
  const namesCluster = Boolean(flags.url ?? flags.authToken ?? context.env.TIDEMARK_AUTH_TOKEN);
  if (signsHere(flags, context) || !namesCluster) return sign(METRICS_CLAIMS, flags, context);
  const body = { role: METRICS_ROLE, ...requestOf(flags) } as const;
  return (await new AdminClient(targetOf(flags, context)).call('POST /-/tokens', { body })).token;
}

/** Returns false if a compute node should sign the token. */
export function signsHere(flags: CreateFlags, context: CliContext): boolean {
  const hasKey =
    flags.key !== undefined || Boolean(context.env.TIDEMARK_TOKEN_KEY) || existsSync(keyFile(flags, context));
  return hasKey && (flags.key !== undefined || flags.authToken === undefined);
}

export function keyFile({ key }: CreateFlags, { env }: CliContext): string {
  return key ?? (env.TIDEMARK_TOKEN_KEY || `${DEFAULT_KEY_NAME}.key`);
}

export async function sign(rights: object, flags: CreateFlags, context: CliContext): Promise<string> {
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

/** Returns the fields of a request for a token that a compute node signs. */
export function requestOf(flags: CreateFlags): { subject: string | undefined; expiresInMs: number | null } {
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

export function lifetimeSeconds(text: string): number {
  const seconds = Math.round(durationMs(text) / 1_000);
  if (seconds > 0) return seconds;
  throw badRequest(`a token with a lifetime of ${text} would expire immediately`, {
    nextStep: 'Use a duration such as 15m, 12h or 90d.',
  });
}
