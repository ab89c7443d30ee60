/** Formats running statements for display. */
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import { withShortColumnLists } from '../../compute-node/engine/sql/column-lists.ts';
import type { KilledStatement } from '../../compute-node/server/admin/api.ts';
import { formatBytes } from '../../src/base/format-bytes.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { formatDuration } from '../terminal/progress.ts';
import type { Style } from '../terminal/style.ts';
import { displayWidth, printable } from '../terminal/width.ts';
import { tableText } from './table-text.ts';

/** Only the oldest statements are shown, because a busy compute node has hundreds that last a millisecond. */
const MAX_SHOWN = 20;
const MAX_SQL_COLUMNS = 80;

/** Returns a table of running statements, or an empty string if there are none. */
export function statementsText(statements: readonly RunningStatement[], style: Style): string {
  if (statements.length === 0) return '';
  const rows = statements
    .slice(0, MAX_SHOWN)
    .map((one) => [one.id, one.volume, formatDuration(one.ageMs), stateOf(one), lineOf(one.sql)]);
  const head = ['id', 'volume', 'age', 'waits for', 'statement'];
  const more = statements.length - rows.length;
  const rest = more === 0 ? '' : `  ${style.dim(`and ${more} more that started later`)}\n`;
  return `\n${style.bold('Running statements')}\n${tableText(head, rows, new Set([2]), style)}${rest}`;
}

function stateOf({ waitsFor, commit, changedPages, isIdle }: RunningStatement): string {
  if (isIdle) return 'client (idle transaction)';
  if (commit !== undefined) return `commit (${Math.floor((100 * commit.sentPages) / commit.totalPages)}%)`;
  if (waitsFor !== null || changedPages === undefined) return waitsFor ?? '';
  return `SQLite (${formatBytes(changedPages * PAGE_SIZE_BYTES)} changed)`;
}

export function killedText({ id, volume, ageMs, sql, ended }: KilledStatement): string {
  const what = `${id} of volume ${volume}, after ${formatDuration(ageMs)}: ${lineOf(sql)}`;
  return ended
    ? `Cancelled ${what}\n`
    : `Cancellation requested, but the statement is still running: ${what}\n`;
}

/** Collapses SQL to one line and truncates it to `MAX_SQL_COLUMNS` terminal columns. */
export function lineOf(sql: string): string {
  const line = printable(withShortColumnLists(sql.replace(/\s+/g, ' ').trim(), MAX_SQL_COLUMNS));
  if (displayWidth(line) <= MAX_SQL_COLUMNS) return line;
  let cut = '';
  let width = 1;
  for (const char of line) {
    width += displayWidth(char);
    if (width > MAX_SQL_COLUMNS) break;
    cut += char;
  }
  return `${cut}…`;
}
