/**
 * Transfers between two accounts. The client reads both balances and writes the new ones back, as an ORM does,
 * so a lost update changes the total.
 */
import type { SqlRunner } from '../ways/way.ts';
import { anyId, insertRows, payload } from './rows.ts';
import type { CheckedWorkload } from './workload.ts';

const TABLE = 'bench_accounts';
const OPENING_BALANCE = 1_000;
const MAX_AMOUNT = 9;
const OWNER_CHARS = 80;

/**
 * Each database needs its own instance, which remembers the acknowledged transfers. `locksRows` adds FOR UPDATE
 * to the reads, without which PostgreSQL's default isolation loses updates.
 */
export function transfers(accounts: number, { locksRows = false } = {}): CheckedWorkload {
  const read = `SELECT balance FROM ${TABLE} WHERE id = ?${locksRows ? ' FOR UPDATE' : ''}`;
  const write = `UPDATE ${TABLE} SET balance = ? WHERE id = ?`;
  const balanceOf = async (inside: SqlRunner, id: number): Promise<number> =>
    Number((await inside.query(read, [id]))[0]![0]);
  /** The balances by account id minus one. */
  const expected = new Array<number>(accounts);
  return {
    name: 'transfers',
    prepare: async (client) => {
      await client.run(`DROP TABLE IF EXISTS ${TABLE}`, []);
      await client.run(
        `CREATE TABLE ${TABLE} (id INTEGER PRIMARY KEY, balance INTEGER NOT NULL, owner TEXT NOT NULL)`,
        [],
      );
      const rows = expected.fill(OPENING_BALANCE).map((balance, i) => [i + 1, balance, payload(OWNER_CHARS)]);
      await insertRows(client, TABLE, rows);
    },
    operation: (client) => async () => {
      const from = anyId(accounts);
      const to = 1 + ((from - 1 + anyId(accounts - 1)) % accounts);
      // Accounts are read in order of their ids, so that row locks cannot deadlock.
      const [low, high] = [Math.min(from, to), Math.max(from, to)];
      const amount = anyId(MAX_AMOUNT) * (low === from ? 1 : -1);
      await client.transaction(async (inside) => {
        const lowBalance = await balanceOf(inside, low);
        const highBalance = await balanceOf(inside, high);
        await inside.run(write, [lowBalance - amount, low]);
        await inside.run(write, [highBalance + amount, high]);
      }, 'write');
      expected[low - 1]! -= amount;
      expected[high - 1]! += amount;
    },
    findViolations: async (runner) => {
      const rows = await runner.query(`SELECT id, balance FROM ${TABLE}`, []);
      const total = rows.reduce((sum, [, balance]) => sum + Number(balance), 0);
      const wrong = rows.filter(([id, balance]) => Number(balance) !== expected[Number(id) - 1]).length;
      const opening = accounts * OPENING_BALANCE;
      return [
        ...(total === opening ? [] : [`the accounts hold ${total} in total instead of ${opening}`]),
        ...(wrong === 0 ? [] : [`${wrong} of ${accounts} balances do not match the acknowledged transfers`]),
      ];
    },
  };
}
