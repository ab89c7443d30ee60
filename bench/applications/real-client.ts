/** `@libsql/client` itself, with one client object for each volume. Numbers travel as floats, as an application's do. */
import type { ResultSet } from '@libsql/client';
import type { WsTarget } from '../drivers/ws.ts';
import { readRows } from '../ways/libsql.ts';
import { anyOf, type Call, type Caller } from './application.ts';

/** The result takes any number of calls at a time. */
export async function realCaller(volumes: readonly WsTarget[]): Promise<Caller> {
  const { createClient } = await import('@libsql/client');
  const clients = volumes.map(({ httpOrigin, volume, authToken }) =>
    createClient({
      url: `${httpOrigin}/${volume}/`,
      concurrency: 0,
      ...(authToken === null ? {} : { authToken }),
    }),
  );
  const send = async (call: Call): Promise<ResultSet[]> => {
    const statements = call.statements.map(({ sql, args }) => ({ sql, args: [...args] }));
    const client = anyOf(clients);
    return statements.length === 1
      ? [await client.execute(statements[0]!)]
      : client.batch(statements, 'read');
  };
  return {
    run: async (call) => (await send(call)).reduce((sum, { rows }) => sum + rows.length, 0),
    query: async (call) => (await send(call)).flatMap(readRows),
    close: () => {
      for (const client of clients) client.close();
    },
  };
}
