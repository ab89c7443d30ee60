/** The point select: one row by its primary key. */
import { anyId, fillTable } from './rows.ts';
import type { Workload } from './workload.ts';

export function selects(table: string, rows: number): Workload {
  const sql = `SELECT v FROM ${table} WHERE id = ?`;
  return {
    name: 'point select',
    prepare: (client) => fillTable(client, table, rows),
    operation: (client) => async () => {
      const found = await client.run(sql, [anyId(rows)]);
      if (found !== 1) throw new Error(`a select found ${found} rows, not 1`);
    },
  };
}
