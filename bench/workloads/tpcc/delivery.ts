/**
 * Delivery (clause 2.7) delivers the oldest open order of each district. It runs in one transaction, and
 * immediately instead of being queued.
 */

import type { SqlRunner } from '../../ways/way.ts';
import { between } from './draws.ts';
import { DISTRICTS } from './tables.ts';
import { one, type Profile } from './terminal.ts';

export const delivery: Profile = ({ warehouse }) => {
  const carrier = between(1, 10);
  return async (inside) => {
    for (let district = 1; district <= DISTRICTS; district++) {
      const place = [warehouse, district];
      const order = await takeOldest(inside, place);
      if (order === null) continue;
      const [customer] = await one(
        inside,
        'UPDATE tpcc_orders SET o_carrier_id = ? WHERE o_w_id = ? AND o_d_id = ? AND o_id = ? RETURNING o_c_id',
        [carrier, ...place, order],
      );
      const amounts = await inside.query(
        'UPDATE tpcc_order_line SET ol_delivery_d = ? WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id = ? RETURNING ol_amount',
        [Date.now(), ...place, order],
      );
      await one(
        inside,
        'UPDATE tpcc_customer SET c_balance = c_balance + ?, c_delivery_cnt = c_delivery_cnt + 1 ' +
          'WHERE c_w_id = ? AND c_d_id = ? AND c_id = ? RETURNING c_id',
        [amounts.reduce((sum, [amount]) => sum + Number(amount), 0), ...place, Number(customer)],
      );
    }
  };
};

/** Returns null if the district has no open order. */
async function takeOldest(inside: SqlRunner, place: readonly number[]): Promise<number | null> {
  for (;;) {
    const [oldest] = await inside.query(
      'DELETE FROM tpcc_new_order WHERE no_w_id = ? AND no_d_id = ? AND no_o_id = ' +
        '(SELECT min(no_o_id) FROM tpcc_new_order WHERE no_w_id = ? AND no_d_id = ?) RETURNING no_o_id',
      [...place, ...place],
    );
    if (oldest !== undefined) return Number(oldest[0]);
    // A concurrent delivery may have taken that order first.
    const open = 'SELECT 1 FROM tpcc_new_order WHERE no_w_id = ? AND no_d_id = ? LIMIT 1';
    if ((await inside.run(open, place)) === 0) return null;
  }
}
