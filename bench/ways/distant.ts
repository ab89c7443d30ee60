/**
 * Puts a round trip between a client and its database, for interactive transactions. The client waits on a
 * timer before each request, because a proxy would take CPU time from the systems that it measures.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { isConflict } from '../../client/retry.ts';
import type { Mode, SqlClient, SqlRunner, SqlWay } from './way.ts';

/** What the clients of one way have done since they started. */
export class Tally {
  /** The attempts of write transactions that ran at least one statement. */
  attempts = 0;
  conflicts = 0;
  /** How often a transaction started again because it had waited too long for the writer lock. */
  lockTimeouts = 0;
  roundTrips = 0;
  /** The measured duration of all round trips. Timers are late on a busy machine. */
  roundTripsMs = 0;
}

/** Only transactions are delayed. Single statements and batches, which load and check the data, are not. */
export function distantWay(way: SqlWay, roundTripMs: number, tally: Tally): SqlWay {
  const roundTrip = async (): Promise<void> => {
    const startedMs = performance.now();
    await sleep(roundTripMs);
    tally.roundTrips += 1;
    tally.roundTripsMs += performance.now() - startedMs;
  };
  return withTransactions(way, (client) => async (work, mode) => {
    for (;;) {
      try {
        return await distantTransaction(client, work, mode, roundTrip, tally);
      } catch (error) {
        if (!isLockTimeout(error)) throw error;
        tally.lockTimeouts += 1;
      }
    }
  });
}

/** Returns a way whose clients run their interactive transactions differently. */
export function withTransactions(
  way: SqlWay,
  transactionOf: (client: SqlClient) => SqlClient['transaction'],
): SqlWay {
  return {
    name: way.name,
    connect: async () => {
      const client = await way.connect();
      return {
        run: (sql, args) => client.run(sql, args),
        query: (sql, args) => client.query(sql, args),
        batch: (statements, mode) => client.batch(statements, mode),
        transaction: transactionOf(client),
        close: () => client.close(),
      };
    },
    close: () => way.close(),
  };
}

async function distantTransaction(
  client: SqlClient,
  work: (inside: SqlRunner) => Promise<void>,
  mode: Mode,
  roundTrip: () => Promise<void>,
  tally: Tally,
): Promise<void> {
  let isRetry = false;
  await roundTrip();
  // A client that retries after a conflict calls this function again.
  await client.transaction(async (inside) => {
    if (mode === 'write') tally.attempts += 1;
    if (isRetry) {
      tally.conflicts += 1;
      await roundTrip();
    }
    isRetry = true;
    // The first statement travels with BEGIN, as in `@libsql/client`.
    let requests = 0;
    const travel = (): Promise<void> | undefined => (requests++ === 0 ? undefined : roundTrip());
    try {
      await work({
        run: async (sql, args) => {
          await travel();
          return inside.run(sql, args);
        },
        query: async (sql, args) => {
          await travel();
          return inside.query(sql, args);
        },
      });
    } finally {
      // This is the round trip of COMMIT or ROLLBACK.
      await roundTrip();
    }
  }, mode);
}

function isLockTimeout(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'SQLITE_BUSY' && !isConflict(error);
}
