/** Turns a way of connecting into a contender, whose clients connect and then repeat one operation. */
import type { Contender } from '../contest.ts';
import type { Operation } from '../load.ts';
import type { SqlClient, SqlWay } from './way.ts';

export function contenderOf(
  way: SqlWay,
  operation: (client: SqlClient, index: number) => Operation,
): Contender {
  return {
    name: way.name,
    crew: async (clients) => {
      const connected = await Promise.all(Array.from({ length: clients }, () => way.connect()));
      return {
        operations: connected.map(operation),
        close: async () => {
          await Promise.all(connected.map((client) => client.close()));
        },
      };
    },
  };
}
