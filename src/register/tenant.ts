/**
 * A tenant is the holder of a name from its creation to its drop, across resets, switches and rollbacks. Its state
 * is part of the name's register, so nothing that rewinds or copies a volume affects it, and a drop ends it atomically.
 */
import { TidemarkError } from '../base/errors.ts';
import { FieldReader } from '../base/field-reader.ts';
import type { VolumeId } from '../log/lsn.ts';
import { MAX_ID_CHARS, MAX_NAME_CHARS } from './fields.ts';

export interface Restrictions {
  readonly blockReads: boolean;
  readonly blockWrites: boolean;
  /** The operator's explanation, which refused clients receive. */
  readonly blockReason: string | null;
  readonly deleteProtection: boolean;
}

export interface Tenant extends Restrictions {
  /** The name's first volume. It is unique only together with the name, since a switch gives that volume another. */
  readonly id: VolumeId;
  /** What a bound token must name. It is null until the first one is issued, and the identity is random. */
  readonly tokens: {
    readonly identity: string;
    readonly generation: number;
    /** Present if other regions know the identity, so that one of them may have a higher generation. */
    readonly isGlobal?: true;
  } | null;
  /** These come from Turso's platform API, and need level 12. */
  readonly organization?: string | undefined;
  readonly group?: string | undefined;
}

export const NO_RESTRICTIONS: Restrictions = {
  blockReads: false,
  blockWrites: false,
  blockReason: null,
  deleteProtection: false,
};

/** A compute node may act on a tenant's old state for this long after a change. */
export const TENANT_TERM_MS = 800;
export const MAX_BLOCK_REASON_CHARS = 500;
export const TOKEN_IDENTITY_CHARS = 20;
export const MAX_ORGANIZATION_CHARS = 100;

/** Returns the tenant of a name's value. Most names store none, and have the default. */
export function tenantOf(named: { readonly volume: VolumeId; readonly tenant?: Tenant | undefined }): Tenant {
  return named.tenant ?? { id: named.volume, tokens: null, ...NO_RESTRICTIONS };
}

/** Returns true if a client may reach the name's volume. `tenant` is absent unless its token is bound. */
export function isOfTenant(named: Parameters<typeof tenantOf>[0] | null, tenant?: VolumeId): boolean {
  return tenant === undefined || (named !== null && tenantOf(named).id === tenant);
}

/** Ends the tenant's bound tokens. Returns null if it has none. */
export function withNextGeneration({ tokens, ...tenant }: Tenant): Tenant | null {
  return tokens && { ...tenant, tokens: { ...tokens, generation: tokens.generation + 1 } };
}

/** Adds the revocations that another state of the same tenant has. */
export function withRevocationsOf(other: Tenant | undefined, tenant: Tenant): Tenant {
  const { tokens } = tenant;
  if (tokens === null || other?.tokens?.identity !== tokens.identity) return tenant;
  return {
    ...tenant,
    tokens: { ...tokens, generation: Math.max(tokens.generation, other.tokens.generation) },
  };
}

export function isRestricted(tenant: Restrictions | null): boolean {
  return tenant !== null && (tenant.blockReads || tenant.blockWrites || tenant.deleteProtection);
}

export function volumeProtected(name: string): TidemarkError {
  return new TidemarkError('VOLUME_PROTECTED', `volume '${name}' is protected against dropping`, {
    nextStep: `Run \`tidemark unprotect ${name}\` first.`,
  });
}

/** Throws VOLUME_PROTECTED. This is only an early check: the change of the name's register decides. */
export function requireUnprotected(named: {
  readonly name: string;
  readonly tenant?: Tenant | undefined;
}): void {
  if (named.tenant?.deleteProtection === true) throw volumeProtected(named.name);
}

export function tokenRevoked(name: string): TidemarkError {
  return new TidemarkError('UNAUTHORIZED', `the token was revoked, or its volume '${name}' was dropped`, {
    nextStep: 'Get a new token from its issuer.',
  });
}

export function tenantFields(tenant: Tenant): readonly unknown[] {
  const {
    id,
    tokens,
    blockReads,
    blockWrites,
    blockReason,
    deleteProtection,
    organization = '',
    group = '',
  } = tenant;
  const tokenFields = tokens && [tokens.identity, tokens.generation, ...(tokens.isGlobal ? [true] : [])];
  const groupFields = organization + group === '' ? [] : [organization, group];
  return [id, tokenFields, blockReads, blockWrites, blockReason, deleteProtection, ...groupFields];
}

export function readTenant(element: unknown, what: string): Tenant {
  const fields = new FieldReader(what, element);
  const tenant: Tenant = {
    id: fields.string('id', MAX_ID_CHARS) as VolumeId,
    tokens: fields.nullable('tokens', readTokens),
    blockReads: fields.bool('block reads'),
    blockWrites: fields.bool('block writes'),
    blockReason: fields.nullable('block reason', (reason, name) =>
      new FieldReader(name, [reason]).string('text', MAX_BLOCK_REASON_CHARS, 0),
    ),
    deleteProtection: fields.bool('delete protection'),
    ...((element as unknown[]).length > 6 && readGroup(fields)),
  };
  fields.end();
  return tenant;
}

function readGroup(fields: FieldReader): Pick<Tenant, 'organization' | 'group'> {
  const organization = fields.string('organization', MAX_ORGANIZATION_CHARS, 0);
  const group = fields.string('group', MAX_NAME_CHARS, 0);
  return { ...(organization !== '' && { organization }), ...(group !== '' && { group }) };
}

function readTokens(element: unknown, what: string): Tenant['tokens'] {
  const fields = new FieldReader(what, element);
  const tokens = {
    identity: fields.string('identity', MAX_ID_CHARS),
    generation: fields.int('generation', 0),
    ...((element as unknown[]).length > 2 && fields.bool('is global') && { isGlobal: true as const }),
  };
  fields.end();
  return tokens;
}
