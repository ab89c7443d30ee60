/**
 * The admin routes that report usage. The role `admin` on a name shows its dropped tenants. A token that is bound to
 * one tenant learns nothing of the others. An incomplete report fails, unless the request has `partial=true`.
 */
import * as v from 'valibot';
import { DEFAULT_PAGE_ENTRIES, readPageRequest } from '../../../../src/access/paging.ts';
import { covers, EVERY_VOLUME, matchesVolume, roleAt } from '../../../../src/access/roles.ts';
import { badRequest, TidemarkError } from '../../../../src/base/errors.ts';
import type { VolumeId } from '../../../../src/log/lsn.ts';
import type { UsageCompleteness } from './cluster-flush.ts';
import { parseRange, type UsageRange } from './range.ts';
import { SessionError } from '../../../session/errors.ts';
import { requireCluster, requireVolume } from '../../../server/access/require.ts';
import { text } from '../../../server/admin/body.ts';
import { flagParameter } from '../../../server/admin/http.ts';
import { route } from '../../../server/admin/route.ts';

export const USAGE_ROUTES = {
  'GET /-/volumes/NAME/usage': route({
    what: 'returns its usage',
    need: { volume: 'read', mayBeFree: true },
    present: true,
    handle: async ({ node, client, name, search }) => {
      const tenantId = search.get('tenant') as VolumeId | null;
      if (tenantId !== null) {
        if (client.binding === undefined) requireVolume(client, 'admin', name);
        else requireCluster(client, 'admin');
      }
      const range = rangeIn(search, ['tenant'], node.clock.nowMs());
      return requireComplete(search, await node.features.tenants.usage.report(name, range, tenantId));
    },
  }),
  'GET /-/usage': route({
    what: 'lists the usage of the volumes that the token may read',
    need: { anyToken: true },
    handle: async ({ node, client: { grants, binding }, search }) => {
      const { pattern = EVERY_VOLUME, after, limit = DEFAULT_PAGE_ENTRIES } = readPageRequest(search) ?? {};
      const isReadable = await node.copies.readable(grants);
      const page = await node.features.tenants.usage.page({
        range: rangeIn(search, ['pattern', 'limit', 'after', 'all'], node.clock.nowMs()),
        isWanted: (name) => matchesVolume(pattern, name) && isReadable(name),
        includesDropped: binding === undefined,
        hidesDropped: (name) => !covers(roleAt(grants, name), 'admin'),
        includesAuxiliary: flagParameter(search, 'all') ?? !pattern.includes('*'),
        after: after?.name ?? null,
        limit,
      });
      // A grant that matches the pattern as a text matches every name that the pattern does.
      const coversPattern = roleAt(grants, pattern) !== null;
      if (page.omittedTenants > 0) refusePartial(search, 'dropped volumes', 'the role admin on their names');
      if (!coversPattern && search.has('pattern'))
        refusePartial(search, 'the volumes that the token may not read', `a role on '${pattern}'`);
      return requireComplete(search, { ...page, coversPattern });
    },
  }),
  'POST /-/usage': route({
    what: 'makes this compute node store the usage that it has counted',
    need: { cluster: 'admin' },
    body: v.object({ volume: v.nullish(text) }),
    audit: false,
    handle: async ({ node, body }) => ({
      isFlushed: await node.features.tenants.usage.flush(body.volume ?? null),
    }),
  }),
};

const OR_PARTIAL = 'or accept an incomplete report with --partial (partial=true in the admin API)';

function refusePartial(search: URLSearchParams, omitted: string, needed: string): void {
  if (flagParameter(search, 'partial') === true) return;
  const nextStep = `use a token with ${needed}, ${OR_PARTIAL}`;
  throw new SessionError('FORBIDDEN', `the usage would leave out ${omitted}`, nextStep);
}

function requireComplete<Report extends UsageCompleteness>(search: URLSearchParams, report: Report): Report {
  if (report.isComplete || flagParameter(search, 'partial') === true) return report;
  throw new TidemarkError(
    'UNAVAILABLE',
    `the latest usage on these compute nodes may be missing: ${report.missingNodes.join(', ')}`,
    { nextStep: `Retry when they respond or have been gone for five minutes, ${OR_PARTIAL}.` },
  );
}

/** Refuses unknown parameters, because ignoring a misspelled one would bill another period or tenant. */
function rangeIn(search: URLSearchParams, others: readonly string[], nowMs: number): UsageRange {
  const known = ['from', 'to', 'partial', ...others];
  for (const name of search.keys())
    if (!known.includes(name))
      throw badRequest(`the parameter "${name.slice(0, 80)}" is not one of ${known.join(', ')}`);
  return parseRange(search.get('from'), search.get('to'), nowMs);
}
