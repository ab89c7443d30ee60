/** A request that changes something is refused if it has a field or a parameter that its route does not know. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { GLOBAL_ROUTES } from '../../../../../compute-node/features/global/server/routes.ts';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { refuseUnknownFields } from '../../../../../compute-node/server/admin/body.ts';
import { adminHandler } from '../../../../../compute-node/server/admin/handler.ts';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';
import { ADMIN_ROUTES } from '../../../../support/clients/routes.ts';
import { memoryBlocks } from '../../../../support/compute/memory-blocks.ts';

let server: TestServer;

beforeAll(async () => {
  // A handler that ran would fail on this node, with another error.
  const node = {
    features: { backup: {} },
    members: () => {},
    blocks: memoryBlocks(),
    level: { raise: () => ({ level: 1 }) },
  };
  const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };
  server = await startTestServer({
    admin: adminHandler(ROUTE_TABLE, node as unknown as ComputeNode, identity),
  });
});

afterAll(() => server.close());

async function send(route: string, body?: object | string): Promise<unknown> {
  const [method, path] = route.replaceAll('NAME', 'main').split(' ') as [string, string];
  const text = typeof body === 'object' ? JSON.stringify(body) : (body ?? null);
  return (await fetch(server.url + path, { method, body: text })).json();
}

const refusal = (message: string) => ({ code: 'BAD_REQUEST', message: expect.stringContaining(message) });
const LINK = 'POST /-/global/NAME/link';
const CHANGES = Object.entries(ADMIN_ROUTES).filter(([route]) => !route.startsWith('GET') && route !== LINK);

it.each(CHANGES)('%s refuses an unknown parameter and an unknown field', async (route, { body }) => {
  const named = { name: 'a', source: 'b', from: 'b', to: 'b', into: 'a' };
  const own = Object.entries(named).filter(([key]) => key in ((body as { entries?: object })?.entries ?? {}));
  const fields = Object.fromEntries(own);
  expect(await send(`${route}?pretend=true`, fields)).toMatchObject(refusal('no parameter "pretend"'));
  if (body === 'raw') return;
  expect(await send(route, { ...fields, pretend: true })).toMatchObject(refusal('"pretend"'));
});

it.each([
  ['POST /-/merge', { from: 'a', into: 'b', dry_run: true }, 'dryRun'],
  ['POST /-/restore-rows', { from: 'a', select: 'b', dryrun: true }, 'dryRun'],
  ['POST /-/clones', { source: 'a', name: 'b', expiresIn: 1_000 }, 'expiresInMs'],
  ['PUT /-/volumes/NAME/restrictions', { block_reads: true }, 'blockReads'],
  ['POST /-/volumes/NAME/members', { pg: 0, members: [], revrt: true }, 'revert'],
  ['POST /-/deployments/NAME/verify', { replay: { clone: 'a', uncompared: [{ colum: 'b' }] } }, 'column'],
  ['DELETE /-/volumes/NAME?skip_backup=true', undefined, 'skip-backup'],
  ['PUT /-/volumes/NAME/database?foreignKeys=false', undefined, 'foreign-keys'],
])('%s with %j names %s', async (route, body, meant) => {
  expect(await send(route, body)).toMatchObject(refusal(`Did you mean "${meant}"?`));
});

it('takes a missing body for one without fields, but not a malformed one', async () => {
  for (const body of [undefined, '', {}]) expect(await send('POST /-/level', body)).toEqual({ level: 1 });
  for (const route of ['POST /-/level', 'POST /-/deployments/NAME'])
    expect(await send(route, '{dryRun: true}')).toMatchObject(refusal('JSON'));
});

it('lets another region send the fields of a later release', () => {
  expect(() => refuseUnknownFields(GLOBAL_ROUTES[LINK].body!, { later: 1 })).not.toThrow();
});
