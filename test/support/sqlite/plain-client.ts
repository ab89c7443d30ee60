/** Plain SQLite in memory as a client of the benchmarks' workloads. */
import type { Arg, Row, SqlClient, SqlRunner } from '../../../bench/ways/way.ts';
import { openPlainSqlite } from './plain-sqlite.ts';

export async function openPlainClient(): Promise<SqlClient> {
  const db = await openPlainSqlite();
  const query = async (sql: string, args: readonly Arg[]): Promise<readonly Row[]> =>
    db
      .execute({ sql, args })
      .rows.map((row) => Object.values(row).map((value) => (value === null ? null : String(value))));
  const runner: SqlRunner = { run: async (sql, args) => (await query(sql, args)).length, query };
  const transaction: SqlClient['transaction'] = async (work) => {
    db.execute('BEGIN IMMEDIATE');
    try {
      await work(runner);
    } catch (error) {
      db.execute('ROLLBACK');
      throw error;
    }
    db.execute('COMMIT');
  };
  return {
    ...runner,
    transaction,
    batch: (statements, mode) =>
      transaction(async (inside) => {
        for (const { sql, args } of statements) await inside.run(sql, args);
      }, mode),
    close: () => db.close(),
  };
}
