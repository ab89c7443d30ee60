/**
 * Makes `tidemark token create` bind a token for one volume to it, for which a compute node must be reachable, and adds
 * `tidemark token revoke`.
 */
import { type Command, Option } from 'commander';
import { AdminClient } from '../../../client/remote/admin.ts';
import { locate } from '../../../client/remote/locate.ts';
import { boundClaimsOf, claimsOf } from '../../../compute-node/server/access/claims.ts';
import { readSigningKey } from '../../../compute-node/server/access/signing-key.ts';
import { fingerprintOf } from '../../../compute-node/server/access/token-keys.ts';
import { BOUND_ROLES, type BoundRole, isBoundRole } from '../../../src/access/binding.ts';
import { EVERY_VOLUME, type Grant, METRICS_ROLE } from '../../../src/access/roles.ts';
import { badRequest, isTidemarkError, orElse, TidemarkError } from '../../../src/base/errors.ts';
import { addOptionsBefore, commandAt } from '../../commands/extend.ts';
import { targetCommand, type TargetFlags, targetOf } from '../../commands/target-options.ts';
import { superseded } from '../../commands/token-keys.ts';
import {
  type CreateFlags,
  createToken,
  grantsOf,
  keyFile,
  lifetimeSeconds,
  notForMetrics,
  requestOf,
  sign,
  signsHere,
  withOwnKey,
} from '../../commands/token.ts';
import type { CliContext } from '../../terminal/context.ts';

/** The lifetime of the token with which the command asks for a binding. */
const OWN_LIFETIME = '5m';
const OR_UNBOUND = 'or add --unbound for a token that also opens any later volume with that name.';

interface BoundFlags extends CreateFlags {
  readonly bound?: boolean;
  readonly unbound?: boolean;
  readonly history?: boolean;
}

export function extendToken(program: Command, context: CliContext): void {
  const create = commandAt(program, 'token create');
  addOptionsBefore(create, '--url', () =>
    create
      .option('--history', "let a bound token read the volume's past too")
      .option('--bound', 'have a compute node with --token-signing-key sign it, as without a key file')
      .addOption(
        new Option(
          '--unbound',
          'cover the name instead: the token reads the past and any later volume with that name, and cannot be revoked',
        ).conflicts('bound'),
      ),
  );
  create.action(async (flags: BoundFlags) => {
    context.stdout.write(`${await createAnyToken(flags, withOwnKey(flags, context))}\n`);
  });

  targetCommand(commandAt(program, 'token'), 'revoke')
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

async function createAnyToken(flags: BoundFlags, context: CliContext): Promise<string> {
  if (flags.role === METRICS_ROLE) {
    if (flags.bound === true || flags.history === true) throw notForMetrics();
    return createToken(flags, context);
  }
  const grants = grantsOf(flags);
  const [{ volumes: volume, role }] = grants;
  const isPattern = volume.includes('*');
  if (flags.unbound === true || (isPattern && flags.bound !== true)) return createToken(flags, context);
  if (isPattern || grants.length > 1)
    throw badRequest('a bound token covers exactly one volume', {
      nextStep: `Name one with --volume and omit --grant, ${OR_UNBOUND}`,
    });
  if (!isBoundRole(role))
    throw badRequest(`a bound token cannot have the role "${role}"`, {
      nextStep: `Use one of ${BOUND_ROLES.join(', ')}, ${OR_UNBOUND}`,
    });
  const isSignedHere = flags.bound !== true && signsHere(flags, context);
  return (isSignedHere ? signBound : requestBound)(volume, role, flags, context).catch((error: unknown) => {
    if (!isTidemarkError(error) || error.code === 'BAD_REQUEST') throw error;
    const nextStep =
      error.code === 'UNAUTHORIZED' && isSignedHere
        ? `The cluster refuses what ${keyFile(flags, context)} signs. Check --key, --audience and --issuer, or add --bound to have the compute node sign.`
        : `${error.nextStep ?? ''} A token is bound to an existing volume: give the --url of its cluster, ${OR_UNBOUND}`.trim();
    throw new TidemarkError(error.code, error.message, { nextStep, cause: error });
  });
}

/** The key is the only credential that this needs, and the request proves that the cluster accepts it. */
async function signBound(
  volume: string,
  role: BoundRole,
  flags: BoundFlags,
  context: CliContext,
): Promise<string> {
  if (flags.expires !== 'never') lifetimeSeconds(flags.expires);
  const own = { ...flags, expires: OWN_LIFETIME, subject: 'tidemark token create' };
  const grants: Grant[] = [
    { volumes: volume, role: 'admin' },
    { volumes: EVERY_VOLUME, role: 'read' },
  ];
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
  flags: BoundFlags,
  context: CliContext,
): Promise<string> {
  const body = { role, history: flags.history, ...requestOf(flags) };
  const admin = new AdminClient(await locate(targetOf(flags, context)));
  return (await admin.call('POST /-/volumes/NAME/tokens', { names: [volume], body })).token;
}
