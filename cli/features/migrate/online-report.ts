/** Renders the results of `tidemark migrate --online` and of a verification by replay. */
import type { OnlineOutcome } from '../../../client/features/migrate/api.ts';
import { formatDuration } from '../../terminal/progress.ts';
import { printableLine } from '../../terminal/width.ts';
import { plural } from '../../text/plural.ts';

/** Continues the line that names the applied migrations. */
export function onlineText({ pauseMs, verification }: OnlineOutcome): string {
  const lines =
    verification === null
      ? []
      : [
          `Verified by replay: ${plural(verification.rows, 'row')} in ${plural(verification.tables, 'table')}.`,
          ...uncomparedLines(verification.uncompared),
        ];
  const pause = pauseMs === null ? '' : `; clients waited ${formatDuration(pauseMs)}`;
  return ` online${pause}\n${lines.map((line) => `  ${printableLine(line)}\n`).join('')}`;
}

/** `urlOption` is empty, or begins with a space. */
export function rollbackText(volumes: string, outcomes: readonly OnlineOutcome[], urlOption: string): string {
  const rollback = `tidemark deploy rollback ${volumes}${urlOption}`;
  const line = outcomes.every(({ rollbackObstacle }) => rollbackObstacle === null)
    ? `To roll back, keeping later writes: ${rollback}`
    : `To roll back, without later writes: ${rollback} --discard-writes`;
  return `${printableLine(line)}\n  That is possible until the next migration, or until the history window has passed.\n`;
}

export function uncomparedLines(
  columns: readonly { readonly table: string; readonly column: string }[],
): readonly string[] {
  const names = columns.map(({ table, column }) => `${table}.${column}`).join(', ');
  return names === '' ? [] : [`Not compared, because they differ from run to run: ${names}.`];
}
