/** What blocks mean to the admin routes, and which changes of restrictions are accepted. */
import { expect, it } from 'vitest';
import { RESTRICTION_ROUTES } from '../../../../compute-node/features/tenants/restriction-routes.ts';
import { parseBody } from '../../../../compute-node/server/admin/body.ts';
import type { RouteContext } from '../../../../compute-node/server/admin/route.ts';
import { requireUnblocked } from '../../../../compute-node/server/admin/blocked-routes.ts';
import { ADMIN_ROUTES } from '../../../support/clients/routes.ts';
import { MemoryTenants, memoryBlocks } from '../../../support/compute/memory-blocks.ts';

/** The routes that neither show nor change a volume's data, and those of backups, replication and drops. V is volumes/NAME. */
const UNAFFECTED = {
  GET: `activity backup backups deployments deployments/NAME fingerprints global global/NAME insights level load machines me nodes operations pulse redundancy statements
    restores/NAME status topology tree usage volumes V/commits V/members V/moment V/restrictions V/settings V/snapshots V/timeline
    V/usage V/window`,
  POST: `backup-keys deployments/NAME/finish global/NAME global/NAME/detach global/NAME/link global/NAME/promote
    global/NAME/switchover global/NAME/verify level load machines/NAME/restart nodes nodes/NAME/drain nodes/NAME/replace scrub
    statements/NAME/kill tokens usage volumes V/backup V/binding V/close V/dropped V/failover V/members V/settings V/tokens
    V/verify-backup`,
  PUT: 'global/NAME/copy V/expiry V/group V/restrictions V/settings V/window',
  DELETE: 'compute-nodes/NAME nodes/NAME V V/tokens',
};

it('has every route either declare its accesses, or in the list of unaffected ones', () => {
  const unaffected = Object.entries(UNAFFECTED).flatMap(([method, paths]) =>
    paths.split(/\s+/).map((path) => `${method} /-/${path.replace('V', 'volumes/NAME')}`),
  );
  expect(
    Object.entries(ADMIN_ROUTES)
      .filter(([route, { accesses }]) => (accesses !== undefined) === unaffected.includes(route))
      .map(([route]) => route),
  ).toEqual([]);
});

it('names only fields that the routes have', () => {
  for (const [route, { body, accesses = {} }] of Object.entries(ADMIN_ROUTES)) {
    const fields = [
      ...route.split('/'),
      ...Object.keys((body as { entries?: object } | undefined)?.entries ?? {}),
    ];
    expect(fields, route).toEqual(expect.arrayContaining(Object.keys(accesses)));
  }
});

it('lets only an administrator export a blocked volume', async () => {
  const tenants = new MemoryTenants();
  tenants.set('acme', { blockReads: true });
  const exportAs = (role: string) => {
    const context = {
      node: { blocks: memoryBlocks(tenants) },
      client: { grants: [{ volumes: 'acme', role }] },
      name: 'acme@-1s',
    };
    return requireUnblocked(ADMIN_ROUTES['GET /-/volumes/NAME/database'], context as unknown as RouteContext);
  };
  await exportAs('admin');
  await expect(exportAs('branch')).rejects.toMatchObject({ code: 'VOLUME_BLOCKED' });
});

it.each([
  { blockReads: 'true' },
  { deleteProtection: null },
  ...[7, 'x'.repeat(501), 'a\r\nb', '\u001b[2J', '\u009b', '\u202e', '\ud800'].map((blockReason) => ({
    blockReason,
  })),
])('refuses the bad change %#, and names its field', (json) => {
  const { body } = RESTRICTION_ROUTES['PUT /-/volumes/NAME/restrictions'];
  expect(() => parseBody(body!, json as never)).toThrow(`"${Object.keys(json)[0]}"`);
});
