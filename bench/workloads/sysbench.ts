/**
 * The transactions of sysbench's OLTP scripts (oltp_read_only, oltp_write_only, oltp_read_write) with its
 * defaults: one table, an index on k.
 */
import type { Mode, SqlClient, SqlStatement } from '../ways/way.ts';
import { anyId, insertRows, payload } from './rows.ts';
import type { CheckedWorkload } from './workload.ts';

const TABLE = 'sbtest';
const POINT_SELECTS = 10;
const RANGE_ROWS = 100;
const C_CHARS = 120;
const PAD_CHARS = 60;

export type Mix = 'read-only' | 'write-only' | 'read-write';
/** A batch sends all statements in one request, and the interactive style sends one request each. */
export type Style = 'batch' | 'interactive';

export async function prepareSysbench(client: SqlClient, rows: number): Promise<void> {
  await client.run(`DROP TABLE IF EXISTS ${TABLE}`, []);
  await client.run(
    `CREATE TABLE ${TABLE} (id INTEGER PRIMARY KEY, k INTEGER NOT NULL, c TEXT NOT NULL, pad TEXT NOT NULL)`,
    [],
  );
  await insertRows(client, TABLE, rowsOf(rows));
  await client.run(`CREATE INDEX ${TABLE}_k ON ${TABLE} (k)`, []);
}

export function sysbench(mix: Mix, style: Style, rows: number): CheckedWorkload {
  const mode: Mode = mix === 'read-only' ? 'read' : 'write';
  return {
    name: `${mix}, ${style}`,
    prepare: (client) => prepareSysbench(client, rows),
    operation: (client) => async () => {
      const statements = statementsOf(mix, rows);
      if (style === 'batch') return client.batch(statements, mode);
      return client.transaction(async (inside) => {
        for (const { sql, args } of statements) await inside.run(sql, args);
      }, mode);
    },
    // Each transaction inserts the row that it deletes.
    findViolations: async (runner) => {
      const found = Number((await runner.query(`SELECT count(*) FROM ${TABLE}`, []))[0]![0]);
      return found === rows ? [] : [`${TABLE} has ${found} rows instead of ${rows}`];
    },
  };
}

function statementsOf(mix: Mix, rows: number): SqlStatement[] {
  const statements: SqlStatement[] = [];
  if (mix !== 'write-only') {
    for (let i = 0; i < POINT_SELECTS; i++) {
      statements.push({ sql: `SELECT c FROM ${TABLE} WHERE id = ?`, args: [anyId(rows)] });
    }
    for (const [what, order] of [
      ['c', ''],
      ['sum(k)', ''],
      ['c', ' ORDER BY c'],
      ['DISTINCT c', ' ORDER BY c'],
    ] as const) {
      const from = anyId(Math.max(1, rows - RANGE_ROWS));
      const sql = `SELECT ${what} FROM ${TABLE} WHERE id BETWEEN ? AND ?${order}`;
      statements.push({ sql, args: [from, from + RANGE_ROWS - 1] });
    }
  }
  if (mix !== 'read-only') {
    const replaced = anyId(rows);
    statements.push(
      { sql: `UPDATE ${TABLE} SET k = k + 1 WHERE id = ?`, args: [anyId(rows)] },
      { sql: `UPDATE ${TABLE} SET c = ? WHERE id = ?`, args: [payload(C_CHARS), anyId(rows)] },
      { sql: `DELETE FROM ${TABLE} WHERE id = ?`, args: [replaced] },
      { sql: `INSERT INTO ${TABLE} (id, k, c, pad) VALUES (?, ?, ?, ?)`, args: rowOf(replaced, rows) },
    );
  }
  return statements;
}

function* rowsOf(rows: number): Generator<readonly (string | number)[]> {
  for (let id = 1; id <= rows; id++) yield rowOf(id, rows);
}

function rowOf(id: number, rows: number): (string | number)[] {
  return [id, anyId(rows), payload(C_CHARS), payload(PAD_CHARS)];
}
