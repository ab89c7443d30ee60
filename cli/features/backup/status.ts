/** Shows the backups in the cluster status. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import type { StatusPart } from '../../reports/status-part.ts';
import { named } from '../../reports/status-verdict.ts';
import { isSummary } from '../../reports/status-volumes.ts';
import type { Style } from '../../terminal/style.ts';
import { backupHeading, backupStatusText } from './backup-report.ts';

export const STATUS_PART: StatusPart = {
  problems: problemsOf,
  lines: { appendix: backupSection },
  narrowed: ({ backup }, isWanted) => ({
    backup:
      backup == null ? null : { ...backup, volumes: backup.volumes.filter(({ name }) => isWanted(name)) },
  }),
};

function problemsOf({ backup }: ClusterReport): readonly string[] {
  const failing = (backup?.volumes ?? [])
    .filter((volume) => volume.state === 'failing' || volume.backup?.verified?.problem != null)
    .map(({ name }) => name);
  return failing.length === 0 ? [] : [`the backup of ${named('volume', failing)} fails`];
}

function backupSection(report: ClusterReport, style: Style): readonly string[] {
  const text = isSummary(report) ? backupHeading : backupStatusText;
  return report.backup == null ? [] : [text(report.backup, style)];
}
