/** The admin routes that issue and revoke bound tokens. They require `admin`, which no bound token has. */
import * as v from 'valibot';
import { BOUND_ROLES } from '../../../src/access/binding.ts';
import { boundClaimsOf } from '../../server/access/claims.ts';
import { groupName, offByDefault, oneOf, organizationName } from '../../server/admin/body.ts';
import { route } from '../../server/admin/route.ts';
import { issuerOf, TOKEN_REQUEST, UNKNOWN_TOKEN_FIELD } from '../../server/admin/tokens.ts';

export const BOUND_TOKEN_ROUTES = {
  'POST /-/volumes/NAME/tokens': route({
    what: 'issues a [bound token](../operation/access.md#tokens-that-can-be-revoked)',
    need: { volume: 'admin' },
    body: v.strictObject(
      { role: v.nullish(oneOf(BOUND_ROLES), 'read'), history: offByDefault, ...TOKEN_REQUEST },
      UNKNOWN_TOKEN_FIELD,
    ),
    handle: async ({ node, identity, client, name, body }) =>
      issuerOf(identity).issue(
        client,
        boundClaimsOf(await node.tokens.bind(name), body.role, body.history),
        body,
      ),
  }),
  'POST /-/volumes/NAME/binding': route({
    what: 'returns what the holder of a key signs to make a bound token',
    need: { volume: 'admin' },
    handle: ({ node, name }) => node.tokens.bind(name),
  }),
  'PUT /-/volumes/NAME/group': route({
    what: 'puts the volume into a [group](turso-api.md#groups)',
    need: { volume: 'admin' },
    body: v.object({ group: v.nullable(groupName), organization: v.optional(organizationName) }),
    handle: async ({ node, name, body: { group, organization } }) => ({
      name,
      group,
      areTokensRevoked: await node.tokens.groups.assign(name, group, organization),
    }),
  }),
  'DELETE /-/volumes/NAME/tokens': route({
    what: 'revokes all bound tokens of the volume',
    need: { volume: 'admin' },
    handle: async ({ node, name }) => {
      await node.tokens.revoke(name);
      return { name };
    },
  }),
};
