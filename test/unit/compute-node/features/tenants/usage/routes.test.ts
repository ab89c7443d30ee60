/** Who may see which tenants' usage. */
import { expect, it } from 'vitest';
import { ANONYMOUS_CLIENT } from '../../../../../../compute-node/server/access/caller.ts';
import type { RouteContext } from '../../../../../../compute-node/server/admin/route.ts';
import { USAGE_ROUTES } from '../../../../../../compute-node/features/tenants/usage/routes.ts';
import { CopyRights } from '../../../../../../compute-node/rights/copy-rights.ts';
import type { UsagePageRequest } from '../../../../../../compute-node/features/tenants/usage/usage.ts';

const clock = { nowMs: Date.now };
const copies = new CopyRights({ listing: { names: { list: async () => [] } } } as never);
const usage = {
  report: () => ({ isComplete: true }),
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
    const search = new URLSearchParams('partial=true');
    const context = {
      node: { features: { tenants: { usage } }, clock, copies },
      client,
      name: 'acme',
      search,
    } as unknown as RouteContext;
    expect(await USAGE_ROUTES['GET /-/usage'].handle(context)).toEqual({
      names,
      dropped,
      coversPattern: volumes === '*',
    });
    search.set('tenant', 'earlier');
    const report = () => USAGE_ROUTES['GET /-/volumes/NAME/usage'].handle(context);
    if (dropped === 'shown') expect(await report()).toEqual({ isComplete: true });
    else await expect(report).rejects.toThrow("requires the role 'admin'");
  },
);

it.each(['GET /-/usage', 'GET /-/volumes/NAME/usage'] as const)(
  '%s refuses a misspelled parameter',
  async (route) => {
    const search = new URLSearchParams('form=2027-01-01');
    const context = {
      node: { features: { tenants: { usage } }, clock, copies },
      client: ANONYMOUS_CLIENT,
      search,
    } as unknown as RouteContext;
    await expect(async () => USAGE_ROUTES[route].handle(context)).rejects.toThrow(
      '"form" is not one of from, to',
    );
  },
);

it.each([
  ['GET /-/usage', '', { omittedTenants: 1 }, 'leave out dropped volumes'],
  ['GET /-/usage', 'pattern=a*', {}, "a role on 'a*'"],
  ['GET /-/usage', '', { isComplete: false, missingNodes: ['two'] }, 'missing: two'],
  ['GET /-/volumes/NAME/usage', '', { isComplete: false, missingNodes: ['two'] }, 'missing: two'],
] as const)('%s?%s fails for an incomplete bill: %j', async (route, query, lack, words) => {
  const ask = (text: string, differences: object) => {
    const report = () => ({ isComplete: true, omittedTenants: 0, ...differences });
    return USAGE_ROUTES[route].handle({
      node: { features: { tenants: { usage: { report, page: report } } }, clock, copies },
      client: { grants: [{ volumes: 'ac*', role: 'read' }] },
      search: new URLSearchParams(text),
    } as unknown as RouteContext);
  };
  const error = await Promise.resolve(ask(query, lack)).catch((thrown) => thrown);
  expect(`${error.message} ${error.nextStep}`).toContain(words);
  expect(await ask(`${query}&partial=true`, lack)).toMatchObject(lack);
  expect(await ask(query.replace('a*', 'acme-*'), {})).toMatchObject({ isComplete: true });
});
