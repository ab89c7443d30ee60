/** The one-row update that most suites measure: about 100 bytes by primary key, in its own commit. */
import { anyId, fillTable, payload } from './rows.ts';
import type { Workload } from './workload.ts';

/** `keyOf` returns the row that the client with this index updates. The default is a random row. */
export function updates(table: string, rows: number, keyOf?: (index: number) => number): Workload {
  const sql = `UPDATE ${table} SET v = ? WHERE id = ?`;
  return {
    name: 'one-row update',
    prepare: (client) => fillTable(client, table, rows),
    operation: (client, index) => async () => {
      await client.run(sql, [payload(), keyOf?.(index) ?? anyId(rows)]);
    },
  };
}
