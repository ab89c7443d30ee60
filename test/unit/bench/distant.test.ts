/** The distant clients of the `writers` suite: their round trips, their retries, and the checks afterwards. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { concurrentWay } from '../../../bench/features/concurrent/way.ts';
import { distantWay, Tally } from '../../../bench/ways/distant.ts';
import type { SqlClient, SqlRunner } from '../../../bench/ways/way.ts';
import { sysbench } from '../../../bench/workloads/sysbench.ts';
import { transfers } from '../../../bench/workloads/transfers.ts';
import { openPlainClient } from '../../support/sqlite/plain-client.ts';

/** Connects to a server that fails the given statement once with each error code, in order. */
async function connect(failing: string, codes: string[]) {
  const tally = new Tally();
  /** Each statement, after the number of round trips that preceded it. */
  const sent: string[] = [];
  const run = async (sql: string): Promise<number> => {
    sent.push(`${tally.roundTrips} ${sql}`);
    const code = sql === failing ? codes.shift() : undefined;
    if (code !== undefined) throw Object.assign(new Error(code), { code });
    return 0;
  };
  const server = { name: 'a', connect: async () => ({ run }) as unknown as SqlClient, close: async () => {} };
  return { client: await distantWay(concurrentWay(server), 0, tally).connect(), tally, sent };
}

async function work(inside: SqlRunner): Promise<void> {
  await inside.run('A', []);
  await inside.run('B', []);
}

describe('a distant client with concurrent transactions', () => {
  it('waits before each request, and sends BEGIN with the first statement', async () => {
    const { client, tally, sent } = await connect('', []);
    await client.transaction(work, 'write');
    expect(sent).toEqual(['1 BEGIN CONCURRENT', '1 A', '2 B', '3 COMMIT']);
    expect(tally).toMatchObject({ attempts: 1, conflicts: 0 });
  });

  it('rolls back after a conflict, counts it, and pays for the round trips again', async () => {
    const { client, tally, sent } = await connect('COMMIT', ['SQLITE_BUSY_SNAPSHOT']);
    await client.transaction(work, 'write');
    expect(sent.slice(3)).toEqual(['3 COMMIT', '3 ROLLBACK', '3 BEGIN CONCURRENT', '4 A', '5 B', '6 COMMIT']);
    expect(tally).toMatchObject({ attempts: 2, conflicts: 1, lockTimeouts: 0 });
  });

  it('retries a lock timeout without counting a conflict', async () => {
    const { client, tally } = await connect('COMMIT', ['SQLITE_BUSY']);
    await client.transaction(work, 'write');
    expect(tally).toMatchObject({ attempts: 2, conflicts: 0, lockTimeouts: 1 });
  });

  it('rolls back and fails on any other error', async () => {
    const { client, sent } = await connect('B', ['SQLITE_CONSTRAINT']);
    await expect(client.transaction(work, 'write')).rejects.toThrow('SQLITE_CONSTRAINT');
    expect(sent.slice(2)).toEqual(['2 B', '3 ROLLBACK']);
  });
});

describe('the check after a workload', () => {
  it.each([
    ['lost money', transfers(5), 'UPDATE bench_accounts SET balance = balance - 1 WHERE id = 1', 2],
    [
      'a transfer that was not acknowledged',
      transfers(5),
      'UPDATE bench_accounts SET balance = balance + 2 * id - 3 WHERE id <= 2',
      1,
    ],
    ['a lost row', sysbench('write-only', 'interactive', 5), 'DELETE FROM sbtest WHERE id = 1', 1],
  ])('finds %s', async (_, workload, damage, violations) => {
    const client = await openPlainClient();
    onTestFinished(() => client.close());
    await workload.prepare(client);
    const operate = workload.operation(client, 0);
    for (let i = 0; i < 50; i++) await operate();
    expect(await workload.findViolations(client)).toEqual([]);
    await client.run(damage, []);
    expect(await workload.findViolations(client)).toHaveLength(violations);
  });
});
