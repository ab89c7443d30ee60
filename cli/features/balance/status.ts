/** Shows the load of each compute node in the status, and the moves that balanced it. */
import type { ClusterReport } from '../../../compute-node/server/admin/api.ts';
import type { StatusPart } from '../../reports/status-part.ts';
import { tableText } from '../../reports/table-text.ts';
import { formatDuration } from '../../terminal/progress.ts';
import type { Style } from '../../terminal/style.ts';

const MAX_MOVES = 20;

export const STATUS_PART: StatusPart = {
  computeColumn: { head: 'load', cell: ({ balance }) => balance?.load.toFixed(2) ?? '' },
  lines: { sections: balancingMoves },
};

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
