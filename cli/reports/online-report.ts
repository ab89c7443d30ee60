/** Renders the results of `tidemark migrate --online` and of a verification by replay. */
import type { OnlineOutcome } from '../../client/migrate/api.ts';
import { formatDuration } from '../terminal/progress.ts';
import { printableLine } from '../terminal/width.ts';
import { plural } from './differences-report.ts';

/** Continues the line that names the applied migrations. `urlOption` is empty, or begins with a space. */
export function onlineText(volume: string, outcome: OnlineOutcome, urlOption: string): string {
  const { standby, pauseMs, verification, rollbackObstacle } = outcome;
  const rollback = `tidemark deploy rollback ${volume}${urlOption}`;
  const lines = [
    ...(verification === null
      ? []
      : [
          `Verified by replay: ${plural(verification.rows, 'row')} in ${plural(verification.tables, 'table')}.`,
          ...uncomparedLines(verification.uncompared),
        ]),
    rollbackObstacle === null
      ? `To roll back, keeping later writes: ${rollback}`
      : `To roll back, without later writes: ${rollback} --discard-writes`,
    `To finish, which drops ${standby}: tidemark deploy finish ${volume}${urlOption}`,
  ];
  const pause = pauseMs === null ? '' : `; clients waited ${formatDuration(pauseMs)}`;
  return ` online${pause}\n${lines.map((line) => `  ${printableLine(line)}\n`).join('')}`;
}

export function uncomparedLines(
  columns: readonly { readonly table: string; readonly column: string }[],
): readonly string[] {
  const names = columns.map(({ table, column }) => `${table}.${column}`).join(', ');
  return names === '' ? [] : [`Not compared, because they differ from run to run: ${names}.`];
}
