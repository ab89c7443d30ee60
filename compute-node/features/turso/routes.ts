/**
 * Translates Turso's platform API (docs/reference/turso-api.md) to the admin API. A key is the method and the path below
 * `/-/turso/v1/organizations/ORG/`. A route's `need` names its volumes for the audit log, and each admin route that
 * it calls checks its own roles as well.
 */
import type { GenericSchema, InferOutput } from 'valibot';
import type { BoundRole, Group } from '../../../src/access/binding.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { NO_RESTRICTIONS, type Restrictions, type Tenant } from '../../../src/register/tenant.ts';
import { lookUpAgain } from '../../timelines/same-tenant.ts';
import { hideOwnVolume } from '../../volumes/own-names.ts';
import { groupClaimsOf } from '../../server/access/claims.ts';
import { parseBody } from '../../server/admin/body.ts';
import { readJson } from '../../server/admin/http.ts';
import { type RouteContext, type RouteDeclaration, route } from '../../server/admin/route.ts';
import { issuerOf } from '../../server/admin/tokens.ts';
import { hasBody } from '../../server/transport/http-reply.ts';
import { callAdmin } from './admin-call.ts';
import {
  CONFIGURATION,
  GROUP_FILTER,
  NEW_DATABASE,
  NO_QUERY,
  TOKEN_BODY,
  TOKEN_QUERY,
  USAGE_QUERY,
} from './requests.ts';
import { seedFromBackup } from './seed.ts';

export const TURSO_ROUTES: Readonly<Record<string, RouteDeclaration>> = {
  'POST databases': route({
    what: 'creates a volume or a clone',
    need: { body: { name: 'branch' }, optional: { 'seed.name': 'read' } },
    body: NEW_DATABASE,
    forward: 'primary',
    handle: async (outer) => {
      parseQuery(NO_QUERY, outer);
      const context = { ...outer, newTenant: newTenantOf(outer) };
      const { name, seed, size_limit: maxBytes } = context.body;
      if (seed != null) await requireDatabase({ ...context, name: seed.name });
      const source = seed?.timestamp == null ? seed?.name : `${seed.name}@${seed.timestamp}`;
      const { volume } = await (source === undefined
        ? callAdmin(context, 'POST /-/volumes', { body: { name, maxBytes } })
        : callAdmin(context, 'POST /-/clones', { body: { source, name, maxBytes, purpose: 'user' } }).catch(
            (error: unknown) => seedFromBackup(context, { source, name, maxBytes }, error),
          ));
      return {
        database: databaseOf(context, name, volume as VolumeId, { ...NO_RESTRICTIONS, ...context.newTenant }),
      };
    },
  }),
  'GET databases': route({
    what: 'lists the volumes of users that the token may read',
    need: { anyToken: true },
    handle: async (context) => {
      const { group } = parseQuery(GROUP_FILTER, context);
      const { level } = context.node.directory;
      if (group !== undefined) level.requireNewFormats('a group');
      const isReadable = await context.node.copies.readable(context.client.grants);
      const databases = (await context.node.volumeList.all())
        .filter(({ name, purpose }) => purpose === 'user' && isReadable(name))
        .filter((volume) => !level.hasNewFormats || volume.organization === context.part)
        .filter((volume) => group === undefined || volume.group === group)
        .map((volume) => databaseOf(context, volume.name, volume.tenantId, volume));
      return { databases };
    },
  }),
  'GET databases/NAME': route({
    what: 'describes the volume',
    need: { volume: 'read' },
    precondition: requireDatabase,
    handle: async (context) => {
      const tenant = await context.node.tenant(context.name);
      return { database: databaseOf(context, context.name, tenant.id, tenant) };
    },
  }),
  'DELETE databases/NAME': route({
    what: 'drops the volume, even if it is in use',
    need: { volume: 'admin' },
    precondition: (context) => requireDatabase(context, { isDeleting: true }),
    forward: 'primary',
    handle: async (context) => {
      parseQuery(NO_QUERY, context);
      const { name } = await callAdmin(context, 'DELETE /-/volumes/NAME', { query: { force: true } });
      return { database: name };
    },
  }),
  'POST databases/NAME/auth/tokens': route({
    what: 'issues a bound token',
    need: { volume: 'admin' },
    body: 'raw',
    handle: async (context) => {
      const body = await tokenRequestOf(context);
      const { token } = await callAdmin(context, 'POST /-/volumes/NAME/tokens', { body });
      // A check beforehand would miss a copy that gets the name meanwhile.
      await requireDatabase(context);
      return { jwt: token };
    },
  }),
  'POST databases/NAME/auth/rotate': route({
    what: 'revokes all bound tokens of the volume',
    need: { volume: 'admin' },
    precondition: requireDatabase,
    handle: async (context) => {
      parseQuery(NO_QUERY, context);
      await callAdmin(context, 'DELETE /-/volumes/NAME/tokens');
      // The client parses every response as JSON.
      return {};
    },
  }),
  'POST groups/NAME/auth/tokens': route({
    what: 'issues a token for the volumes of the group',
    need: { cluster: 'admin' },
    body: 'raw',
    handle: async (context) => {
      const { node, identity, client } = context;
      const [request, group, issuer] = [await tokenRequestOf(context), groupOf(context), issuerOf(identity)];
      const claims = groupClaimsOf({
        ...group,
        key: await node.tokens.groups.key(group),
        role: request.role,
      });
      return { jwt: (await issuer.issue(client, claims, request)).token };
    },
  }),
  'POST groups/NAME/auth/rotate': route({
    what: 'revokes the tokens of the group and of its volumes',
    need: { cluster: 'admin' },
    handle: async (context) => {
      parseQuery(NO_QUERY, context);
      await context.node.tokens.groups.revoke(groupOf(context));
      return {};
    },
  }),
  'GET databases/NAME/usage': route({
    what: 'returns the usage of the volume',
    need: { volume: 'read' },
    precondition: requireDatabase,
    handle: async (context) => {
      const query = parseQuery(USAGE_QUERY, context);
      const report = await callAdmin(context, 'GET /-/volumes/NAME/usage', { query });
      const { tenantId: uuid, total, from, to, isComplete } = report;
      if (total.storageBytes === null && Date.parse(to) > context.node.clock.nowMs())
        throw new TidemarkError('UNAVAILABLE', 'the database could not be measured in time', {
          nextStep: 'Retry.',
        });
      const usage = {
        rows_read: total.rowsRead,
        rows_written: total.rowsWritten,
        storage_bytes: total.storageBytes ?? 0,
        statements: total.statements,
      };
      // Turso's reference calls the sum `total`, and the types of its client call it `usage`.
      return {
        database: {
          uuid,
          instances: [{ uuid, usage }],
          total: usage,
          usage,
          from,
          to,
          is_complete: isComplete,
        },
      };
    },
  }),
  'GET databases/NAME/configuration': route({
    what: 'returns the maximum size, the blocks and the protection',
    need: { volume: 'read' },
    precondition: requireDatabase,
    handle: configurationOf,
  }),
  'PATCH databases/NAME/configuration': route({
    what: 'changes them',
    need: { volume: 'admin' },
    precondition: requireDatabase,
    body: CONFIGURATION,
    handle: async (context) => {
      parseQuery(NO_QUERY, context);
      const { body, node, name } = context;
      const named = await node.directory.lookup(name);
      const restrictions = {
        blockReads: body.block_reads,
        blockWrites: body.block_writes,
        blockReason: body.block_reason,
        deleteProtection: body.delete_protection,
      };
      await callAdmin(context, 'PUT /-/volumes/NAME/restrictions', { body: restrictions });
      // A block waits for all compute nodes.
      if (named !== null) await lookUpAgain(node.directory, named);
      if (body.size_limit !== undefined)
        await callAdmin(context, 'PUT /-/volumes/NAME/settings', { body: { maxBytes: body.size_limit } });
      return configurationOf(context);
    },
  }),
};

function parseQuery<Schema extends GenericSchema>(
  schema: Schema,
  { search }: RouteContext,
): InferOutput<Schema> {
  return parseBody(schema, Object.fromEntries(search));
}

/**
 * Rejects with VOLUME_NOT_FOUND if the volume is one of Tidemark's own, or another organization's. One that is in no
 * organization can be used by its name, but not deleted. Before level 12, no volume can have one.
 */
async function requireDatabase(
  context: Pick<RouteContext, 'node' | 'name' | 'part'>,
  { isDeleting = false } = {},
): Promise<void> {
  const { node, name, part: organization } = context;
  const [tenant] = await Promise.all([node.directory.tenants.read(name), hideOwnVolume(context)]);
  if (isDeleting && tenant != null && tenant.organization === undefined && node.directory.level.hasNewFormats)
    throw badRequest(`volume '${name}' is in no organization, so this API does not delete it`, {
      nextStep: `Run \`tidemark drop ${name}\`, or first \`tidemark volumes set ${name} --group ${organization}/default\`.`,
    });
  if ((tenant?.organization ?? organization) === organization) return;
  throw new TidemarkError('VOLUME_NOT_FOUND', `organization '${organization}' has no database '${name}'`, {
    nextStep: 'Use the organization with which the database was created.',
  });
}

/** Before level 12, a request that names no group gets a database without one. */
function newTenantOf({
  node,
  part,
  body,
}: RouteContext<InferOutput<typeof NEW_DATABASE>>): Partial<Tenant> | undefined {
  if (body.group != null && body.group_id != null)
    throw badRequest('"group" and "group_id" exclude each other');
  const group = body.group ?? body.group_id;
  const { level } = node.directory;
  if (group) level.requireNewFormats('a group');
  if (!level.hasNewFormats) return undefined;
  return { organization: part, ...(group !== '' && { group: group ?? 'default' }) };
}

function groupOf({ name, part }: RouteContext): Group {
  parseBody(GROUP_FILTER, { group: name });
  return { organization: part, group: name };
}

function databaseOf(
  context: RouteContext,
  name: string,
  tenantId: VolumeId,
  tenant: Restrictions & Pick<Tenant, 'group'>,
): object {
  return {
    Name: name,
    DbId: tenantId,
    // Applications put a scheme before it, so it keeps a port and, without a volume domain, the path.
    Hostname: context.volumeUrl(name).replace(/^\w+:\/\//, ''),
    group: tenant.group ?? '',
    regions: [],
    type: 'logical',
    database_type: 'libsql',
    version: context.identity.version,
    is_schema: false,
    sleeping: false,
    archived: false,
    ...restrictionFields(tenant),
  };
}

function restrictionFields({ blockReads, blockWrites, blockReason, deleteProtection }: Restrictions): object {
  return {
    allow_attach: false,
    block_reads: blockReads,
    block_writes: blockWrites,
    ...(blockReason !== null && { block_reason: blockReason }),
    delete_protection: deleteProtection,
  };
}

async function configurationOf(context: RouteContext): Promise<object> {
  const [{ maxBytes }, restrictions] = await Promise.all([
    callAdmin(context, 'GET /-/volumes/NAME/settings'),
    callAdmin(context, 'GET /-/volumes/NAME/restrictions'),
  ]);
  return { size_limit: String(maxBytes ?? 0), ...restrictionFields(restrictions) };
}

async function tokenRequestOf(
  context: RouteContext,
): Promise<{ readonly role: BoundRole; readonly expiresInMs: number | null | undefined }> {
  const { expiration, authorization } = parseQuery(TOKEN_QUERY, context);
  if (hasBody(context.request)) parseBody(TOKEN_BODY, await readJson(context.request));
  return { role: authorization === 'read-only' ? 'read' : 'schema', expiresInMs: expiration };
}
