/** Formats the cluster status. It begins with a verdict, the storage nodes and the volumes, and ends with the details. */
import type { TopologyNode } from '../../compute-node/monitoring/topology.ts';
import type { ClusterReport } from '../../compute-node/server/admin/api.ts';
import { formatDuration } from '../terminal/progress.ts';
import type { Style } from '../terminal/style.ts';
import { printableFields } from '../terminal/width.ts';
import { findingsSection, tokenKeysSection } from './findings-report.ts';
import { redundancyColor, redundancySection } from './redundancy-report.ts';
import { spaceSection } from './space-report.ts';
import { activityTable, isUp, nodeWarnings, processTable } from './status-nodes.ts';
import { verdictText } from './status-verdict.ts';
import { listText, volumesSection } from './status-volumes.ts';
import { tableText } from './table-text.ts';
import { linesAt, type StatusPart } from './status-part.ts';

const NODES_LEGEND =
  'lag: log records that the node lacks; uncoalesced: those that it has yet to turn into pages';

export function renderStatus(received: ClusterReport, style: Style, parts: readonly StatusPart[]): string {
  const report = printableFields(received);
  const troubled = report.nodes.filter((node) => !node.vacated && !isUp(node)).map(({ nodeId }) => nodeId);
  const warnings = [...nodeWarnings(report, style), ...linesAt('nodeWarnings', parts, report, style)];
  return [
    verdictText(report, troubled, style, parts),
    ...(report.authWarnings ?? []).map((warning) => style.yellow(`Warning: ${warning}`)),
    ...clockWarnings(report, style),
    ...findingsSection(report.findings ?? [], style),
    '',
    style.bold('Storage nodes'),
    `${activityTable(report, style)}  ${style.dim(NODES_LEGEND)}\n${warnings.map((line) => `  ${line}\n`).join('')}`,
    ...computeNodes(report, style, parts),
    redundancySection(report.redundancy, report.url, style),
    ...volumesSection(report, style),
    `${style.bold('cluster')} ${report.clusterId}   ${reachableText(report, style)}${levelText(report, style)}${encryptionText(report, style)}`,
    `${style.bold('compute node')} ${report.computeId}   ${report.url}   version ${report.version}   up ${formatDuration(report.uptimeMs)}`,
    ...linesAt('facts', parts, report, style),
    '',
    ...tokenKeysSection(report.tokenKeys ?? [], Date.now(), style),
    ...linesAt('sections', parts, report, style),
    style.bold('Storage processes'),
    processTable(report.nodes, style),
    ...spaceSection(report.nodes, style),
  ].join('\n');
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
function computeNodes(
  { computeNodes: nodes }: ClusterReport,
  style: Style,
  parts: readonly StatusPart[],
): readonly string[] {
  if (nodes.length < 2) return [];
  const newest = new Map(
    nodes.flatMap(({ volumes }) =>
      volumes.filter(({ role }) => role === 'holder').map(({ name, vdl }) => [name, vdl] as const),
    ),
  );
  const columns = parts.flatMap(({ computeColumn }) => computeColumn ?? []);
  const rows = nodes.map((node) => {
    const { computeId, url, label, volumes, counts } = node;
    const held = volumes.filter(({ role }) => role === 'holder').map(({ name }) => name);
    const followed = volumes
      .filter(({ role }) => role === 'follower')
      .map(({ name, vdl }) => `${name}${lagText((newest.get(name) ?? vdl) - vdl)}`);
    return [
      computeId,
      url,
      label ?? '',
      computeStateText(node, style),
      ...columns.map(({ cell }) => cell(node)),
      listText(held, counts?.holder),
      listText(followed, counts?.follower),
    ];
  });
  const first = ['compute node', 'address', 'label', 'state'];
  const head = [...first, ...columns.map((column) => column.head), 'primary of', 'replica of'];
  const figures = new Set(columns.map((_, i) => first.length + i));
  return [style.bold('Compute nodes'), tableText(head, rows, figures, style)];
}

function computeStateText({ reachable, unreachedPeers, withdrawal }: TopologyNode, style: Style): string {
  if (!reachable) return style.red('unreachable');
  const problems = [
    ...(withdrawal === undefined ? [] : ['not ready']),
    ...(unreachedPeers === undefined ? [] : [`cannot reach ${listText(unreachedPeers)}`]),
  ];
  return problems.length > 0 ? style.yellow(problems.join(', ')) : style.green('up');
}

function lagText(records: number): string {
  return records > 0 ? ` (${records} records behind)` : '';
}
