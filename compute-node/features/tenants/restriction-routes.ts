/** The admin routes for blocks and for protection against dropping (docs/operation/suspension.md). */
import * as v from 'valibot';
import { MAX_BLOCK_REASON_CHARS } from '../../../src/register/tenant.ts';
import { flag } from '../../server/admin/body.ts';
import { route } from '../../server/admin/route.ts';

/** The reason reaches the terminals and logs of clients, which may not escape it. */
const PLAIN_LINE = /^[^\p{Cc}\p{Cs}\p{Zl}\p{Zp}\u202a-\u202e\u2066-\u2069]*$/u;
export const blockReason = v.pipe(
  v.string('must be a string or null'),
  v.maxLength(MAX_BLOCK_REASON_CHARS, `must have at most ${MAX_BLOCK_REASON_CHARS} characters`),
  v.regex(PLAIN_LINE, 'must be one line of text without control characters'),
);
const FIELDS = {
  blockReads: v.optional(flag),
  blockWrites: v.optional(flag),
  blockReason: v.nullish(blockReason),
  deleteProtection: v.optional(flag),
};

export const RESTRICTION_ROUTES = {
  'GET /-/volumes/NAME/restrictions': route({
    what: 'returns the [blocks and the protection](../operation/suspension.md) of the volume',
    need: { volume: 'read' },
    present: true,
    handle: ({ node, name }) => node.features.tenants.restrictions.read(name),
  }),
  'PUT /-/volumes/NAME/restrictions': route({
    what: 'changes the blocks and the protection of the volume',
    need: { volume: 'admin' },
    body: v.object(FIELDS),
    handle: ({ node, name, body }) => node.features.tenants.restrictions.change(name, body),
  }),
};
