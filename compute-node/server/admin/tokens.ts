/** The admin route that issues tokens. It requires `admin`, which no bound token has. */
import * as v from 'valibot';
import { EVERY_VOLUME, METRICS_ROLE, ROLES } from '../../../src/access/roles.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { claimsOf, METRICS_CLAIMS } from '../access/claims.ts';
import type { TokenIssuer } from '../access/token-issuer.ts';
import { oneOf, text } from './body.ts';
import { type Identity, route } from './route.ts';

const MAX_LIFETIME_MS = 100 * 366 * 86_400_000;
const LIFETIME = 'must be a whole number of milliseconds from 1 second to 100 years, or null for no expiry';
/** A token must fit into an HTTP header. */
const MAX_SUBJECT_CHARS = 256;

export const TOKEN_REQUEST = {
  expiresInMs: v.nullish(
    v.pipe(
      v.number(LIFETIME),
      v.integer(LIFETIME),
      v.minValue(1_000, LIFETIME),
      v.maxValue(MAX_LIFETIME_MS, LIFETIME),
    ),
  ),
  subject: v.nullish(
    v.pipe(text, v.maxLength(MAX_SUBJECT_CHARS, `must have at most ${MAX_SUBJECT_CHARS} characters`)),
  ),
};
/** A misspelt field must not give a token that lasts longer or covers more volumes than intended. */
export const UNKNOWN_TOKEN_FIELD =
  'is unknown; the fields are "role", "expiresInMs", "subject" and, for one volume, "history"';

export const TOKEN_ROUTES = {
  'POST /-/tokens': route({
    what: 'issues a token for all volumes, which cannot be revoked',
    need: { cluster: 'admin' },
    body: v.strictObject(
      { role: v.nullish(oneOf([...ROLES, METRICS_ROLE] as const), 'read'), ...TOKEN_REQUEST },
      UNKNOWN_TOKEN_FIELD,
    ),
    handle: ({ identity, client, body: { role, ...request } }) => {
      const rights = role === METRICS_ROLE ? METRICS_CLAIMS : claimsOf([{ volumes: EVERY_VOLUME, role }]);
      return issuerOf(identity).issue(client, rights, request);
    },
  }),
};

export function issuerOf({ tokenIssuer }: Identity): TokenIssuer {
  if (tokenIssuer != null) return tokenIssuer;
  throw badRequest('this compute node has no key with which to sign tokens', {
    nextStep:
      'Create one with `tidemark token keygen`, and start every compute node with --token-signing-key FILE.',
  });
}
