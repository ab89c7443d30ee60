/** Formats the storage nodes in the cluster status. */
import type { ClusterReport, NodeReport } from '../../compute-node/server/admin/api.ts';
import { formatBytes, percentOf } from '../../src/base/format-bytes.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { totalsOf } from '../../src/messages/segment-totals.ts';
import { isShort, shortageText } from '../../src/messages/shortages.ts';
import { isNearItemLimit } from '../../src/messages/status.ts';
import { hungDiskText, runsTwiceText } from '../../src/messages/voting.ts';
import { formatDuration } from '../terminal/progress.ts';
import { PLAIN, type Style } from '../terminal/style.ts';
import { tableText } from './table-text.ts';

export type NodesReport = Pick<ClusterReport, 'nodes' | 'computeNodes'>;

/** Beyond `maxRows`, it leaves out the nodes that are up and lag least. */
export function activityTable(
  { nodes, computeNodes }: NodesReport,
  style: Style,
  maxRows = nodes.length,
): string {
  const lags = computeNodes.flatMap((node) => node.lags ?? []);
  const lagOf = (node: NodeReport): number =>
    lags.reduce((sum, { nodeId, records }) => sum + (nodeId === node.nodeId ? records : 0), 0) +
    (node.status?.missedRecords ?? 0);
  // Only the node itself knows what it lacks of closed volumes.
  const lagText = (node: NodeReport): string =>
    node.status !== null ? String(lagOf(node)) : lagOf(node) === 0 ? '?' : `${lagOf(node)}+`;
  const worstFirst = byZone(nodes).sort((a, b) => Number(isUp(a)) - Number(isUp(b)) || lagOf(b) - lagOf(a));
  const rows = byZone(worstFirst.slice(0, maxRows)).map((node, i, shown) => [
    node.az === shown[i - 1]?.az ? '' : node.az,
    node.nodeId,
    lagText(node),
    node.status === null ? '' : String(totalsOf(node.status).uncoalescedRecords),
    stateText(node, style),
  ]);
  const hidden = worstFirst.slice(maxRows);
  const unknown = computeNodes.filter((node) => node.lags === undefined).map(({ computeId }) => computeId);
  return (
    tableText(['zone', 'node', 'lag', 'uncoalesced', 'state'], rows, new Set([2, 3]), style) +
    (hidden.length === 0 ? '' : `  and ${hidden.length} more, ${hidden.filter(isUp).length} of them up\n`) +
    (unknown.length === 0
      ? ''
      : `  ${style.yellow(`The lag leaves out the volumes of ${unknown.join(', ')}.`)}\n`)
  );
}

export function processTable(nodes: readonly NodeReport[], style: Style): string {
  const head = ['node', 'address', 'version', 'up', 'disk', 'memory', 'segments', 'scrubbed'];
  const rows = byZone(nodes).map(({ nodeId, address, status }) =>
    status === null
      ? [nodeId, address]
      : [
          nodeId,
          address,
          status.version,
          formatDuration(status.uptimeMs),
          formatBytes(status.diskBytes),
          formatBytes(status.memoryBytes),
          String(totalsOf(status).segments),
          scrubText(status.lastScrubMicros),
        ],
  );
  const errors = byZone(nodes).flatMap(({ nodeId, error, starting, vacated }) =>
    error && !starting && !vacated
      ? `  ${style.red(error.includes(nodeId) ? error : `${nodeId}: ${error}`)}\n`
      : [],
  );
  return tableText(head, rows, new Set([3, 4, 5, 6]), style) + errors.join('');
}

export function isUp(node: NodeReport): boolean {
  return stateText(node, PLAIN) === 'up';
}

function byZone(nodes: readonly NodeReport[]): NodeReport[] {
  return nodes.toSorted((a, b) => a.az.localeCompare(b.az, 'en') || a.nodeId.localeCompare(b.nodeId, 'en'));
}

function stateText(node: NodeReport, style: Style): string {
  if (node.starting != null) {
    const { doneBytes, totalBytes } = node.starting;
    return style.yellow(`starting${totalBytes === 0 ? '' : `, ${percentOf(doneBytes, totalBytes)}`}`);
  }
  if (node.lost) return node.vacated ? style.dim('lost, vacated') : style.red('lost');
  if (node.vacated) return style.dim(node.reachable ? 'drained, vacated' : 'unreachable, vacated');
  if (!node.reachable) return style.red('unreachable');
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
    ...(node.status?.segmentsBehind || node.status?.missedRecords ? ['catching up from peers'] : []),
    ...(quarantined > 0 ? [`${quarantined} quarantined`] : []),
    ...(suspect > 0 ? [`${suspect} suspect pages`] : []),
    ...(copying > 0
      ? [`${copying} hydrating${copying === hydrating.length ? shareText(hydrating) : ''}`]
      : []),
  ];
  return problems.length > 0 ? style.yellow(problems.join(', ')) : style.green('up');
}

/** Returns the warnings that are too long for a cell of the table. */
export function nodeWarnings(report: ClusterReport, style: Style): readonly string[] {
  const short = new Map(
    report.nodes.flatMap(({ nodeId, status }) =>
      status?.disk != null && isShort(status.disk) ? [[nodeId as NodeId, status.disk] as const] : [],
    ),
  );
  const full = report.nodes
    .filter(({ status }) => status !== null && isNearItemLimit(status))
    .map(({ nodeId }) => nodeId);
  return [
    short.size > 0 && style.red(shortageText(short)),
    full.length > 0 &&
      style.yellow(`Near or at the limit of volumes: ${full.join(', ')}. Drop volumes, or add memory.`),
  ].filter((warning) => warning !== false);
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
