/**
 * Translates Turso's platform API (docs/reference/turso-api.md) to the admin API. A key is the method and the path below
 * `/-/turso/v1/organizations/ORG/`. A route's `need` names its volumes for the audit log, and each admin route that
 * it calls checks its own roles as well.
 */
import type { GenericSchema, InferOutput } from 'valibot';
import type { VolumeId } from '../../../src/log/lsn.ts';
import { NO_RESTRICTIONS, type Restrictions } from '../../../src/register/tenant.ts';
import { lookUpAgain } from '../../timelines/same-tenant.ts';
import { mayRead } from '../access/require.ts';
import { parseBody } from '../admin/body.ts';
import { readJson } from '../admin/http.ts';
import { hideOwnVolume } from '../../volumes/own-names.ts';
import { type RouteContext, type RouteDeclaration, route } from '../admin/route.ts';
import { seedFromBackup } from './seed.ts';
import { hasBody } from '../transport/http-reply.ts';
import { callAdmin } from './admin-call.ts';
import {
  CONFIGURATION,
  LIST_QUERY,
  NEW_DATABASE,
  NO_QUERY,
  TOKEN_BODY,
  TOKEN_QUERY,
  USAGE_QUERY,
} from './requests.ts';

export const TURSO_ROUTES: Readonly<Record<string, RouteDeclaration>> = {
  'POST databases': route({
    what: 'creates a volume or a clone',
    need: { body: { name: 'branch' }, optional: { 'seed.name': 'read' } },
    body: NEW_DATABASE,
    forward: 'primary',
    handle: async (context) => {
      parseQuery(NO_QUERY, context);
      const { name, seed, size_limit: maxBytes } = context.body;
      if (seed != null) await hideOwnVolume({ node: context.node, name: seed.name });
      const source = seed?.timestamp == null ? seed?.name : `${seed.name}@${seed.timestamp}`;
      const { volume } = await (source === undefined
        ? callAdmin(context, 'POST /-/volumes', { body: { name, maxBytes } })
        : callAdmin(context, 'POST /-/clones', { body: { source, name, maxBytes, purpose: 'user' } }).catch(
            (error: unknown) => seedFromBackup(context, { source, name, maxBytes }, error),
          ));
      return { database: databaseOf(context, name, volume as VolumeId, NO_RESTRICTIONS) };
    },
  }),
  'GET databases': route({
    what: 'lists the volumes of users that the token may read',
    need: { anyToken: true },
    handle: async (context) => {
      parseQuery(LIST_QUERY, context);
      const databases = (await context.node.volumeList.all())
        .filter(({ name, purpose }) => purpose === 'user' && mayRead(context.client, name))
        .map((volume) => databaseOf(context, volume.name, volume.tenantId, volume));
      return { databases };
    },
  }),
  'GET databases/NAME': route({
    what: 'describes the volume',
    need: { volume: 'read' },
    precondition: hideOwnVolume,
    handle: async (context) => {
      const tenant = await context.node.tenant(context.name);
      return { database: databaseOf(context, context.name, tenant.id, tenant) };
    },
  }),
  'DELETE databases/NAME': route({
    what: 'drops the volume, even if it is in use',
    need: { volume: 'admin' },
    precondition: hideOwnVolume,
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
      const issued = await issue(context, 'POST /-/volumes/NAME/tokens');
      // A check beforehand would miss a copy that gets the name meanwhile.
      await hideOwnVolume(context);
      return issued;
    },
  }),
  'POST databases/NAME/auth/rotate': route({
    what: 'revokes all bound tokens of the volume',
    need: { volume: 'admin' },
    precondition: hideOwnVolume,
    handle: async (context) => {
      await callAdmin(context, 'DELETE /-/volumes/NAME/tokens');
      // The client parses every response as JSON.
      return {};
    },
  }),
  'POST groups/NAME/auth/tokens': route({
    what: 'issues a token for all volumes',
    need: { cluster: 'admin' },
    body: 'raw',
    handle: (context) => issue(context, 'POST /-/tokens'),
  }),
  'GET databases/NAME/usage': route({
    what: 'returns the usage of the volume',
    need: { volume: 'read' },
    precondition: hideOwnVolume,
    handle: async (context) => {
      const query = parseQuery(USAGE_QUERY, context);
      const report = await callAdmin(context, 'GET /-/volumes/NAME/usage', { query });
      const { tenantId: uuid, total, from, to, isComplete } = report;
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
    precondition: hideOwnVolume,
    handle: configurationOf,
  }),
  'PATCH databases/NAME/configuration': route({
    what: 'changes them',
    need: { volume: 'admin' },
    precondition: hideOwnVolume,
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

function databaseOf(
  context: RouteContext,
  name: string,
  tenantId: VolumeId,
  restrictions: Restrictions,
): object {
  return {
    Name: name,
    DbId: tenantId,
    // Applications put a scheme before it, so it keeps a port and, without a volume domain, the path.
    Hostname: context.volumeUrl(name).replace(/^\w+:\/\//, ''),
    group: 'default',
    regions: [],
    type: 'logical',
    database_type: 'libsql',
    version: context.identity.version,
    is_schema: false,
    sleeping: false,
    archived: false,
    ...restrictionFields(restrictions),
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

async function issue(
  context: RouteContext,
  adminRoute: 'POST /-/volumes/NAME/tokens' | 'POST /-/tokens',
): Promise<{ readonly jwt: string }> {
  const { expiration, authorization } = parseQuery(TOKEN_QUERY, context);
  if (hasBody(context.request)) parseBody(TOKEN_BODY, await readJson(context.request));
  const role = authorization === 'read-only' ? 'read' : 'schema';
  const { token } = await callAdmin(context, adminRoute, { body: { role, expiresInMs: expiration } });
  return { jwt: token };
}
