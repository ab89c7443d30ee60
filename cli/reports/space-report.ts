/** Says what takes the storage nodes' disk space. */
import type { NodeReport } from '../../compute-node/server/admin/api.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { Style } from '../terminal/style.ts';
import { tableText } from './table-text.ts';

const COLUMNS = [
  ['live data', 'liveBytes'],
  ['history', 'historyBytes'],
  ['log for peers', 'logBytes'],
  ['garbage', 'garbageBytes'],
  ['journal', 'journalBytes'],
] as const;

/** Returns no lines if no node reports its space. */
export function spaceSection(nodes: readonly NodeReport[], style: Style): readonly string[] {
  const rows = nodes.flatMap(({ nodeId, status }) => {
    if (status?.space == null) return [];
    const { space, disk } = status;
    return [
      [
        nodeId,
        ...COLUMNS.map(([, field]) => formatBytes(space[field])),
        disk === null ? '' : formatBytes(disk.freeBytes),
      ],
    ];
  });
  if (rows.length === 0) return [];
  const head = ['node', ...COLUMNS.map(([title]) => title), 'free'];
  return [style.bold('Disk space (estimated)'), tableText(head, rows, new Set([1, 2, 3, 4, 5, 6]), style)];
}
