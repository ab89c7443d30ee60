/** `@libsql/client` over WebSocket, as most applications use it: all workers share one client object. */
import type { Client, ResultSet, Transaction } from '@libsql/client';
import type { WsTarget } from '../drivers/ws.ts';
import type { Arg, Mode, Row, SqlClient, SqlRunner, SqlStatement, SqlWay } from './way.ts';

export async function libsqlWay(target: WsTarget): Promise<SqlWay> {
  const { createClient } = await import('@libsql/client');
  const path = `/${target.volume}`;
  const client = createClient({
    url: `${target.httpOrigin.replace(/^http/, 'ws')}${path}`,
    // The default limit is 20 concurrent requests, but the benchmark controls concurrency itself.
    concurrency: 0,
    ...(target.authToken === null ? {} : { authToken: target.authToken }),
  });
  return {
    name: '@libsql/client',
    connect: async () => new LibsqlClient(client),
    close: async () => client.close(),
  };
}

/** Adapts any object that has the interface of `@libsql/client`. */
export class LibsqlClient implements SqlClient {
  readonly #client: Pick<Client, 'execute' | 'batch' | 'transaction'>;

  constructor(client: Pick<Client, 'execute' | 'batch' | 'transaction'>) {
    this.#client = client;
  }

  async run(sql: string, args: readonly Arg[]): Promise<number> {
    return (await this.#client.execute(toInStatement({ sql, args }))).rows.length;
  }

  async query(sql: string, args: readonly Arg[]): Promise<readonly Row[]> {
    return readRows(await this.#client.execute(toInStatement({ sql, args })));
  }

  async batch(statements: readonly SqlStatement[], mode: Mode): Promise<void> {
    await this.#client.batch(statements.map(toInStatement), mode);
  }

  async transaction(work: (inside: SqlRunner) => Promise<void>, mode: Mode): Promise<void> {
    const transaction: Transaction = await this.#client.transaction(mode);
    try {
      await work({
        run: async (sql, args) => (await transaction.execute(toInStatement({ sql, args }))).rows.length,
        query: async (sql, args) => readRows(await transaction.execute(toInStatement({ sql, args }))),
      });
      await transaction.commit();
    } finally {
      transaction.close();
    }
  }

  close(): void {}
}

export function readRows({ rows }: ResultSet): readonly Row[] {
  return rows.map((row) => Array.from(row, (value) => (value === null ? null : String(value))));
}

function toInStatement({ sql, args }: SqlStatement): { sql: string; args: (string | bigint | null)[] } {
  // A JavaScript number would be bound as REAL.
  return { sql, args: args.map((arg) => (typeof arg === 'number' ? BigInt(arg) : arg)) };
}
