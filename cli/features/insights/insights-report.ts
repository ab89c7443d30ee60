/** Formats statement timings and waits as a table. */
import type { InsightsReport, StatementReport } from '../../../compute-node/features/insights/report.ts';
import type { Style } from '../../terminal/style.ts';
import { lineOf } from '../../reports/statements-report.ts';
import { tableText } from '../../reports/table-text.ts';

/** Waits below this share of a statement's time are not shown, because they do not explain slowness. */
const WORTH_REPORTING = 0.1;

export function insightsText({ statements, isPartial }: InsightsReport, limit: number, style: Style): string {
  const missing = isPartial ? 'Not every compute node could be asked, so statements may be missing.\n' : '';
  if (statements.length === 0) return missing || 'No statements ran in that period.\n';
  const all = statements.reduce((sum, { totalMs }) => sum + totalMs, 0);
  const hasConflicts = statements.some(({ conflicts }) => conflicts > 0);
  const hasMisses = statements.some(({ pagesFromFile, pagesFetched }) => pagesFromFile + pagesFetched > 0);
  const rows = statements
    .slice(0, limit)
    .map((statement) => [
      all === 0 ? '' : `${Math.round((100 * statement.totalMs) / all)} %`,
      String(statement.calls),
      timeText(statement.p50Ms),
      timeText(statement.p99Ms),
      String(statement.rowsRead),
      String(statement.pagesRead),
      ...(hasMisses ? [String(statement.pagesFromFile), String(statement.pagesFetched)] : []),
      ...(hasConflicts ? [String(statement.conflicts)] : []),
      waitsText(statement),
      statement.volume,
      lineOf(statement.sql),
    ]);
  const head = ['time', 'calls', 'p50', 'p99', 'rows read', 'pages read'];
  if (hasMisses) head.push('from file', 'from storage');
  if (hasConflicts) head.push('conflicts');
  const numeric = new Set(head.keys());
  head.push('spent on', 'volume', 'statement');
  const more = statements.length - rows.length;
  const rest = more === 0 ? '' : `  ${style.dim(`and ${more} more that took less time`)}\n`;
  return `${tableText(head, rows, numeric, style)}${rest}${missing}`;
}

/** Lists where a statement's time went, largest share first. */
function waitsText({
  totalMs,
  cpuMs,
  storageMs,
  lockMs,
  quorumMs,
  clientMs,
  modelMs,
}: StatementReport): string {
  const shares = [
    ['CPU', cpuMs],
    ['storage', storageMs],
    ['lock', lockMs],
    ['quorum', quorumMs],
    ['client', clientMs],
    ['model', modelMs],
  ] as const;
  return shares
    .filter(([, ms]) => ms >= totalMs * WORTH_REPORTING && ms > 0)
    .sort(([, a], [, b]) => b - a)
    .map(([name, ms]) => `${name} ${Math.min(100, Math.round((100 * ms) / totalMs))} %`)
    .join(', ');
}

function timeText(ms: number): string {
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  return ms < 10_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}
