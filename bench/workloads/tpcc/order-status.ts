/** Order-Status (clause 2.6) reads a customer's last order and its delivery status. */
import { anyId } from '../rows.ts';
import { DISTRICTS } from './tables.ts';
import { drawCustomer, findCustomer, one, type Profile } from './terminal.ts';

export const orderStatus: Profile = ({ scale, warehouse }) => {
  const district = anyId(DISTRICTS);
  const nameOrId = drawCustomer(scale);
  return async (inside) => {
    const customer = await findCustomer(inside, nameOrId, warehouse, district);
    const place = [warehouse, district];
    await one(
      inside,
      'SELECT c_balance, c_first, c_middle, c_last FROM tpcc_customer WHERE c_w_id = ? AND c_d_id = ? AND c_id = ?',
      [...place, customer],
    );
    const [order] = await one(
      inside,
      'SELECT o_id, o_entry_d, o_carrier_id FROM tpcc_orders WHERE o_w_id = ? AND o_d_id = ? AND o_c_id = ? ' +
        'ORDER BY o_id DESC LIMIT 1',
      [...place, customer],
    );
    await inside.query(
      'SELECT ol_i_id, ol_supply_w_id, ol_quantity, ol_amount, ol_delivery_d FROM tpcc_order_line ' +
        'WHERE ol_w_id = ? AND ol_d_id = ? AND ol_o_id = ?',
      [...place, Number(order)],
    );
  };
};
