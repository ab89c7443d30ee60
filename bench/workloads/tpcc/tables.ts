/**
 * TPC-C's nine tables (clause 1.3), with a prefix that avoids clashes with a user's tables. Amounts are in
 * cents and rates in ten-thousandths, so that sums are exact. Timestamps are in milliseconds.
 */

/** The size of the data. Each warehouse has ten districts, and each customer starts with one order. */
export interface Scale {
  readonly warehouses: number;
  readonly items: number;
  readonly customersPerDistrict: number;
}

export const DISTRICTS = 10;

const ADDRESS = (prefix: string): string =>
  ['street_1', 'street_2', 'city', 'state', 'zip'].map((name) => `${prefix}_${name} TEXT`).join(', ');

/** The stock columns with one text per district. An order line copies that of its district. */
export const DISTRICT_TEXTS = Array.from(
  { length: DISTRICTS },
  (_, i) => `s_dist_${String(i + 1).padStart(2, '0')}`,
);

export const TABLES: Readonly<Record<string, string>> = {
  tpcc_item: 'i_id INTEGER PRIMARY KEY, i_im_id INTEGER, i_name TEXT, i_price INTEGER, i_data TEXT',
  tpcc_warehouse: `w_id INTEGER PRIMARY KEY, w_name TEXT, ${ADDRESS('w')}, w_tax INTEGER, w_ytd INTEGER`,
  tpcc_district:
    `d_w_id INTEGER, d_id INTEGER, d_name TEXT, ${ADDRESS('d')}, d_tax INTEGER, d_ytd INTEGER, d_next_o_id INTEGER, ` +
    'PRIMARY KEY (d_w_id, d_id)',
  tpcc_customer:
    `c_w_id INTEGER, c_d_id INTEGER, c_id INTEGER, c_first TEXT, c_middle TEXT, c_last TEXT, ${ADDRESS('c')}, c_phone TEXT, ` +
    'c_since INTEGER, c_credit TEXT, c_credit_lim INTEGER, c_discount INTEGER, c_balance INTEGER, c_ytd_payment INTEGER, ' +
    'c_payment_cnt INTEGER, c_delivery_cnt INTEGER, c_data TEXT, PRIMARY KEY (c_w_id, c_d_id, c_id)',
  tpcc_history:
    'h_c_id INTEGER, h_c_d_id INTEGER, h_c_w_id INTEGER, h_d_id INTEGER, h_w_id INTEGER, h_date INTEGER, h_amount INTEGER, h_data TEXT',
  tpcc_orders:
    'o_w_id INTEGER, o_d_id INTEGER, o_id INTEGER, o_c_id INTEGER, o_entry_d INTEGER, o_carrier_id INTEGER, o_ol_cnt INTEGER, ' +
    'o_all_local INTEGER, PRIMARY KEY (o_w_id, o_d_id, o_id)',
  tpcc_new_order:
    'no_w_id INTEGER, no_d_id INTEGER, no_o_id INTEGER, PRIMARY KEY (no_w_id, no_d_id, no_o_id)',
  tpcc_order_line:
    'ol_w_id INTEGER, ol_d_id INTEGER, ol_o_id INTEGER, ol_number INTEGER, ol_i_id INTEGER, ol_supply_w_id INTEGER, ' +
    'ol_delivery_d INTEGER, ol_quantity INTEGER, ol_amount INTEGER, ol_dist_info TEXT, ' +
    'PRIMARY KEY (ol_w_id, ol_d_id, ol_o_id, ol_number)',
  tpcc_stock:
    `s_w_id INTEGER, s_i_id INTEGER, s_quantity INTEGER, ${DISTRICT_TEXTS.map((name) => `${name} TEXT`).join(', ')}, ` +
    's_ytd INTEGER, s_order_cnt INTEGER, s_remote_cnt INTEGER, s_data TEXT, PRIMARY KEY (s_w_id, s_i_id)',
};

/** These indexes find customers by name, and a customer's last order. */
export const INDEXES: readonly string[] = [
  'CREATE INDEX tpcc_customer_name ON tpcc_customer (c_w_id, c_d_id, c_last, c_first)',
  'CREATE INDEX tpcc_orders_customer ON tpcc_orders (o_w_id, o_d_id, o_c_id, o_id)',
];
