/** Formats the cluster's redundancy: missing copies, failed nodes, moves, and what an operator can do. */
import { formatBytes } from '../../src/base/format-bytes.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import {
  failedNodeText,
  movedSubjectText,
  moveProgressText,
  movesText,
  obstacleText,
  type RedundancyReport,
  redundancyText,
  type SpareAdvice,
  spareAdvice,
  totalMoves,
  type VolumeRedundancy,
} from '../../src/quorum/redundancy.ts';
import { formatDuration } from '../terminal/progress.ts';
import { shellWord } from '../terminal/shell-word.ts';
import type { Style } from '../terminal/style.ts';
import { tableText } from './table-text.ts';

/** A count's age is shown from here on. */
const OLD_COUNT_MS = 10_000;

/** `url` is that of the compute node that made the report. */
export function redundancySection(report: RedundancyReport, url: string, style: Style): string {
  const { failedNodes, vacatedNodes, volumes } = report;
  const age =
    volumes !== null && volumes.ageMs >= OLD_COUNT_MS
      ? ` (Counted ${formatDuration(volumes.ageMs)} ago.)`
      : '';
  return [
    `${style.bold('Redundancy')}\n`,
    lines([
      redundancyColor(report, style)(redundancyText(report) + age),
      ...failedNodes.map((node) => failedNodeText(node, formatDuration)),
    ]),
    ...(volumes === null
      ? []
      : [
          obstacles(volumes, spareAdvice(report, url, shellWord), style),
          worstGroups(volumes, style),
          moves(volumes, style),
        ]),
    lines(
      vacatedNodes.map(
        (node) => `Nothing is left on ${node}. To retire it, run \`tidemark node remove ${node}\`.`,
      ),
    ),
  ].join('');
}

export function redundancyColor(
  { state, metadataCopies, volumes }: RedundancyReport,
  style: Style,
): Style['red'] {
  if (state === 'complete') return style.green;
  return Math.min(metadataCopies, volumes?.fewestCopies ?? metadataCopies) < WRITE_QUORUM
    ? style.red
    : style.yellow;
}

function obstacles({ obstacles: all }: VolumeRedundancy, advice: SpareAdvice | null, style: Style): string {
  return lines([
    ...all.map((obstacle) => style.red(obstacleText(obstacle))),
    ...(advice === null ? [] : [advice.introduction, ...advice.commands.map((command) => `  ${command}`)]),
  ]);
}

function worstGroups({ worstGroups: groups, degradedGroups }: VolumeRedundancy, style: Style): string {
  const rows = groups.map(({ volume, pg, copies, missing }) => [
    `${volume} PG ${pg}`,
    String(copies),
    missing.join(', '),
  ]);
  if (rows.length === 0) return '';
  return (
    tableText(['group', 'copies', 'missing'], rows, new Set([1]), style) + more(degradedGroups - rows.length)
  );
}

function moves(volumes: VolumeRedundancy, style: Style): string {
  const rows = volumes.moves.map((move) => [
    movedSubjectText(move),
    move.from,
    move.to,
    move.reason,
    moveProgressText(move),
  ]);
  if (rows.length === 0) return '';
  return (
    lines([movesText(volumes, formatBytes, formatDuration)]) +
    tableText(['move', 'from', 'to', 'reason', 'progress'], rows, new Set(), style) +
    more(totalMoves(volumes) - rows.length)
  );
}

function more(count: number): string {
  return count > 0 ? `  and ${count} more\n` : '';
}

function lines(texts: readonly string[]): string {
  return texts.map((text) => `  ${text}\n`).join('');
}
