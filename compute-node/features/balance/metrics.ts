/** The Prometheus metrics of balancing. */
import { counter, gauge, type Metric } from '../../../src/base/prometheus.ts';
import type { ComputeNode } from '../../node.ts';

export function balanceMetrics({ features }: ComputeNode): readonly Metric[] {
  return [
    gauge(
      'load',
      'Time that SQL threads work per second, smoothed over a few seconds.',
      features.balance.status.load,
    ),
    counter(
      'balancing_moves_total',
      'Volumes given to other compute nodes to balance the load.',
      features.balance.status.moved,
    ),
  ];
}
