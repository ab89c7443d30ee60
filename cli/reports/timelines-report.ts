/** Formats volumes, clones, snapshots and history windows for display. */
import type { HistoryWindow, Snapshot, VolumeNode } from '../../compute-node/timelines/api.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import { restrictionsText } from '../../src/register/restrictions-text.ts';
import type { Restrictions } from '../../src/register/tenant.ts';
import { formatTime } from '../../src/timeline/point-in-time.ts';
import { formatWindow, pointInTimeText } from '../terminal/points-in-time.ts';
import type { Style } from '../terminal/style.ts';
import { printable } from '../terminal/width.ts';
import { tableText } from './table-text.ts';

/**
 * Renders the volumes as a tree with each clone below its parent. A dropped parent appears as a placeholder.
 */
export function renderVolumes(
  volumes: readonly VolumeNode[],
  style: Style,
  restricted: readonly (Restrictions & { readonly name: string })[] = [],
): string {
  if (volumes.length === 0) return 'There are no volumes yet.\n';
  const head = ['volume', 'own', 'shared', 'window', 'snapshots', 'cloned at'];
  // Most volumes enforce foreign keys, so the column appears only if one does not.
  const hasKeyless = volumes.some(({ foreignKeys }) => !foreignKeys);
  if (hasKeyless) head.push('foreign keys');
  const hasConcurrent = volumes.some(({ concurrentTransactions }) => concurrentTransactions === true);
  if (hasConcurrent) head.push('concurrent transactions');
  const hasLimit = volumes.some(({ maxBytes }) => maxBytes != null);
  if (hasLimit) head.push('maximum size');
  const hasExpiry = volumes.some(({ expiresAtMicros }) => expiresAtMicros !== undefined);
  if (hasExpiry) head.push('expires');
  const states = new Map(restricted.map((volume) => [volume.name, printable(restrictionsText(volume))]));
  if (states.size > 0) head.push('state');
  const rows = treeRows(volumes, style).map(({ title, node }) =>
    node === null
      ? [title]
      : [
          title,
          bytesText(node.ownBytes),
          node.parent === null ? '' : bytesText(node.sharedBytes),
          formatWindow(node.windowMs),
          node.snapshots === 0 ? '' : String(node.snapshots),
          node.parent !== null ? `lsn:${node.parent.lsn}` : node.isMasked ? '(masked copy)' : '',
          ...(hasKeyless ? [node.foreignKeys ? '' : 'off'] : []),
          ...(hasConcurrent ? [node.concurrentTransactions ? 'on' : ''] : []),
          ...(hasLimit ? [node.maxBytes == null ? '' : formatBytes(node.maxBytes)] : []),
          ...(hasExpiry
            ? [`${timeText(node.expiresAtMicros ?? null)}${node.isOverdue ? ' (overdue)' : ''}`]
            : []),
          ...(states.size > 0 ? [states.get(node.name) ?? ''] : []),
        ],
  );
  return tableText(head, rows, new Set([1, 2, 3, 4]), style);
}

/** Completes "the volume …". */
export function expiryText(expiresAtMicros: number | null): string {
  return expiresAtMicros === null
    ? 'does not expire'
    : `expires at ${formatTime(expiresAtMicros)}, and is dropped then unless it has clones or snapshots`;
}

export function renderSnapshots(snapshots: readonly Snapshot[], volume: string, style: Style): string {
  if (snapshots.length === 0) return `${volume} has no snapshots.\n`;
  const rows = snapshots.map(({ name, lsn, committedAtMicros }) => [
    name,
    `lsn:${lsn}`,
    timeText(committedAtMicros),
  ]);
  return tableText(['snapshot', 'point in time', 'committed'], rows, new Set(), style);
}

export function renderWindow(volume: string, window: HistoryWindow): string {
  const { windowMs, floorLsn, oldestMicros, newestLsn, newestMicros } = window;
  const kept =
    windowMs === 0
      ? `${volume} keeps no history except its snapshots.`
      : `${volume} keeps ${formatWindow(windowMs)} of history.`;
  return `${kept}\nIts history reaches from ${pointInTimeText(floorLsn, oldestMicros)} to ${pointInTimeText(newestLsn, newestMicros)}.\n`;
}

interface TreeRow {
  readonly title: string;
  /** The volume, or null for a dropped volume that is kept for its clones. */
  readonly node: VolumeNode | null;
}

function treeRows(volumes: readonly VolumeNode[], style: Style): TreeRow[] {
  const known = new Set(volumes.map(({ volume }) => volume));
  const children = new Map<string, VolumeNode[]>();
  const roots: VolumeNode[] = [];
  for (const node of [...volumes].sort((a, b) => (a.name < b.name ? -1 : 1))) {
    if (node.parent === null) roots.push(node);
    else children.getOrInsert(node.parent.volume, []).push(node);
  }
  const rows: TreeRow[] = [];
  const addChildren = (volume: string, indent: string): void => {
    const below = children.get(volume) ?? [];
    for (const [i, node] of below.entries()) {
      const isLast = i === below.length - 1;
      rows.push({ title: `${style.dim(`${indent}${isLast ? '└─ ' : '├─ '}`)}${node.name}`, node });
      addChildren(node.volume, `${indent}${isLast ? '   ' : '│  '}`);
    }
  };
  for (const node of roots) {
    rows.push({ title: node.name, node });
    addChildren(node.volume, '');
  }
  for (const volume of [...children.keys()].filter((parent) => !known.has(parent as VolumeNode['volume']))) {
    rows.push({ title: style.dim(`(dropped: ${volume})`), node: null });
    addChildren(volume, '');
  }
  return rows;
}

function bytesText(bytes: number | null): string {
  return bytes === null ? '?' : formatBytes(bytes);
}

function timeText(micros: number | null): string {
  return micros === null ? '' : formatTime(micros);
}
