/** The standard's consistency conditions 1 to 4 (clause 3.3.2), each as a query that finds violations. */
import type { SqlRunner } from '../../ways/way.ts';

const DISTRICT_IS = (prefix: string): string => `${prefix}_w_id = d_w_id AND ${prefix}_d_id = d_id`;

const BREACHES: readonly string[] = [
  // A warehouse's year-to-date total equals the sum of its districts' totals.
  `SELECT w_id, w_ytd, districts FROM (
     SELECT w_id, w_ytd, (SELECT sum(d_ytd) FROM tpcc_district WHERE d_w_id = w_id) AS districts FROM tpcc_warehouse
   ) AS taken WHERE districts IS DISTINCT FROM w_ytd`,
  // The last order has the id before the next one, and is open if any order is.
  `SELECT d_w_id, d_id, last_id, last_order, last_open FROM (
     SELECT d_w_id, d_id, d_next_o_id - 1 AS last_id,
       (SELECT max(o_id) FROM tpcc_orders WHERE ${DISTRICT_IS('o')}) AS last_order,
       (SELECT max(no_o_id) FROM tpcc_new_order WHERE ${DISTRICT_IS('no')}) AS last_open
     FROM tpcc_district
   ) AS ends WHERE last_order IS DISTINCT FROM last_id OR last_open <> last_id`,
  // Open orders have no gaps.
  `SELECT no_w_id, no_d_id, min(no_o_id), max(no_o_id), count(*) FROM tpcc_new_order
   GROUP BY no_w_id, no_d_id HAVING max(no_o_id) - min(no_o_id) + 1 <> count(*)`,
  // Each order has as many lines as its line count says.
  `SELECT d_w_id, d_id, said, found FROM (
     SELECT d_w_id, d_id, (SELECT sum(o_ol_cnt) FROM tpcc_orders WHERE ${DISTRICT_IS('o')}) AS said,
       (SELECT count(*) FROM tpcc_order_line WHERE ${DISTRICT_IS('ol')}) AS found
     FROM tpcc_district
   ) AS lines WHERE found IS DISTINCT FROM said`,
];

/** Describes each violation. The list is empty if the data is consistent. */
export async function findBreaches(runner: SqlRunner): Promise<readonly string[]> {
  const found: string[] = [];
  for (const [i, sql] of BREACHES.entries()) {
    for (const row of await runner.query(sql, [])) {
      found.push(`consistency condition ${i + 1} does not hold: ${row.join(', ')}`);
    }
  }
  return found;
}
