/** Formats the volumes in the cluster status. */
import type { TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { ClusterReport, VolumeReport } from '../../compute-node/server/admin/api.ts';
import type { HistoryWindow } from '../../compute-node/timelines/api.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import type { SegmentStatus } from '../../src/messages/status.ts';
import { formatWindow, pointInTimeText } from '../terminal/points-in-time.ts';
import { formatDuration } from '../terminal/progress.ts';
import type { Style } from '../terminal/style.ts';
import { tableText } from './table-text.ts';

const MAX_LISTED = 5;
const LEGEND = [
  "LSN: a position in a volume's log; a commit is durable once four of six storage nodes have it",
  "epoch: rises whenever a compute node becomes the volume's primary, the one that writes",
  'protection group: up to 10 GiB of a volume, with six copies',
];
/** Beyond this many open volumes, those that were not used recently get one line and their warnings. */
const MAX_DETAILED_VOLUMES = 64;

export function volumesSection(report: ClusterReport, style: Style): readonly string[] {
  return [
    style.bold('Volumes'),
    isSummary(report) ? summaryText(report) : volumesText(report, style),
    ...(report.isComplete === false
      ? [style.yellow('The volumes cannot be listed now, so those that are not open here may be missing.\n')]
      : []),
    ...concerns(report, style),
  ];
}

/** Returns true if the report has only the volumes that need attention. */
export function isSummary({ attention, total }: ClusterReport): boolean {
  return attention !== undefined && total !== undefined;
}

function summaryText({ attention, total, computeNodes, isComplete }: ClusterReport): string {
  const isKnown = isComplete !== false && computeNodes.every(({ reachable }) => reachable);
  const open = computeNodes.reduce((sum, { counts }) => sum + (counts?.holder ?? 0), 0);
  const kinds = Object.entries(attention?.counts ?? {}).map(([kind, count]) => `${count} ${kind}`);
  const needs =
    total === 0
      ? `None ${isKnown ? 'needs' : 'is known to need'} attention`
      : `${total} ${total === 1 ? 'needs' : 'need'} attention: ${kinds.join(', ')}`;
  return `  ${attention?.volumes} ${isComplete === false ? 'known' : 'in all'}, ${open} open. ${needs}.\n  For details, run \`tidemark status\` with a name, a pattern or --all.\n`;
}

function concerns({ attention }: ClusterReport, style: Style): readonly string[] {
  const rows = (attention?.concerns ?? []).map(({ name, kind, text }) => [
    name,
    (kind === 'failing' ? style.red : style.yellow)(kind),
    text,
  ]);
  if (rows.length === 0) return [];
  return [style.bold('Needs attention'), tableText(['volume', 'state', 'reason'], rows, new Set(), style)];
}

/** What the report says about one volume outside its own entry. */
interface VolumeFacts {
  readonly primary: string | undefined;
  /** What to say if no primary is known. */
  readonly closedText: string;
  readonly window: HistoryWindow | undefined;
  /** The volume's segments on each storage node that has some. */
  readonly keepers: readonly (readonly SegmentStatus[])[];
  readonly isBrief: boolean;
}

function volumesText(
  { volumes, nodes, windows, computeNodes, total, isComplete }: ClusterReport,
  style: Style,
): string {
  if (volumes.length === 0 && isComplete === false) return '  unknown\n';
  if (volumes.length === 0) return total === undefined ? '  none yet\n' : '  none matches\n';
  const closedText = closedTextOf(computeNodes, isComplete);
  const primaries = new Map<string, string>();
  for (const node of computeNodes.toReversed())
    for (const { name, role } of node.volumes) if (role === 'holder') primaries.set(name, node.computeId);
  const segmentsOfNodes = nodes.map(({ status }) =>
    Map.groupBy(status?.segments ?? [], ({ volume }): string => volume),
  );
  const hasMany = volumes.filter(({ open }) => open).length > MAX_DETAILED_VOLUMES;
  const texts = volumes.map((volume) => {
    const window = windows[volume.name];
    const keepers = segmentsOfNodes
      .map((segments) => segments.get(volume.status?.volume ?? '') ?? [])
      .filter(({ length }) => length > 0);
    // Only the most recently used volumes have a window in the report.
    const isBrief = hasMany && window === undefined;
    return volumeText(
      volume,
      { primary: primaries.get(volume.name), closedText, window, keepers, isBrief },
      style,
    );
  });
  const hasPositions = volumes.some(({ status }) => status !== null);
  const legend = LEGEND.map((line) => `  ${style.dim(line)}\n`).join('');
  return [...texts, ...(hasPositions ? [legend] : [])].join('\n');
}

function closedTextOf(computeNodes: readonly TopologyNode[], isComplete = true): string {
  const silent = computeNodes.filter(({ reachable }) => !reachable).map(({ computeId }) => computeId);
  if (silent.length > 0)
    return `unknown: not open here, but ${listText(silent)} ${silent.length === 1 ? 'does' : 'do'} not respond`;
  return isComplete ? 'not open: opens on first use' : 'unknown: not open here';
}

function volumeText(volume: VolumeReport, facts: VolumeFacts, style: Style): string {
  const { status, engine } = volume;
  if (status === null) {
    const where =
      facts.primary === undefined ? facts.closedText : `its primary is compute node ${facts.primary}`;
    return `  ${style.bold(volume.name)}   ${style.dim(volume.open ? 'opening' : where)}\n`;
  }
  const lines = [
    `  ${style.bold(volume.name)}   durable up to LSN ${status.vdl}   ${waitingText(status.headLsn - status.vdl)}   ` +
      `epoch ${status.epoch.number}   protection groups ${status.pgCount}` +
      (status.hasReadLease
        ? ''
        : `   ${style.yellow('reads wait for storage nodes to confirm this primary')}`),
  ];
  if (engine !== null && !facts.isBrief) {
    const { bytes, limitBytes, hits, misses, fileHits, fileBytes } = engine.pageCache;
    const shareOf = (count: number): string =>
      hits + misses === 0 ? '' : ` (${((100 * count) / (hits + misses)).toFixed(1)} % hits)`;
    const file =
      fileBytes + fileHits === 0 ? '' : `cache file ${formatBytes(fileBytes)}${shareOf(fileHits)}   `;
    // The size is also 0 if it could not be read.
    const size = engine.databasePages === 0 ? '' : `${formatBytes(engine.databasePages * 4096)} database   `;
    lines.push(
      `  ${size}page cache ${formatBytes(bytes)} of ${formatBytes(limitBytes)}${shareOf(hits - fileHits)}   ${file}` +
        `${engine.commits} commits   ${engine.statements} statements   ${engine.connections} connections   ` +
        `${engine.openTransactions} open transactions`,
    );
  }
  if (status.obstacle != null) lines.push(`  ${style.red(`writes are blocked: ${status.obstacle.why}`)}`);
  if (status.stampsAheadMs !== undefined) {
    const warning = `Warning: commit timestamps are ${formatDuration(status.stampsAheadMs)} ahead of this compute node's clock. Check the clocks. Until they agree, specify recent points in time by LSN or snapshot. If the clocks are right, see docs/operation/clocks.md.`;
    lines.push(`  ${style.yellow(warning)}`);
  }
  if (facts.isBrief) return `${lines.join('\n')}\n`;
  lines.push(`  ${historyText(volume, facts)}`);
  const rows = status.nodes.map((node) => [
    node.az,
    node.nodeId,
    node.connected ? style.green('connected') : style.red('down'),
    sclText(node.scls),
    String(node.lagRecords),
    formatBytes(node.queuedBytes),
    node.ackLatencyMs === null ? '' : `${node.ackLatencyMs.toFixed(2)} ms`,
    node.readLatencyMs === null ? '' : `${node.readLatencyMs.toFixed(2)} ms`,
  ]);
  const head = [
    'zone',
    'node',
    'stream',
    'has up to LSN',
    'unconfirmed',
    'queued',
    'write time',
    'read time',
  ];
  return `${lines.join('\n')}\n${tableText(head, rows, new Set([3, 4, 5, 6, 7]), style)}`;
}

/** Describes the volume's history and its size: all stored bytes minus each replica's current pages. */
function historyText({ status, engine }: VolumeReport, { window, keepers }: VolumeFacts): string {
  const segments = keepers.flat();
  const logBytes = segments.reduce((sum, { storedBytes }) => sum + storedBytes, 0);
  const pageBytes = segments.reduce((sum, segment) => sum + segment.pageBytes, 0);
  // Every PG has six segments. With more than six nodes, each node stores only some of them.
  const copies = segments.length / Math.max(1, status?.pgCount ?? 1);
  const presentBytes = copies * (engine?.databasePages ?? 0) * 4096;
  const past =
    presentBytes === 0 ? '' : `history ${formatBytes(logBytes + Math.max(0, pageBytes - presentBytes))}   `;
  const kept =
    window === undefined
      ? ''
      : `window ${formatWindow(window.windowMs)}, back to ${pointInTimeText(window.floorLsn, window.oldestMicros)}   `;
  const stored = `stored on ${keepers.length} nodes: log ${formatBytes(logBytes)}, pages ${formatBytes(pageBytes)}`;
  return `${kept}${past}${stored}`;
}

function waitingText(records: number): string {
  return records > 0 ? `${records} more records on their way` : 'nothing waits';
}

/** One PG: its SCL. Several: the span, as a list would be long. */
function sclText(scls: readonly { readonly scl: number }[]): string {
  const values = scls.map(({ scl }) => scl);
  if (values.length === 0) return '';
  const low = Math.min(...values);
  const high = Math.max(...values);
  return low === high ? String(low) : `${low}–${high}`;
}

/** Lists only the first few names, because a node may have thousands of volumes. */
export function listText(names: readonly string[], count = names.length): string {
  const shown = names.slice(0, MAX_LISTED);
  if (shown.length === count) return shown.join(', ');
  if (shown.length === 0) return count === 1 ? '1 volume' : `${count} volumes`;
  return `${shown.join(', ')} and ${count - shown.length} more`;
}
