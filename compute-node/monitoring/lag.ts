/** Adds up, for each storage node, the records of this compute node's volumes that it has not acknowledged. */
import type { Lsn } from '../../src/log/lsn.ts';
import type { AdministeredLog } from '../log/volume-log.ts';

export interface NodeLag {
  readonly nodeId: string;
  readonly records: number;
}

type MeasuredLog = Pick<AdministeredLog, 'headLsn' | 'status'>;

export class StorageLags {
  /** The LSN at which no node lagged behind a log. Thousands of idle volumes then cost one comparison each. */
  readonly #evenAt = new WeakMap<MeasuredLog, Lsn>();

  /** Returns only the nodes that lag. */
  measure(logs: readonly MeasuredLog[]): readonly NodeLag[] {
    const sums = new Map<string, number>();
    for (const log of logs) {
      if (this.#evenAt.get(log) === log.headLsn) continue;
      const lags = log.status().nodes.filter(({ lagRecords }) => lagRecords > 0);
      if (lags.length === 0) this.#evenAt.set(log, log.headLsn);
      for (const { nodeId, lagRecords } of lags) sums.set(nodeId, (sums.get(nodeId) ?? 0) + lagRecords);
    }
    return [...sums].map(([nodeId, records]) => ({ nodeId, records }));
  }
}
