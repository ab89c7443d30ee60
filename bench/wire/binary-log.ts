/**
 * Adds up the size that a binary log of a client's commits would have: the text and arguments of each write
 * statement, without event headers.
 */
import type { Arg, SqlClient, SqlRunner } from '../ways/way.ts';

export class BinaryLog {
  bytes = 0;

  of(client: SqlClient): SqlClient {
    return {
      ...this.#ofStatements(client),
      batch: (statements, mode) => {
        for (const { sql, args } of statements) this.#add(sql, args);
        return client.batch(statements, mode);
      },
      transaction: (work, mode) => client.transaction((inside) => work(this.#ofStatements(inside)), mode),
      close: () => client.close(),
    };
  }

  #ofStatements(runner: SqlRunner): SqlRunner {
    return {
      run: (sql, args) => {
        this.#add(sql, args);
        return runner.run(sql, args);
      },
      query: (sql, args) => {
        this.#add(sql, args);
        return runner.query(sql, args);
      },
    };
  }

  #add(sql: string, args: readonly Arg[]): void {
    if (/^select\b/i.test(sql)) return;
    this.bytes += args.reduce<number>((sum, arg) => sum + String(arg).length, sql.length);
  }
}
