/** A bound token reads the past only if it was created with that right. */
import type { IncomingMessage } from 'node:http';
import { expect, it } from 'vitest';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import { ANONYMOUS_CLIENT } from '../../../../../compute-node/server/access/caller.ts';
import { boundClaimsOf, boundRightsOf } from '../../../../../compute-node/server/access/claims.ts';
import { requireVolume } from '../../../../../compute-node/server/access/require.ts';
import { requireHistoryFor } from '../../../../../compute-node/server/admin/blocked-routes.ts';

const [PRESENT, PAST] = [false, true].map((history) => {
  const claims = boundClaimsOf({ name: 'acme', identity: 'i', generation: 0 }, 'write', history);
  return { ...ANONYMOUS_CLIENT, ...boundRightsOf(claims.tidemark_bound) };
});

it('opens a point in time only with the right', () => {
  expect(() => requireVolume(PRESENT!, 'read', 'acme@-1h')).toThrow('only the present');
  requireVolume(PRESENT!, 'read', 'acme');
  for (const client of [PAST!, ANONYMOUS_CLIENT]) requireVolume(client, 'read', 'acme@-1h');
});

it.each([
  ['changes', true],
  ['changes?snapshot=true', true],
  ['database', true],
  ['changes?from=-1h', false],
  ['moment?at=-1h', false],
  ['log', false],
])('serves %s without the right: %s', (path, isServed) => {
  const call = ROUTE_TABLE.readCall({ method: 'GET', url: `/-/volumes/acme/${path}` } as IncomingMessage);
  requireHistoryFor(PAST!, call);
  if (isServed) requireHistoryFor(PRESENT!, call);
  else expect(() => requireHistoryFor(PRESENT!, call)).toThrow('only the present');
});
