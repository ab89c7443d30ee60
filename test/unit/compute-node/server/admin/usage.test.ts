/** Who may see which tenants' usage. */
import { expect, it } from 'vitest';
import { ANONYMOUS_CLIENT } from '../../../../../compute-node/server/access/caller.ts';
import type { RouteContext } from '../../../../../compute-node/server/admin/route.ts';
import { USAGE_ROUTES } from '../../../../../compute-node/server/admin/usage.ts';
import type { UsagePageRequest } from '../../../../../compute-node/features/tenants/usage/usage.ts';

const clock = { nowMs: Date.now };
const usage = {
  report: () => 'report',
  page: ({ isWanted, includesDropped, hidesDropped }: UsagePageRequest) => ({
    names: ['acme', 'other'].filter(isWanted),
    dropped: !includesDropped ? 'secret' : hidesDropped?.('acme') ? 'counted' : 'shown',
  }),
};

it.each([
  ['*', 'admin', ['acme', 'other'], 'shown', undefined],
  ['*', 'read', ['acme', 'other'], 'counted', undefined],
  ['ac*', 'admin', ['acme'], 'shown', undefined],
  ['acme', 'write', ['acme'], 'secret', { name: 'acme' }],
])(
  'on %s, the role %s sees %j, and dropped tenants are %s',
  async (volumes, role, names, dropped, binding) => {
    const client = { ...ANONYMOUS_CLIENT, grants: [{ volumes, role }], binding };
    const search = new URLSearchParams();
    const context = { node: { usage, clock }, client, name: 'acme', search } as unknown as RouteContext;
    expect(await USAGE_ROUTES['GET /-/usage'].handle(context)).toEqual({
      names,
      dropped,
      coversPattern: volumes === '*',
    });
    search.set('tenant', 'earlier');
    const report = () => USAGE_ROUTES['GET /-/volumes/NAME/usage'].handle(context);
    if (dropped === 'shown') expect(report()).toBe('report');
    else expect(report).toThrow("requires the role 'admin'");
  },
);

it.each(['GET /-/usage', 'GET /-/volumes/NAME/usage'] as const)(
  '%s refuses a misspelled parameter',
  async (route) => {
    const search = new URLSearchParams('form=2027-01-01');
    const context = { node: { usage, clock }, client: ANONYMOUS_CLIENT, search } as unknown as RouteContext;
    await expect(async () => USAGE_ROUTES[route].handle(context)).rejects.toThrow(
      '"form" is not one of from, to',
    );
  },
);
