/**
 * Serves the routes of a table: checks the client's roles, validates the body, runs the handler and proxies
 * the request where the route says so. An error is `{code, message, nextStep}`, with the status from
 * error-codes.ts.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import * as v from 'valibot';
import { hasCodeIn, RESET_UNDER_READ } from '../../../src/base/retry-codes.ts';
import { refuseUnknown } from '../../../src/base/unknown-names.ts';
import { requireRecipient } from '../../cluster/io/compute-node-request.ts';
import type { ComputeNode } from '../../node.ts';
import { type AccessClient, ANONYMOUS_CLIENT } from '../access/caller.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { hasBody } from '../transport/http-reply.ts';
import { requireCopyRights, requireRoles } from './access.ts';
import { atPrimary, type ProxyToPrimary } from './at-primary.ts';
import { parseBody, refuseUnknownFields } from './body.ts';
import { readJson, sendJson } from './http.ts';
import type { RouteTable } from './route-table.ts';
import { type Identity, type RouteContext, type RouteDeclaration, Streamed } from './route.ts';
import { urlInDomain, type VolumeDomain } from '../../../src/access/volume-domain.ts';
import { requireHistoryFor, whilePermitted } from './blocked-routes.ts';

const NO_FIELDS = v.object({});

/** `proxy` proxies the request to another compute node. It is null if there are none. */
type AdminHandler = (
  request: IncomingMessage,
  response: ServerResponse,
  proxy?: ProxyToPrimary | null,
  client?: AccessClient,
) => Promise<void>;

/** Returns the handler of the admin API. The server turns its exceptions into error responses. */
export function adminHandler(
  table: RouteTable,
  node: ComputeNode,
  identity: Identity,
  volumeDomain: VolumeDomain | null = null,
  publicUrl: string | null = null,
): AdminHandler {
  const volumeUrl = (name: string): string =>
    urlInDomain(volumeDomain, name) ?? `${publicUrl ?? identity.url.replace(/\/$/, '')}/${encodeURI(name)}/`;
  return async (request, response, proxy = null, client = ANONYMOUS_CLIENT) => {
    requireRecipient(request, node.incarnation);
    const { route, declaration, name, part, search, isOfOtherApi } = table.readCall(request);
    const isChange = request.method !== 'GET';
    if (!isOfOtherApi && (isChange || declaration.query !== undefined))
      refuseUnknown(search.keys(), declaration.query ?? [], `${route} has no parameter`);
    // A route without fields must not ignore a "dryRun" either.
    const hasStrayBody = isChange && declaration.body === undefined && hasBody(request);
    const { json, body } = await admitCall(
      hasStrayBody ? { ...declaration, body: NO_FIELDS } : declaration,
      { node, client, name, part, search },
      () => readJson(request, hasStrayBody || declaration.isBodyOptional),
    );
    requireHistoryFor(client, { declaration, search, isOfOtherApi });
    const isOwn = search.get('own') === 'true';
    const handle = async (signal: AbortSignal): Promise<void> => {
      const result = await declaration.handle({
        node,
        identity,
        volumeUrl,
        client,
        routes: table.routes,
        name,
        part,
        search,
        isOwn,
        body,
        request,
        signal,
      });
      if (result instanceof Streamed) await result.send(response, signal);
      else sendJson(response, declaration.status ?? 200, result);
    };
    const attempt = (): Promise<void> => whilePermitted(declaration, { node, client, name, body }, handle);
    const isRead = !isChange || declaration.isRead;
    const respond = (): Promise<void> =>
      attempt().catch((error: unknown) => {
        if (!isRead || response.headersSent || !hasCodeIn(error, RESET_UNDER_READ)) throw error;
        return attempt();
      });
    if (declaration.forward !== 'primary') return respond();
    // The primary gets the body as the client sent it, without defaults that an older release would not know.
    const isEmptyPost = request.method === 'POST' && declaration.body === undefined;
    return atPrimary({ request, response, proxy }, isEmptyPost ? {} : json, respond);
  };
}

/** Checks the client's roles, the route's precondition and the body. Returns the body as sent and as validated. */
export async function admitCall(
  declaration: RouteDeclaration,
  { node, client, name, part, search }: Pick<RouteContext, 'node' | 'client' | 'name' | 'part' | 'search'>,
  readBody: () => Promise<JsonObject>,
): Promise<{ readonly json: JsonObject | null; readonly body: unknown }> {
  await requireRoles(client, declaration.need, { name, search }, readBody);
  const schema = declaration.body === 'raw' ? undefined : declaration.body;
  const json = schema === undefined ? null : await readBody();
  await declaration.precondition?.({ node, name, part });
  await requireCopyRights({ node, client, name, search }, declaration.need, json ?? {});
  if (schema === undefined || json === null) return { json, body: undefined };
  refuseUnknownFields(schema, json);
  return { json, body: parseBody(schema, json) };
}
