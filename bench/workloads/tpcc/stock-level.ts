/** Stock-Level (clause 2.8) counts the items in a district's last twenty orders that are low in stock. */
import { between } from './draws.ts';
import { one, type Profile } from './terminal.ts';

const ORDERS = 20;

export const stockLevel: Profile = ({ warehouse, district }) => {
  const threshold = between(10, 20);
  return async (inside) => {
    const [found] = await one(inside, 'SELECT d_next_o_id FROM tpcc_district WHERE d_w_id = ? AND d_id = ?', [
      warehouse,
      district,
    ]);
    const next = Number(found);
    await one(
      inside,
      'SELECT count(DISTINCT s_i_id) FROM tpcc_order_line JOIN tpcc_stock ON s_w_id = ol_w_id AND s_i_id = ol_i_id ' +
        'WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id >= ? AND ol_o_id < ? AND s_quantity < ?',
      [warehouse, district, next - ORDERS, next, threshold],
    );
  };
};
