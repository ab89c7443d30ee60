import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { RunningOperations } from '../../../../../compute-node/operations/running-operations.ts';
import { adminHandler } from '../../../../../compute-node/server/admin/handler.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { startTestServer } from '../../../../support/clients/hrana-server.ts';
import { memoryBlocks } from '../../../../support/compute/memory-blocks.ts';

interface Watch {
  onProgress(progress: object): void;
}

let work: (watch: Watch) => Promise<object>;
const command = (...args: unknown[]): Promise<object> => work(args.findLast((arg) => arg !== null) as Watch);
const node = {
  runningOperations: new RunningOperations(nodeClock, 'test'),
  features: {
    deploy: { follow: command, verify: command, switch: command, rollback: command },
    global: { add: command, verify: command },
  },
};
let server: Awaited<ReturnType<typeof startTestServer>>;

beforeAll(async () => {
  const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };
  server = await startTestServer({
    admin: adminHandler(
      ROUTE_TABLE,
      Object.assign(node, { blocks: memoryBlocks() }) as unknown as ComputeNode,
      identity,
    ),
  });
});
beforeEach(() => {
  node.runningOperations = new RunningOperations(nodeClock, 'test');
});
afterAll(() => server.close());

const post = (path: string, body: object = {}): Promise<Response> =>
  fetch(`${server.url}/-/${path}`, { method: 'POST', body: JSON.stringify(body) });

const TABLES = { kind: 'progress', step: 'verifying', table: 't', tablesDone: 1, tables: 4, rows: 9 };
const PAGES = { kind: 'progress', donePages: 1, totalPages: 4 };
const LAG = { kind: 'progress', step: 'catching-up', lagMs: 5 };

it.each([
  ['deploy-follow', 'deployments/shop/follow', {}, LAG, null],
  ['deploy-verify', 'deployments/shop/verify', {}, TABLES, 4],
  ['deploy-switch', 'deployments/shop/switch', {}, LAG, null],
  ['deploy-rollback', 'deployments/shop/rollback', {}, LAG, null],
  ['global-add', 'global/shop', { to: 'west' }, PAGES, 4],
  ['global-verify', 'global/shop/verify', {}, PAGES, 4],
])('lists %s while it runs and after it has ended', async (kind, path, body, progress, total) => {
  let finish = (_: object): void => {};
  work = (watch) => {
    watch.onProgress(progress);
    return new Promise((resolve) => {
      finish = resolve;
    });
  };
  const response = await post(path, body);
  const listed = { kind, target: 'shop', total, error: null };
  expect(node.runningOperations.list()).toMatchObject([
    { ...listed, done: total === null ? 0 : 1, endedAtMicros: null },
  ]);
  finish({ name: 'shop' });
  expect(await response.text()).toBe(`${JSON.stringify(progress)}\n{"kind":"end","name":"shop"}\n`);
  expect(node.runningOperations.list()).toMatchObject([
    { ...listed, done: total ?? 0, endedAtMicros: expect.any(Number) },
  ]);
});

it('lists the reason of a failure', async () => {
  work = async (watch) => {
    watch.onProgress(LAG);
    throw new TidemarkError('DEPOSED', 'the volume was closed');
  };
  await (await post('deployments/shop/verify')).text();
  expect(node.runningOperations.list()).toMatchObject([{ error: 'the volume was closed' }]);
});

it('does not list an attempt that is repeated because the volume has moved', async () => {
  let attempts = 0;
  work = async () => {
    attempts += 1;
    if (attempts === 1) throw new TidemarkError('DEPOSED', 'the volume was closed');
    return {};
  };
  await (await post('deployments/shop/verify')).text();
  expect(attempts).toBe(2);
  expect(node.runningOperations.list()).toMatchObject([{ kind: 'deploy-verify', error: null }]);
});
