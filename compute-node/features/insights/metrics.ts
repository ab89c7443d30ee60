/** The Prometheus metrics of statements. */
import { counter, histogram, type Metric, type Sample } from '../../../src/base/prometheus.ts';
import type { ListedVolumes } from '../../monitoring/volume-series.ts';
import type { ComputeNode } from '../../node.ts';

export function insightsMetrics(
  { features, monitor }: ComputeNode,
  { readings }: ListedVolumes,
): readonly Metric[] {
  const measured = features.insights.cumulative(
    new Set(readings.map(({ volume }) => volume)),
    monitor.series.limit,
  );
  const perStatement = (pick: (volume: (typeof measured)[number]) => number): readonly Sample[] =>
    measured.map((volume) => [{ volume: volume.name }, pick(volume)]);
  return [
    histogram(
      'statement_seconds',
      'Statement latency, from submission to SQLite until the client has the result.',
      measured.map(({ name, ever }) => [{ volume: name }, ever.durations]),
    ),
    counter(
      'statement_failures_total',
      'Statements that failed.',
      perStatement(({ ever }) => ever.failures),
    ),
    counter(
      'statement_wait_seconds_total',
      'Time spent in statements, by wait state: cpu, storage, lock, quorum, client or model.',
      measured.flatMap(({ name, ever }) =>
        Object.entries(ever.waitSeconds).map(([state, spent]) => [{ volume: name, state }, spent] as const),
      ),
    ),
  ];
}
