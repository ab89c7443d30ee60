/** Late statements on chosen sockets. Two servers share an engine and a register, and either can be the primary. */
import { Agent, request } from 'node:http';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { DEFAULT_HRANA_LIMITS } from '../../../../../compute-node/server/transport/limits.ts';
import { startTestServer, type TestServer } from '../../../../support/clients/hrana-server.ts';
import { postJson } from '../../../../support/clients/raw-clients.ts';
import { ManualTimers } from '../../../../support/manual-timers.ts';
import { MemoryEngine } from '../../../../support/engine/memory-engine.ts';
import {
  MemoryRegisters,
  memoryReplicaSource,
} from '../../../../support/features/embedded-replicas/memory-replica-source.ts';
import { EXECUTE, executeBody } from '../../../../support/clients/replica-requests.ts';

let engine: MemoryEngine;
let registers: MemoryRegisters;
let first: TestServer;
let second: TestServer;
const agents: Agent[] = [];

beforeEach(async () => {
  [engine, registers] = [new MemoryEngine(), new MemoryRegisters()];
  const start = (incarnation: string): Promise<TestServer> => {
    const source = memoryReplicaSource(registers);
    const member = { incarnation, secret: 'of the cluster' };
    return startTestServer({ engine, member, timers: new ManualTimers(), replicaSource: () => source });
  };
  [first, second] = [await start('first'), await start('second')];
  await postJson(first.url, { statements: ['CREATE TABLE t(n)'] });
});

afterEach(async () => {
  for (const agent of agents.splice(0)) agent.destroy();
  await Promise.all([first.close(), second.close()]);
  await engine.close();
  expect([...first.logged, ...second.logged]).toEqual([]);
});

/** Returns a function that executes statements in turn on one socket, and returns each one's error code or `ok`. */
function socketTo(server: TestServer): (...statements: string[]) => Promise<string> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  agents.push(agent);
  const headers = { 'content-type': 'application/grpc-web', te: 'trailers' };
  const execute = (sql: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const call = request(
        `${server.url}/${EXECUTE}`,
        { method: 'POST', agent, headers },
        async (response) => {
          const body = Buffer.concat(await response.toArray()).toString();
          resolve(/UNAVAILABLE|NO_QUORUM|TRANSACTION_LOST|SQLITE_\w+/.exec(body)?.[0] ?? 'ok');
        },
      );
      // The real client does not send this header, which marks an HTTP proxy.
      call.removeHeader('connection');
      call.on('error', reject).end(executeBody('client', [sql]));
    });
  return async (...statements) => {
    const outcomes: string[] = [];
    for (const sql of statements) outcomes.push(await execute(sql));
    return outcomes.join(' ');
  };
}

const put = (n: number): string => `INSERT INTO t VALUES (${n})`;

async function committed(): Promise<unknown[]> {
  const { body } = await postJson(second.url, { statements: ['SELECT n FROM t ORDER BY n'] });
  return body[0].results.rows.flat();
}

it('refuses each statement on a socket that has carried nothing since the rollback, at any primary', async () => {
  const [older, current] = [socketTo(first), socketTo(first)];
  await older(put(1));
  expect(await current('BEGIN', put(2), 'ROLLBACK', put(3))).toBe('ok ok ok ok');
  for (const late of [older, socketTo(first), socketTo(second)])
    expect(await late(put(4))).toBe('UNAVAILABLE');
  await current('BEGIN', put(5));
  expect(await socketTo(first)(put(6))).toBe('UNAVAILABLE');
  await current('COMMIT');
  expect(await committed()).toEqual([1, 3, 5]);
});

it('runs a statement that is sent again, a BEGIN, and anything after the keep-alive time', async () => {
  await socketTo(first)('BEGIN', 'ROLLBACK');
  expect(await socketTo(second)(put(1), put(1))).toBe('UNAVAILABLE ok');
  expect(await socketTo(second)('BEGIN', put(2), 'COMMIT')).toBe('ok ok ok');
  registers.nowMs += 2 * DEFAULT_HRANA_LIMITS.keepAliveMs;
  expect(await socketTo(second)(put(3))).toBe('ok');
  expect(await committed()).toEqual([1, 2, 3]);
});

it('refuses a late statement after the COMMIT of a lost transaction', async () => {
  const current = socketTo(first);
  await current('BEGIN', 'INSERT OR ROLLBACK INTO t (rowid) VALUES (1), (1)');
  expect(await current('COMMIT')).toBe('TRANSACTION_LOST');
  expect(await socketTo(second)(put(1))).toBe('UNAVAILABLE');
});

it('commits no part of a transaction that a late ROLLBACK has hit', async () => {
  const current = socketTo(first);
  await current('BEGIN', 'ROLLBACK', 'BEGIN', put(1));
  await socketTo(first)('ROLLBACK');
  expect(await current(put(2), put(3), 'COMMIT')).toBe('UNAVAILABLE TRANSACTION_LOST TRANSACTION_LOST');
  expect(await committed()).toEqual([]);
});

it('continues after a ROLLBACK that only looked late', async () => {
  await socketTo(first)('BEGIN', 'ROLLBACK', 'BEGIN', put(1));
  expect(await socketTo(first)('ROLLBACK', put(2))).toBe('ok ok');
  expect(await committed()).toEqual([2]);
});

it('loses a transaction whose rollback cannot be stored', async () => {
  const current = socketTo(first);
  await current('BEGIN', put(1));
  registers.isReadOnly = true;
  expect(await current('ROLLBACK')).toBe('NO_QUORUM');
  registers.isReadOnly = false;
  expect(await current(put(2), 'ROLLBACK', put(3))).toBe('TRANSACTION_LOST ok ok');
  expect(await committed()).toEqual([3]);
});
