/** An application without retry code, which reads, writes and runs short transactions over HTTP and WebSocket. */
import { deepStrictEqual } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, createClient } from '@libsql/client/web';
import { POLL_TIMEOUT_MS } from '../poll-timeout.ts';

export const LEDGER =
  'CREATE TABLE IF NOT EXISTS ledger(id TEXT); CREATE INDEX IF NOT EXISTS ids ON ledger(id)';
const PAUSE_MS = 40;

/** Each writes its id as often as `rows` says. */
const ACTS = {
  read: { rows: 0, run: (db: Client) => db.execute('SELECT max(id) FROM ledger') },
  write: { rows: 1, run: (db: Client, id: string) => db.execute('INSERT INTO ledger VALUES (?)', [id]) },
  transaction: {
    rows: 2,
    run: async (db: Client, id: string) => {
      const transaction = await db.transaction('write');
      try {
        await transaction.execute({ sql: 'INSERT INTO ledger VALUES (?)', args: [id] });
        await sleep(PAUSE_MS);
        // A transaction may wait for another call of its client.
        await db.execute('SELECT 1');
        await transaction.execute({ sql: 'INSERT INTO ledger (id) VALUES (?)', args: [id] });
        await transaction.commit();
      } finally {
        transaction.close();
      }
    },
  },
};

export interface Observed {
  /** Each is `ACT CODE: protocol, message`. */
  readonly errors: readonly string[];
  /** The longest time for which one of the six workers had no success. */
  readonly longestMs: number;
  readonly writes: number;
}

/** Runs the application during `event`, and checks that no write is lost, doubled or saved in spite of its error. */
export async function underLoad(url: string, event: () => Promise<void>, authToken = ''): Promise<Observed> {
  const clients = [url, url.replace('http', 'ws')].map((at) =>
    createClient({ url: `${at}/main/`, authToken }),
  );
  const [reader] = clients as [Client];
  await reader.executeMultiple(LEDGER);
  const allowedRows = new Map<string, readonly number[]>();
  const errors: string[] = [];
  let longestMs = 0;
  let writes = 0;
  let isOver = false;
  const workers = clients.flatMap((db) =>
    Object.entries(ACTS).map(([name, { rows, run }]) => {
      const worker = { successes: 0, done: Promise.resolve() };
      const work = async (): Promise<void> => {
        let waitingSinceMs = performance.now();
        while (!isOver) {
          const id = randomUUID();
          try {
            await run(db, id);
            allowedRows.set(id, [rows]);
            worker.successes += 1;
            if (rows > 0) writes += 1;
            longestMs = Math.max(longestMs, performance.now() - waitingSinceMs);
            waitingSinceMs = performance.now() + PAUSE_MS;
          } catch (error) {
            const { code, message } = error as { code: string; message: string };
            allowedRows.set(id, code === 'OUTCOME_UNKNOWN' ? [0, rows] : [0]);
            errors.push(`${name} ${code}: ${db.protocol}, ${message}`);
          }
          await sleep(PAUSE_MS);
        }
      };
      worker.done = work();
      return worker;
    }),
  );
  const allProgress = async (): Promise<void> => {
    const before = workers.map(({ successes }) => successes);
    const untilMs = performance.now() + POLL_TIMEOUT_MS;
    while (workers.some(({ successes }, i) => successes <= (before[i] as number) + 2)) {
      if (performance.now() > untilMs)
        throw new Error(`the application is stuck: ${errors.slice(-6).join('; ')}`);
      await sleep(PAUSE_MS);
    }
  };
  try {
    await allProgress();
    await event();
    await allProgress();
  } finally {
    isOver = true;
    await Promise.all(workers.map(({ done }) => done));
  }
  const { rows } = await reader.execute('SELECT id, count(*) AS n FROM ledger GROUP BY id');
  const found = new Map(rows.map(({ id, n }) => [id, n as number]));
  const wrong = [...allowedRows].filter(([id, allowed]) => !allowed.includes(found.get(id) ?? 0));
  deepStrictEqual(
    wrong,
    [],
    `these ids lack the numbers of rows that they may have: ${JSON.stringify(wrong)}`,
  );
  for (const db of clients) db.close();
  return { errors, longestMs, writes };
}
