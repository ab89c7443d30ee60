/** The Prometheus metrics of backups. */
import { gauge, type Metric, type Sample } from '../../../src/base/prometheus.ts';
import { highest, type ListedVolumes } from '../../monitoring/volume-series.ts';
import type { ComputeNode } from '../../node.ts';
import type { VolumeBackup } from './upload/volume-backup.ts';

export function backupMetrics(
  { features, monitor }: ComputeNode,
  { primaries: volumes }: ListedVolumes,
): readonly Metric[] {
  const backups = new Set([
    ...volumes.flatMap(({ volume }) => features.backup?.volumes.of(volume) ?? []),
    ...highest(features.backup?.volumes.lagging ?? [], monitor.series.limit, ({ lagMs }) => lagMs),
  ]);
  const perBackup = (pick: (backup: VolumeBackup) => number): readonly Sample[] =>
    [...backups].map((backup) => [{ volume: backup.log.name }, pick(backup)]);
  return [
    gauge(
      'backup_lag_seconds',
      'Age of the oldest commit that cannot be restored from the backup yet.',
      perBackup(({ lagMs }) => lagMs / 1000),
    ),
    gauge(
      'backup_failing_volumes',
      'Volumes whose backup is failing or whose last trial restore failed.',
      features.backup === null ? [] : [[{}, features.backup.volumes.failingCount]],
    ),
  ];
}
