/** Scenarios for the interface of `@libsql/client`, which `open()` implements too, and for Drizzle on top of it. */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Client, Transaction } from '@libsql/client';
import { drizzle } from 'drizzle-orm/libsql';
import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { concurrentTransaction } from '../../../client/retry.ts';
import { codeOf } from '../errors.ts';
import { FAILING_STATEMENT, insertSql, ROLLBACK_STATEMENTS } from '../schema.ts';
import type { Scenario, Worker } from './worker.ts';

export type ClientOf = (volume: string) => Client;

/** Longer than a write transaction may rest while others wait, and than a planned failover waits for it. */
const LONG_REST_MS = 5_500;

const entry = sqliteTable('entry', { txn: integer().notNull(), part: integer().notNull() });

/** Scenarios that hold the writer lock only briefly. */
export function quickScenarios(clientOf: ClientOf): Scenario[] {
  const single: Scenario = (worker, volume) =>
    worker.transaction(volume, 'one statement', ({ id, parts, committing }) => {
      committing();
      return clientOf(volume).execute(insertSql(id, ...parts));
    });

  const batch: Scenario = (worker, volume) =>
    worker.transaction(volume, 'batch', ({ id, parts, committing }) => {
      const statements = parts.map((part) => insertSql(id, part));
      if (worker.random.chance(0.7)) committing();
      else statements.splice(1, 0, worker.random.pick([FAILING_STATEMENT, ...ROLLBACK_STATEMENTS]));
      return clientOf(volume).batch(statements, worker.random.pick(['write', 'deferred'] as const));
    });

  const script: Scenario = (worker, volume) =>
    worker.transaction(volume, 'script', ({ id, parts, committing }) => {
      committing();
      const statements = ['BEGIN IMMEDIATE', ...parts.map((part) => insertSql(id, part)), 'COMMIT'];
      return clientOf(volume).executeMultiple(statements.join(';\n'));
    });

  const survivesFailure: Scenario = (worker, volume) =>
    worker.transaction(volume, 'with a failing statement', ({ id, parts, committing }) =>
      within(clientOf(volume), async (transaction) => {
        for (const part of parts) {
          await transaction.execute(insertSql(id, part));
          if (part !== 0) continue;
          await transaction.execute(FAILING_STATEMENT).catch((error: unknown) => {
            if (!codeOf(error)?.startsWith('SQLITE_CONSTRAINT')) throw error;
          });
        }
        committing();
        await transaction.commit();
      }),
    );

  // The application ignores every error and commits. Nothing of the transaction may remain.
  const rolledBack: Scenario = (worker, volume) =>
    worker.transaction(volume, 'rolled back by a statement', ({ id, parts }) =>
      within(clientOf(volume), async (transaction) => {
        await transaction.execute(insertSql(id, 0));
        const rest = parts.slice(1).map((part) => insertSql(id, part));
        const statements = [worker.random.pick(ROLLBACK_STATEMENTS), ...rest];
        const error = await pipeline(worker, statements, (sql) => transaction.execute(sql)).catch(String);
        await transaction.commit();
        worker.violation(
          `transaction ${id} was rolled back (${error ?? 'no error'}), but its COMMIT succeeded`,
        );
      }),
    );

  const read: Scenario = (worker, volume) =>
    worker.read(volume, async (sql) => (await clientOf(volume).execute(sql)).rows);

  const readBatch: Scenario = (worker, volume) =>
    worker.read(volume, async (sql) => (await clientOf(volume).batch(['SELECT 1', sql], 'read'))[1]!.rows);

  const interactive = [
    pipelined(clientOf, 100),
    throughDrizzle(clientOf, 100),
    concurrent(clientOf),
    concurrent(clientOf),
  ];
  return [single, batch, script, survivesFailure, rolledBack, read, read, readBatch, ...interactive];
}

/** Scenarios that rest or disappear in the middle of a write transaction, and so lose it. */
export function slowScenarios(clientOf: ClientOf): Scenario[] {
  const abandoned: Scenario = (worker, volume) =>
    worker.transaction(volume, 'abandoned', async ({ id }) => {
      const transaction = await clientOf(volume).transaction('write');
      void sleep(2 * LONG_REST_MS, null, { ref: false }).then(() => transaction.close());
      await transaction.execute(insertSql(id, 0));
      await sleep(LONG_REST_MS);
    });
  const resting = [pipelined(clientOf, LONG_REST_MS), throughDrizzle(clientOf, LONG_REST_MS)];
  return [...resting, ...resting, abandoned];
}

function pipelined(clientOf: ClientOf, restMs: number): Scenario {
  return (worker, volume) =>
    worker.transaction(volume, `pipelined after ${restMs} ms`, ({ id, parts, committing }) =>
      within(clientOf(volume), async (transaction) => {
        await transaction.execute(insertSql(id, 0));
        await sleep(restMs);
        await pipeline(worker, parts.slice(1), (part) => transaction.execute(insertSql(id, part)));
        if (worker.random.chance(0.1)) return transaction.rollback();
        committing();
        await transaction.commit();
      }),
    );
}

/** Some of these read a value that every commit changes. An attempt that conflicts must leave no rows. */
function concurrent(clientOf: ClientOf): Scenario {
  return (worker, volume) =>
    worker.transaction(volume, 'concurrent', ({ id, parts, committing }) =>
      concurrentTransaction(clientOf(volume), async (transaction) => {
        if (worker.random.chance(0.5)) await transaction.execute('SELECT max(rowid) FROM entry');
        await transaction.execute(insertSql(id, 0));
        await sleep(worker.random.below(300));
        await pipeline(worker, parts.slice(1), (part) => transaction.execute(insertSql(id, part)));
        committing();
      }),
    );
}

function throughDrizzle(clientOf: ClientOf, restMs: number): Scenario {
  return (worker, volume) =>
    worker.transaction(volume, `Drizzle after ${restMs} ms`, ({ id, parts, committing }) =>
      drizzle(clientOf(volume)).transaction(async (transaction) => {
        await transaction.insert(entry).values({ txn: id, part: 0 });
        await sleep(restMs);
        await pipeline(worker, parts.slice(1), async (part) =>
          transaction.insert(entry).values({ txn: id, part }),
        );
        committing();
      }),
    );
}

async function within(client: Client, work: (transaction: Transaction) => Promise<void>): Promise<void> {
  const transaction = await client.transaction('write');
  try {
    await work(transaction);
  } finally {
    transaction.close();
  }
}

/** Sends each item before the previous one has its response. Rejects with the first error once all have ended. */
async function pipeline<T>(
  worker: Worker,
  items: readonly T[],
  send: (item: T) => Promise<unknown>,
): Promise<void> {
  const errors: unknown[] = [];
  const sent: Promise<unknown>[] = [];
  for (const item of items) {
    sent.push(send(item).catch((error: unknown) => errors.push(error)));
    await nextTurn();
  }
  await Promise.all(sent);
  for (const error of errors.slice(1)) worker.recordError(error);
  if (errors.length > 0) throw errors[0];
}
