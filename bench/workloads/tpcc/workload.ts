/** TPC-C's mix of five transactions (clause 5.2.3), with one request per statement and no think time. */
import type { Mode, SqlClient } from '../../ways/way.ts';
import { pickByShare } from '../mix.ts';
import type { CheckedWorkload } from '../workload.ts';
import { findBreaches } from './consistency.ts';
import { delivery } from './delivery.ts';
import { fillTpcc } from './fill.ts';
import { newOrder, UnusedItem } from './new-order.ts';
import { orderStatus } from './order-status.ts';
import { payment } from './payment.ts';
import { stockLevel } from './stock-level.ts';
import { DISTRICTS, type Scale } from './tables.ts';
import type { Profile, Terminal } from './terminal.ts';

type TransactionKind = 'New-Order' | 'Payment' | 'Order-Status' | 'Delivery' | 'Stock-Level';

interface Transaction {
  readonly share: number;
  readonly mode: Mode;
  readonly profile: Profile;
}

const TRANSACTIONS: Readonly<Record<TransactionKind, Transaction>> = {
  'New-Order': { share: 0.45, mode: 'write', profile: newOrder },
  Payment: { share: 0.43, mode: 'write', profile: payment },
  'Order-Status': { share: 0.04, mode: 'read', profile: orderStatus },
  Delivery: { share: 0.04, mode: 'write', profile: delivery },
  'Stock-Level': { share: 0.04, mode: 'read', profile: stockLevel },
};

export const KINDS = Object.keys(TRANSACTIONS) as readonly TransactionKind[];
const SHARES = KINDS.map((kind) => [kind, TRANSACTIONS[kind].share] as const);

export function tpcc(scale: Scale): CheckedWorkload {
  return {
    name: 'TPC-C',
    prepare: (client) => fillTpcc(client, scale),
    operation: (client, index) => {
      const terminal = terminalOf(scale, index);
      return () => perform(client, pickByShare(SHARES), terminal);
    },
    findViolations: findBreaches,
  };
}

/** Distributes terminals over the warehouses first, and then over their districts. */
export function terminalOf(scale: Scale, index: number): Terminal {
  return {
    scale,
    warehouse: 1 + (index % scale.warehouses),
    district: 1 + (Math.floor(index / scale.warehouses) % DISTRICTS),
  };
}

/** An order that is rolled back for its unused item counts as completed, as in the standard. */
export async function perform(client: SqlClient, kind: TransactionKind, terminal: Terminal): Promise<void> {
  const { mode, profile } = TRANSACTIONS[kind];
  try {
    await client.transaction(profile(terminal), mode);
  } catch (error) {
    if (!(error instanceof UnusedItem)) throw error;
  }
}
