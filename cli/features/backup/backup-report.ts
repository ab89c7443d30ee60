/** Formats backup status and backup lists for display. */
import type { BackupSummary } from '../../../compute-node/features/backup/archive/summary.ts';
import type { BackupStatus, VolumeBackupStatus } from '../../../compute-node/features/backup/status.ts';
import { DAY_MS } from '../../../src/backup/limits.ts';
import { exactId } from '../../../src/backup/lineage.ts';
import { formatBytes } from '../../../src/base/format-bytes.ts';
import { formatTime } from '../../../src/timeline/point-in-time.ts';
import { pointInTimeText } from '../../terminal/points-in-time.ts';
import { formatDuration } from '../../terminal/progress.ts';
import type { Style } from '../../terminal/style.ts';
import { printable } from '../../terminal/width.ts';
import { tableText } from '../../reports/table-text.ts';

const COLUMNS = ['restorable from', 'to', 'size', 'verified'];
const MICROS_PER_SECOND = 1_000_000;

export function backupHeading(status: BackupStatus, style: Style): string {
  const { url, keepMs, masterKey } = status;
  const encryption = masterKey === null ? 'not encrypted' : 'encrypted';
  return `${style.bold('Backup')} ${printable(url)}   ${keepMs / DAY_MS} days   ${encryption}\n${copiesText(status, style)}`;
}

function copiesText({ clusterId, otherLineages = [] }: BackupStatus, style: Style): string {
  if (otherLineages.length === 0) return '';
  const others = otherLineages.map(({ id, seenAtMicros }) => `${id}, last at ${second(seenAtMicros)}`);
  const warning = `Other copies of this cluster's disks have used this store: ${printable(others.join('; '))}.`;
  return `  ${style.yellow(warning)}\n  Restore this cluster's backup with --from-cluster ${printable(exactId(clusterId))}.\n`;
}

export function backupStatusText(status: BackupStatus, style: Style): string {
  const { volumes } = status;
  const rows = volumes.map((volume) => [
    volume.name,
    stateText(volume, style),
    ...cells(volume.backup, style),
  ]);
  const errors = volumes.flatMap(({ error }) =>
    error === null
      ? []
      : `  ${style.red(printable(error.message))}\n${error.nextStep ? `  ${printable(error.nextStep)}\n` : ''}`,
  );
  const isWaiting = volumes.some(({ state }) => state === 'waiting');
  return [
    backupHeading(status, style),
    tableText(['volume', 'state', ...COLUMNS], rows, new Set([4]), style),
    ...volumes.flatMap(({ backup }) => (backup === null ? [] : problems(backup, style))),
    ...new Set(errors),
    isWaiting
      ? '  Volumes wait in a queue. If one keeps waiting, `tidemark status` shows whether its primary can use the store.\n'
      : '',
  ].join('');
}

export function backupListText(backups: readonly BackupSummary[], style: Style): string {
  if (backups.length === 0) return 'No backups were found.\n';
  const isShared = new Set(backups.flatMap(({ clusterId }) => clusterId ?? [])).size > 1;
  const rows = backups.map((backup) => [
    backup.name,
    backup.id,
    ...cells(backup, style),
    backup.droppedAtMicros === null ? '' : second(backup.droppedAtMicros),
    printable(backup.snapshots.join(' ')),
    ...(isShared ? [printable(backup.clusterId ?? '')] : []),
  ]);
  const headings = ['volume', 'id', ...COLUMNS, 'dropped', 'snapshots', ...(isShared ? ['cluster'] : [])];
  const table = tableText(headings, rows, new Set([4]), style);
  return table + backups.flatMap((backup) => problems(backup, style)).join('');
}

function stateText({ state, lagMs, copying }: VolumeBackupStatus, style: Style): string {
  const behind = lagMs ? `${formatDuration(lagMs)} behind` : null;
  if (state === 'excluded') return style.dim(state);
  if (state === 'waiting') return style.yellow(state);
  if (state === 'failing') return style.red(behind === null ? state : `${state}, ${behind}`);
  const copied =
    copying === null ? '' : `, copying ${Math.floor((100 * copying.donePages) / copying.totalPages)} %`;
  return (behind ?? style.green('up to date')) + copied;
}

function cells(backup: BackupSummary | null, style: Style): readonly string[] {
  const [first, last] = [backup?.restorable[0], backup?.restorable.at(-1)];
  if (backup === null || first === undefined || last === undefined) return ['', '', '', ''];
  const { verified, sizeBytes } = backup;
  const trial =
    verified === null
      ? 'not yet'
      : verified.problem === null
        ? second(verified.atMicros)
        : style.red('failed');
  // The times are rounded up, so that `tidemark restore` at the printed time includes that state.
  return [
    second(first.from.micros, Math.ceil),
    second(last.to.micros, Math.ceil),
    formatBytes(sizeBytes),
    trial,
  ];
}

export function gapLines({ name, gaps }: BackupSummary): string[] {
  return gaps.map(
    ({ from, to }) =>
      `${name} has a gap between ${pointInTimeText(from.lsn, from.micros)} and ${pointInTimeText(to.lsn, to.micros)}`,
  );
}

function problems(backup: BackupSummary, style: Style): readonly string[] {
  const { name, verified } = backup;
  const lines = gapLines(backup);
  if (verified?.problem != null)
    lines.push(
      `${name} failed its trial restore at ${second(verified.atMicros)}: ${printable(verified.problem)}`,
    );
  return lines.map((line) => `  ${style.yellow(line)}\n`);
}

function second(micros: number, round = Math.floor): string {
  return formatTime(round(micros / MICROS_PER_SECOND) * MICROS_PER_SECOND);
}
