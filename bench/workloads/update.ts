/** The one-row update that most suites measure: about 100 bytes by primary key, in its own commit. */
import { anyId, fillTable, payload } from './rows.ts';
import type { Workload } from './workload.ts';

export function updates(table: string, rows: number): Workload {
  const sql = `UPDATE ${table} SET v = ? WHERE id = ?`;
  return {
    name: 'one-row update',
    prepare: (client) => fillTable(client, table, rows),
    operation: (client) => async () => {
      await client.run(sql, [payload(), anyId(rows)]);
    },
  };
}
