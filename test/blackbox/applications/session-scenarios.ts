/** Scenarios that set up state on one connection, rest, and expect either that state or an error. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Rows, Scenario, Worker } from './worker.ts';

export interface Connection {
  query(sql: string): Promise<Rows>;
  close(): void;
}

interface SessionState {
  readonly setUp: readonly string[];
  readonly question: string;
  readonly expected: string;
}

/** Long enough to span a failover or an idle close. */
export const MAX_REST_MS = 6_000;

export function sessionScenario(connect: (volume: string) => Promise<Connection>): Scenario {
  return async (worker, volume) => {
    const { setUp, question, expected } = chooseState(worker);
    const connection = await connect(volume);
    try {
      for (const sql of setUp) await connection.query(sql);
      await sleep(worker.random.below(MAX_REST_MS));
      const rows = await connection.query(question).catch((error: unknown) => {
        worker.record({ kind: 'session', client: worker.name, result: 'refused' });
        throw error;
      });
      const actual = String(rows[0]?.[0]);
      if (actual === expected) worker.record({ kind: 'session', client: worker.name, result: 'kept' });
      else worker.violation(`session state was lost silently: ${question} gave ${actual}, not ${expected}`);
    } finally {
      connection.close();
    }
  };
}

function chooseState({ random }: Worker): SessionState {
  const n = 1 + random.below(1_000_000);
  const lastInsert = {
    setUp: [`REPLACE INTO ticket VALUES (${n})`],
    question: `SELECT last_insert_rowid() || '/' || changes()`,
    expected: `${n}/1`,
  };
  // The temporary table hides a permanent one of the same name, so its loss gives a wrong value and no error.
  const temporaryTable = {
    setUp: [`CREATE TEMP TABLE scratch AS SELECT ${n} AS value`],
    question: 'SELECT max(value) FROM scratch',
    expected: String(n),
  };
  const pragma = { setUp: ['PRAGMA foreign_keys = OFF'], question: 'PRAGMA foreign_keys', expected: '0' };
  return random.pick([lastInsert, lastInsert, temporaryTable, pragma]);
}
