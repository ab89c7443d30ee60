/** The Prometheus metrics of global databases. */
import { gauge, type Metric, type Sample } from '../../../src/base/prometheus.ts';
import { highest } from '../../monitoring/volume-series.ts';
import type { ComputeNode } from '../../node.ts';
import type { GlobalStatus } from './api.ts';

export function globalMetrics({ features, monitor }: ComputeNode): readonly Metric[] {
  const globals = highest(features.global.held, monitor.series.limit, urgencyOf);
  const perGlobal = (pick: (status: GlobalStatus) => number): readonly Sample[] =>
    globals.flatMap((status) =>
      status.secondaries.map((secondary): Sample => {
        const { name, region, otherRegion } = status;
        const other = secondary.region === region ? otherRegion : secondary.region;
        return [{ volume: name, region, other_region: other }, pick({ ...status, ...secondary })];
      }),
    );
  return [
    gauge(
      'global_primary',
      '1 if this is the primary region of a global volume, 0 if it is a secondary region.',
      perGlobal(({ role }) => (role === 'primary' ? 1 : 0)),
    ),
    gauge(
      'global_lag_seconds',
      'Age of the oldest commit that a secondary region may lack: other_region, or this region if other_region is the primary region.',
      perGlobal(({ lagMs }) => lagMs / 1000),
    ),
    gauge(
      'global_replicating',
      '0 while the regions have no contact, are changing roles, or the copy does not follow.',
      perGlobal(({ state }) => (state === 'replicating' || state === 'copying' ? 1 : 0)),
    ),
    gauge(
      'global_blocked',
      '1 while the --max-lag of other_region stops writes in the primary region.',
      perGlobal(({ isBlocked }) => (isBlocked ? 1 : 0)),
    ),
  ];
}

/** Ranks a global volume by its lag, and above all others if it is blocked or does not replicate. */
function urgencyOf(status: GlobalStatus): number {
  const lagsMs = status.secondaries.map(({ state, isBlocked, lagMs }) =>
    isBlocked || state !== 'replicating' ? Number.MAX_SAFE_INTEGER : lagMs,
  );
  return Math.max(0, ...lagsMs);
}
