/** Formats the cluster status for display. */
import type { TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { HistoryWindow } from '../../compute-node/timelines/api.ts';
import type { ClusterReport, NodeReport, VolumeReport } from '../../compute-node/server/admin/api.ts';
import { formatWindow, pointInTimeText } from '../terminal/points-in-time.ts';
import { formatBytes, percentOf } from '../../src/base/format-bytes.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { isShort, shortageText } from '../../src/messages/shortages.ts';
import { isNearItemLimit, type SegmentStatus } from '../../src/messages/status.ts';
import { formatDuration } from '../terminal/progress.ts';
import { PLAIN, type Style } from '../terminal/style.ts';
import { printableFields } from '../terminal/width.ts';
import { unusedKeyWarning } from './encryption-report.ts';
import { plainNodesOf, protectionLines } from './protections-report.ts';
import { redundancyColor, redundancySection } from './redundancy-report.ts';
import { spaceSection } from './space-report.ts';
import { verdictText } from './status-verdict.ts';
import { tableText } from './table-text.ts';
import { hungDiskText, runsTwiceText } from '../../src/messages/voting.ts';

const MAX_LISTED = 5;
const MAX_MOVES = 20;

/** Beyond this many open volumes, those that were not used recently get one line and their warnings. */
const MAX_DETAILED_VOLUMES = 64;

export function renderStatus(received: ClusterReport, style: Style): string {
  const report = printableFields(received);
  const troubled = report.nodes.filter((node) => !node.vacated && stateText(node, PLAIN) !== 'up');
  const parts = [
    verdictText(
      report,
      troubled.map(({ nodeId }) => nodeId),
      style,
    ),
    '',
    `${style.bold('cluster')} ${report.clusterId}   ${reachableText(report, style)}${levelText(report, style)}${encryptionText(report, style)}`,
    `${style.bold('compute node')} ${report.computeId}   ${report.url}   version ${report.version}   up ${formatDuration(report.uptimeMs)}`,
    ...protectionLines(report, style),
    ...(report.authWarnings ?? []).map((warning) => style.yellow(`Warning: ${warning}`)),
    ...clockWarnings(report, style),
    '',
    ...computeNodes(report, style),
    ...balancingMoves(report, style),
    style.bold('Storage nodes'),
    nodeTable(report, style) +
      shortages(report, style) +
      fullNodes(report, style) +
      unusedKeys(report, style),
    ...spaceSection(report.nodes, style),
    redundancySection(report.redundancy, report.url, style),
    style.bold('Volumes'),
    isSummary(report) ? summaryText(report) : volumesText(report, style),
    ...(report.isComplete === false
      ? [style.yellow('The volumes cannot be listed now, so those that are not open here may be missing.\n')]
      : []),
    ...concerns(report, style),
  ];
  return `${parts.join('\n')}`;
}

/** A vacated node does not count, because nothing depends on it. */
function reachableText({ nodes: all, redundancy }: ClusterReport, style: Style): string {
  const nodes = all.filter(({ vacated }) => !vacated);
  const reachable = nodes.filter((node) => node.reachable).length;
  const hung = nodes.filter(({ status }) => status?.diskHungMs).length;
  const sound = reachable - hung;
  const text = `${reachable} of ${nodes.length} storage nodes reachable${hung === 0 ? '' : `, ${hung} with a hung disk`}`;
  if (sound === nodes.length) return style.green(text);
  if (redundancy.state !== 'complete') return redundancyColor(redundancy, style)(text);
  return (sound >= 4 ? style.yellow : style.red)(text);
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

/** Every compute node measures the storage nodes. The first one's figures are the newest. */
function clockWarnings({ computeNodes }: ClusterReport, style: Style): readonly string[] {
  return computeNodes
    .flatMap(({ clocks = [] }, i) => clocks.filter(({ kind }) => i === 0 || kind === 'compute'))
    .flatMap(({ warning }) => (warning === null ? [] : style.yellow(`Warning: ${warning}. Synchronize it.`)));
}

function levelText({ level: levels }: ClusterReport, style: Style): string {
  const { level, possible } = levels;
  const next =
    possible > level ? style.yellow(` (all processes support level ${possible}: see tidemark upgrade)`) : '';
  return `   level ${level}${next}`;
}

/** Describes encryption at rest, or returns an empty string if no node encrypts its data. */
function encryptionText({ nodes }: ClusterReport, style: Style): string {
  const heard = nodes.filter(({ status }) => status !== null);
  const encrypted = heard.filter(({ status }) => (status?.masterKey ?? '') !== '').length;
  if (encrypted === 0) return '';
  return encrypted === heard.length
    ? '   encrypted'
    : style.yellow(`   encrypted on ${encrypted} of ${heard.length} storage nodes`);
}

/** Returns the table of compute nodes, or nothing if there is only one. */
function computeNodes({ computeNodes: nodes }: ClusterReport, style: Style): readonly string[] {
  if (nodes.length < 2) return [];
  const newest = new Map(
    nodes.flatMap(({ volumes }) =>
      volumes.filter(({ role }) => role === 'holder').map(({ name, vdl }) => [name, vdl] as const),
    ),
  );
  const rows = nodes.map((node) => {
    const { computeId, url, label, volumes, balance, counts } = node;
    const held = volumes.filter(({ role }) => role === 'holder').map(({ name }) => name);
    const followed = volumes
      .filter(({ role }) => role === 'follower')
      .map(({ name, vdl }) => `${name}${lagText((newest.get(name) ?? vdl) - vdl)}`);
    return [
      computeId,
      url,
      label ?? '',
      computeStateText(node, style),
      balance?.load.toFixed(2) ?? '',
      listText(held, counts?.holder),
      listText(followed, counts?.follower),
    ];
  });
  const head = ['compute node', 'address', 'label', 'state', 'load', 'primary of', 'replica of'];
  return [style.bold('Compute nodes'), tableText(head, rows, new Set([4]), style)];
}

function computeStateText({ reachable, unreachedPeers, withdrawal }: TopologyNode, style: Style): string {
  if (!reachable) return style.red('unreachable');
  const problems = [
    ...(withdrawal === undefined ? [] : ['not ready']),
    ...(unreachedPeers === undefined ? [] : [`cannot reach ${listText(unreachedPeers)}`]),
  ];
  return problems.length > 0 ? style.yellow(problems.join(', ')) : style.green('up');
}

/** Returns the table of the latest moves that balanced the load, or nothing if there were none. */
function balancingMoves({ computeNodes: nodes }: ClusterReport, style: Style): readonly string[] {
  const moves = nodes.flatMap(({ computeId: from, balance }) =>
    (balance?.moves ?? []).map((move) => ({ ...move, from })),
  );
  const rows = moves
    .sort((a, b) => b.atMicros - a.atMicros)
    .slice(0, MAX_MOVES)
    .map(({ atMicros, volume, from, to, reason }) => [
      `${formatDuration(Math.max(0, Date.now() - atMicros / 1_000))} ago`,
      volume,
      from,
      to,
      reason,
    ]);
  if (rows.length === 0) return [];
  const head = ['when', 'volume', 'from', 'to', 'reason'];
  return [style.bold('Moves that balanced the load'), tableText(head, rows, new Set(), style)];
}

function lagText(records: number): string {
  return records > 0 ? ` (${records} records behind)` : '';
}

/** Lists only the first few names, because a node may have thousands of volumes. */
function listText(names: readonly string[], count = names.length): string {
  const shown = names.slice(0, MAX_LISTED);
  if (shown.length === count) return shown.join(', ');
  if (shown.length === 0) return count === 1 ? '1 volume' : `${count} volumes`;
  return `${shown.join(', ')} and ${count - shown.length} more`;
}

function nodeTable(report: ClusterReport, style: Style): string {
  const head = ['az', 'node', 'address', 'state', 'version', 'up', 'disk', 'memory', 'segments', 'scrubbed'];
  const nodes = [...report.nodes].sort((a, b) => compare(a.az, b.az) || compare(a.nodeId, b.nodeId));
  let lastAz: string | null = null;
  const rows = nodes.map((node) => {
    const az = node.az === lastAz ? '' : node.az;
    lastAz = node.az;
    const { status } = node;
    return [
      az,
      node.nodeId,
      node.address,
      stateText(node, style),
      status?.version ?? '',
      status === null ? '' : formatDuration(status.uptimeMs),
      status === null ? '' : formatBytes(status.diskBytes),
      status === null ? '' : formatBytes(status.memoryBytes),
      status === null ? '' : String(totalsOf(status).segments),
      status === null ? '' : scrubText(status.lastScrubMicros),
    ];
  });
  return tableText(head, rows, new Set([5, 6, 7, 8]), style);
}

function stateText(node: NodeReport, style: Style): string {
  if (node.starting != null) {
    const { doneBytes, totalBytes } = node.starting;
    return style.yellow(`starting${totalBytes === 0 ? '' : `, ${percentOf(doneBytes, totalBytes)}`}`);
  }
  if (node.lost) return node.vacated ? style.dim('lost, vacated') : style.red('lost');
  if (node.vacated) return style.dim(node.reachable ? 'drained, vacated' : 'unreachable, vacated');
  if (!node.reachable) return style.red(`unreachable${node.error ? `: ${node.error}` : ''}`);
  const hung = hungDiskText(node.status ?? {});
  if (hung !== null) return style.red(hung);
  const twice = node.status && runsTwiceText(node.status);
  if (twice) return style.yellow(twice);
  const segments = node.status?.segments ?? [];
  const hydrating = segments.filter((segment) => !segment.hydrated);
  // A page has totals, and lists only some segments.
  const { disk, totals } = node.status ?? {};
  const copying = totals?.hydrating ?? hydrating.length;
  const quarantined = totals
    ? totals.notVoting - copying
    : segments.filter((segment) => segment.quarantined && segment.hydrated).length;
  const suspect = node.status === null ? 0 : totalsOf(node.status).pagesInDoubt;
  const problems = [
    ...(disk != null && isShort(disk) ? ['its disk is nearly full'] : []),
    ...(node.status?.isCopyingMetadata ? ['copying the metadata'] : []),
    ...(quarantined > 0 ? [`${quarantined} quarantined`] : []),
    ...(suspect > 0 ? [`${suspect} suspect pages`] : []),
    ...(copying > 0
      ? [`${copying} hydrating${copying === hydrating.length ? shareText(hydrating) : ''}`]
      : []),
  ];
  return problems.length > 0 ? style.yellow(problems.join(', ')) : style.green('up');
}

/** Returns the low-disk-space warning. It goes below the table, where the path fits. */
function shortages({ nodes }: ClusterReport, style: Style): string {
  const short = new Map(
    nodes.flatMap(({ nodeId, status }) =>
      status?.disk != null && isShort(status.disk) ? [[nodeId as NodeId, status.disk] as const] : [],
    ),
  );
  return short.size === 0 ? '' : `  ${style.red(shortageText(short))}\n`;
}

function fullNodes({ nodes }: ClusterReport, style: Style): string {
  const full = nodes
    .filter(({ status }) => status !== null && isNearItemLimit(status))
    .map(({ nodeId }) => nodeId);
  const warning = `Near or at the limit of volumes: ${full.join(', ')}. Drop volumes, or add memory.`;
  return full.length === 0 ? '' : `  ${style.yellow(warning)}\n`;
}

function unusedKeys(report: ClusterReport, style: Style): string {
  const warning = unusedKeyWarning(plainNodesOf(report), null);
  return warning === null ? '' : `  ${style.yellow(warning)}\n`;
}

/** Formats how long ago the last full scrub ended. */
function scrubText(micros: number): string {
  return micros === 0 ? '' : `${formatDuration(Math.max(0, Date.now() - micros / 1_000))} ago`;
}

/** Formats the percentage of pages that hydration has copied so far. */
function shareText(hydrating: readonly { hydratedPages: number; hydrationPages: number }[]): string {
  const done = hydrating.reduce((sum, { hydratedPages }) => sum + hydratedPages, 0);
  const total = hydrating.reduce((sum, { hydrationPages }) => sum + hydrationPages, 0);
  return total === 0 ? '' : ` (${Math.floor((100 * done) / total)} %)`;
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
  const segmentsOfNodes = nodes.map(({ status }) => {
    const byVolume = new Map<string, SegmentStatus[]>();
    for (const segment of status?.segments ?? [])
      byVolume.set(segment.volume, [...(byVolume.get(segment.volume) ?? []), segment]);
    return byVolume;
  });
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
  return texts.join('\n');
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
    `  ${style.bold(volume.name)}   VDL ${status.vdl}   VCL ${status.vcl}   head ${status.headLsn}   GC horizon ${status.floor}   ` +
      `epoch ${status.epoch.number}.${status.epoch.writerId}   ${status.pgCount} PG   ` +
      `read lease ${status.hasReadLease ? style.green('held') : style.yellow('not held')}`,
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
  const head = ['az', 'node', 'stream', 'SCL', 'lag', 'queued', 'ack', 'page read'];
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

/** One PG: its SCL. Several: the span, as a list would be long. */
function sclText(scls: readonly { readonly scl: number }[]): string {
  const values = scls.map(({ scl }) => scl);
  if (values.length === 0) return '';
  const low = Math.min(...values);
  const high = Math.max(...values);
  return low === high ? String(low) : `${low}–${high}`;
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
