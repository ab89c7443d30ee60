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
  const send = ({ sql, args }: Call): Promise<ResultSet> => anyOf(clients).execute({ sql, args: [...args] });
  return {
    run: async (call) => (await send(call)).rows.length,
    query: async (call) => readRows(await send(call)),
    close: () => {
      for (const client of clients) client.close();
    },
  };
}
