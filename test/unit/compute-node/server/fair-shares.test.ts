/** When the server runs out of something, the volume that holds the most gives way. */
import { expect, it, onTestFinished, vi } from 'vitest';
import type { EngineConnection } from '../../../../compute-node/engine/api.ts';
import { BufferBudget } from '../../../../compute-node/server/hrana/buffer-budget.ts';
import { STRONG } from '../../../../compute-node/session/consistency.ts';
import { MIB } from '../../../../src/base/limits.ts';
import {
  NO_IDLE_TIMEOUT,
  startTestServer,
  type TestServerOptions,
} from '../../../support/clients/hrana-server.ts';
import { postJson, RawWs } from '../../../support/clients/raw-clients.ts';

async function start(options: TestServerOptions = { sessionLimits: { ...NO_IDLE_TIMEOUT, maxStreams: 4 } }) {
  const server = await startTestServer({ volumes: ['greedy', 'quiet'], ...options });
  onTestFinished(() => server.close());
  const send = async (volume: string, baton: string | null, ...sqls: string[]) => {
    const requests = sqls.map((sql) => ({ type: 'execute', stmt: { sql } }));
    return (await postJson(`${server.url}/${volume}/v2/pipeline`, { baton, requests })).body;
  };
  return { server, send, connect: (volume: string) => RawWs.open(`${server.wsUrl}/${volume}/`) };
}

async function open(socket: RawWs, ...ids: number[]): Promise<string[]> {
  const outcomes = [];
  for (const id of ids)
    outcomes.push((await socket.ask({ type: 'open_stream', stream_id: id })).error?.code ?? 'ok');
  return outcomes;
}

it('gives a lone volume all streams, and then shares them equally, sparing transactions', async () => {
  const { connect } = await start();
  const [greedy, quiet] = [await connect('greedy'), await connect('quiet')];
  expect(await open(greedy, 1, 2, 3, 4, 5)).toEqual(['ok', 'ok', 'ok', 'ok', 'OVERLOADED']);
  await greedy.execute(1, 'BEGIN');
  expect(await open(quiet, 1, 2, 3)).toEqual(['ok', 'ok', 'OVERLOADED']);
  expect((await greedy.execute(1, 'COMMIT')).type).toBe('response_ok');
  expect((await greedy.execute(2, 'SELECT 1')).error.message).toContain('held the most');
});

it("leaves a smaller holder's idle HTTP stream its stored SQL", async () => {
  const { server, send, connect } = await start();
  const requests = [{ type: 'store_sql', sql_id: 1, sql: 'SELECT 1' }];
  const { baton } = (await postJson(`${server.url}/quiet/v2/pipeline`, { requests })).body;
  expect(await open(await connect('greedy'), 1, 2, 3, 4)).toEqual(['ok', 'ok', 'ok', 'OVERLOADED']);
  expect(await send('quiet', baton, 'SELECT 1')).toMatchObject({ results: [{ type: 'ok' }] });
});

it('runs no part of an evicted transaction outside it', async () => {
  const { send } = await start();
  const { baton } = await send('greedy', null, 'BEGIN');
  for (let i = 0; i < 3; i += 1) await send('greedy', null, 'BEGIN');
  expect(await send('quiet', null, 'SELECT 1')).toMatchObject({ results: [{ type: 'ok' }] });
  expect(await send('greedy', baton, 'CREATE TABLE t (a)')).toMatchObject({ code: 'STREAM_EXPIRED' });
});

it('reports an unknown outcome for the running batch of an evicted stream, which cannot be replaced', async () => {
  const { sessions } = (await start()).server;
  let stop: ((error: Error) => void) | undefined;
  const connection: Partial<EngineConnection> = {
    runScript: () =>
      new Promise((_, reject) => {
        stop = reject;
      }),
    interrupt: () => stop?.(new Error('stopped')),
    close: async () => {},
  };
  const stream = sessions.open(async () => connection as EngineConnection);
  const running = stream.runScript('COMMIT', STRONG);
  await expect.poll(() => stop).toBeDefined();
  stream.evict();
  await expect(running).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  expect(stream.hasNothingToLose).toBe(false);
});

it("closes the largest holder's oldest socket for a new one", async () => {
  const { connect } = await start({ hranaLimits: { maxSockets: 3 } });
  const [quiet, oldest, newer] = [await connect('quiet'), await connect('greedy'), await connect('greedy')];
  const newest = await connect('quiet');
  await oldest.closed;
  for (const socket of [quiet, newer, newest]) expect(await open(socket, 1)).toEqual(['ok']);
});

it('takes buffers from the largest holder, whose points in time count with it', () => {
  const budget = new BufferBudget(10 * MIB);
  const hold = (volume: string, mib: number) => {
    const destroy = vi.fn();
    const account = budget.account(volume, { destroy });
    return { account, destroy, isGranted: account.grow(mib * MIB) };
  };
  const held = [
    hold('other', 4),
    hold('greedy', 2),
    hold('greedy@past', 3),
    hold('greedy', 1),
    hold('quiet', 2),
  ];
  expect(held.map(({ isGranted }) => isGranted)).toEqual([true, true, true, false, true]);
  expect(held.map(({ destroy }) => destroy.mock.calls.length)).toEqual([0, 0, 1, 0, 0]);
  for (const { account } of held) account.release();
  expect([held[2]?.account.grow(MIB), budget.usedBytes]).toEqual([false, 0]);
});
