/**
 * The groups of Turso's platform API. A group's token names the group's random key. Each request exchanges it for a
 * binding to the volume that it addresses, and is then treated like one with a bound token.
 *
 * Invariants
 * 1. An exchange reads the tenant before the key, and a revocation replaces the key before it ends the bindings of the
 *    members. No binding from an old key therefore survives.
 * 2. A volume's bindings end when it leaves a group, since no revocation of that group would reach them.
 */
import { hash } from 'node:crypto';
import type { Binding, Group, GroupBinding } from '../../../src/access/binding.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { CLOCK_RATE_ERROR } from '../../../src/base/limits.ts';
import { decodeSecret, encodeSecret } from '../../../src/register/codec.ts';
import {
  TENANT_TERM_MS,
  type Tenant,
  TOKEN_IDENTITY_CHARS,
  withNextGeneration,
} from '../../../src/register/tenant.ts';
import { drain } from '../../cluster/io/listing/refreshing.ts';
import { pause } from '../../cluster/io/pause.ts';
import type { TokenContext } from './token-checks.ts';

const REVOCATION_MS = TENANT_TERM_MS * (1 + 2 * CLOCK_RATE_ERROR);

export class Groups {
  readonly #context: TokenContext;
  readonly #bind: (name: string) => Promise<Binding>;

  constructor(context: TokenContext, bind: (name: string) => Promise<Binding>) {
    this.#context = context;
    this.#bind = bind;
  }

  /** Returns true if the volume has left another group. Rejects with VOLUME_NOT_FOUND, WRONG_MODE or NOT_UPGRADED. */
  async assign(name: string, group: string | null, newOrganization?: string): Promise<boolean> {
    const { directory, timers } = this.#context;
    directory.level.requireNewFormats('a group');
    let hasLeft = false;
    await this.#context.authority.change(name, 'change its group', (tenant) => {
      const organization = newOrganization ?? tenant.organization;
      if (group !== null && organization === undefined)
        throw badRequest(`volume '${name}' is in no organization`, {
          nextStep: `Name one: \`tidemark volumes set ${name} --group ORG/${group}\`, or the field "organization".`,
        });
      if ((tenant.group ?? null) === group && tenant.organization === organization) return null;
      const revoked = tenant.group === undefined ? null : withNextGeneration(tenant);
      hasLeft ||= revoked !== null;
      return { ...(revoked ?? tenant), organization, group: group ?? undefined };
    });
    if (hasLeft) await pause(timers, REVOCATION_MS);
    return hasLeft;
  }

  /** Returns the key for a new token. Rejects with NOT_UPGRADED. */
  async key(group: Group): Promise<string> {
    this.#context.directory.level.requireNewFormats("a group's token");
    return (await this.#readKey(group)) ?? this.#changeKey(group, (current) => current === null);
  }

  /** Rejects with UNAUTHORIZED if the token was revoked, or with NO_QUORUM. */
  async check(token: GroupBinding): Promise<void> {
    if ((await this.#readKey(token)) !== token.key) {
      throw new TidemarkError('UNAUTHORIZED', `the tokens of group '${token.group}' were revoked`, {
        nextStep: 'Get a new token from its issuer.',
      });
    }
  }

  /** Returns null unless the name's volume is a member. Rejects with UNAUTHORIZED or NO_QUORUM. */
  async exchange(token: GroupBinding, name: string): Promise<Binding | null> {
    const tenant = await this.#context.directory.tenants.read(name);
    await this.check(token);
    if (!isMember(tenant, token)) return null;
    if (tenant.tokens === null) return this.#bind(name).then(() => this.exchange(token, name));
    return { name, identity: tenant.tokens.identity, generation: tenant.tokens.generation };
  }

  /** Ends the group's tokens, and the bound tokens of its members. Rejects with VOLUME_NOT_FOUND or WRONG_MODE. */
  async revoke(group: Group): Promise<void> {
    const { directory, timers } = this.#context;
    directory.level.requireNewFormats("a group's token");
    const hasKey = (await this.#readKey(group)) !== null;
    if (hasKey) await this.#changeKey(group, () => true);
    const members = (await directory.list()).filter(({ tenant }) => isMember(tenant, group));
    if (!hasKey && members.length === 0) {
      throw new TidemarkError('VOLUME_NOT_FOUND', `group '${group.group}' has no databases and no tokens`, {
        nextStep: 'Check the names of the group and the organization.',
      });
    }
    const elsewhere: string[] = [];
    const revoke = (tenant: Tenant): Tenant | null =>
      isMember(tenant, group) ? withNextGeneration(tenant) : null;
    const withTokens = members.filter(({ tenant }) => tenant?.tokens != null).map(({ name }) => name);
    await drain(timers, new Set(withTokens), async (name) => {
      await this.#context.authority
        .change(name, 'have its tokens revoked', revoke)
        .catch((error: unknown) => {
          if (isTidemarkError(error, 'WRONG_MODE')) elsewhere.push(name);
          else if (!isTidemarkError(error, 'VOLUME_NOT_FOUND')) throw error;
        });
    });
    await pause(timers, REVOCATION_MS);
    if (elsewhere.length === 0) return;
    throw new TidemarkError(
      'WRONG_MODE',
      `the group's tokens are revoked, but these volumes keep their own tokens and open connections: ${elsewhere.join(', ')}`,
      { nextStep: 'Run `tidemark token revoke VOLUME` for each in its primary region.' },
    );
  }

  async #readKey(group: Group): Promise<string | null> {
    const { registers, metadata } = this.#context.directory;
    const { value } = await registers.read(registerOf(group), metadata);
    return value && decodeSecret(value);
  }

  async #changeKey(group: Group, isDue: (current: Uint8Array | null) => boolean): Promise<string> {
    const { directory, random } = this.#context;
    const next = encodeSecret(random.id(TOKEN_IDENTITY_CHARS));
    const change = (current: Uint8Array | null): Uint8Array | null => (isDue(current) ? next : null);
    const { content } = await directory.registers.change(registerOf(group), directory.metadata, change);
    return decodeSecret(content.value ?? next);
  }
}

function isMember(tenant: Tenant | null | undefined, { organization, group }: Group): tenant is Tenant {
  return tenant?.group === group && tenant.organization === organization;
}

/** The two names together can be longer than a register's key. */
function registerOf({ organization, group }: Group): string {
  return `retention/group-${hash('sha256', `${organization}/${group}`).slice(0, 40)}`;
}
