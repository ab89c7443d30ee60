/**
 * Payment (clause 2.5) records a customer's payment. In 15 % of cases the customer is at another warehouse.
 */
import { anyId } from '../rows.ts';
import { between, otherWarehouse, percent } from './draws.ts';
import { DISTRICTS } from './tables.ts';
import { drawCustomer, findCustomer, one, type Profile } from './terminal.ts';

const CUSTOMER_DATA_CHARS = 500;

export const payment: Profile = ({ scale, warehouse }) => {
  const district = anyId(DISTRICTS);
  const [customerWarehouse, customerDistrict] = percent(85)
    ? [warehouse, district]
    : [otherWarehouse(scale, warehouse), anyId(DISTRICTS)];
  const amount = between(100, 500_000);
  const nameOrId = drawCustomer(scale);
  return async (inside) => {
    const [warehouseName] = await one(
      inside,
      'UPDATE tpcc_warehouse SET w_ytd = w_ytd + ? WHERE w_id = ? RETURNING w_name, w_street_1, w_street_2, w_city, w_state, w_zip',
      [amount, warehouse],
    );
    const [districtName] = await one(
      inside,
      'UPDATE tpcc_district SET d_ytd = d_ytd + ? WHERE d_w_id = ? AND d_id = ? ' +
        'RETURNING d_name, d_street_1, d_street_2, d_city, d_state, d_zip',
      [amount, warehouse, district],
    );
    const customer = await findCustomer(inside, nameOrId, customerWarehouse, customerDistrict);
    // For a customer with bad credit, this note is prepended to the existing data.
    const note = `${customer} ${customerDistrict} ${customerWarehouse} ${district} ${warehouse} ${amount} `;
    await one(
      inside,
      'UPDATE tpcc_customer SET c_balance = c_balance - ?, c_ytd_payment = c_ytd_payment + ?, c_payment_cnt = c_payment_cnt + 1, ' +
        `c_data = CASE c_credit WHEN 'BC' THEN substr(? || c_data, 1, ${CUSTOMER_DATA_CHARS}) ELSE c_data END ` +
        'WHERE c_w_id = ? AND c_d_id = ? AND c_id = ? ' +
        'RETURNING c_first, c_middle, c_last, c_street_1, c_street_2, c_city, c_state, c_zip, c_phone, c_since, c_credit, ' +
        'c_credit_lim, c_discount, c_balance',
      [amount, amount, note, customerWarehouse, customerDistrict, customer],
    );
    await inside.run('INSERT INTO tpcc_history VALUES (?, ?, ?, ?, ?, ?, ?, ?)', [
      customer,
      customerDistrict,
      customerWarehouse,
      district,
      warehouse,
      Date.now(),
      amount,
      `${warehouseName}    ${districtName}`,
    ]);
  };
};
