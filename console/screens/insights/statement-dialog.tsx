/** Shows one statement pattern: where its time was spent, and its plan. */
import type { StatementReport } from '../../api/admin.ts';
import { LAYERS, type Layer } from '../../charts/load.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { bytesText } from '../../grid/cell.ts';
import { formatPlace, placeWith } from '../../state/place.ts';
import { Plan } from '../sql/plan.tsx';

const WAITS = Object.keys(LAYERS) as readonly Layer[];

interface StatementDialogProps {
  readonly from: string;
  readonly statement: StatementReport;
  readonly onClose: () => void;
}

export function StatementDialog({ from, statement, onClose }: StatementDialogProps) {
  const { sql, calls, failures, conflicts, p50Ms, p99Ms, rowsWritten, pagesRead, redoBytes } = statement;
  const facts = {
    Calls: calls.toLocaleString('en'),
    Failed: failures.toLocaleString('en'),
    ...(conflicts > 0 ? { Conflicts: conflicts.toLocaleString('en') } : {}),
    Median: durationText(p50Ms),
    p99: durationText(p99Ms),
    'Rows written': rowsWritten.toLocaleString('en'),
    'Pages read': pagesRead.toLocaleString('en'),
    Redo: bytesText(redoBytes),
  };
  // A pattern does not record the length of its lists. After IN, a list of any length can be planned.
  const whole = sql.replace(/\b(IN\s*\(\?, )…/gi, '$1?');
  const hasPlan = /^(?:SELECT|WITH|UPDATE|DELETE|INSERT|REPLACE)\b/i.test(sql);
  return (
    <Dialog
      title="Statement"
      isWide
      onClose={onClose}
      footer={
        <a class="button" href={formatPlace(placeWith({ screen: 'sql', query: { q: whole } }))}>
          Open in SQL
        </a>
      }
    >
      <pre>{sql}</pre>
      <Waits statement={statement} fullMs={statement.totalMs} />
      <ul class="row wraps legend">
        {WAITS.map((layer) => (
          <li key={layer}>
            <span class={`swatch layer ${layer}`} />
            {LAYERS[layer]} <b class="number">{durationText(statement[`${layer}Ms`])}</b>
          </li>
        ))}
      </ul>
      <ul class="row wraps legend">
        {Object.entries(facts).map(([name, value]) => (
          <li key={name}>
            {name} <b class="number">{value}</b>
          </li>
        ))}
      </ul>
      {hasPlan && <h3>Plan</h3>}
      {hasPlan &&
        (whole.includes('…') ? (
          <p class="soft">
            Part of the statement’s text was not recorded. Open it in SQL and fill in the “…” to see its plan.
          </p>
        ) : (
          <Plan from={from} sql={whole} />
        ))}
    </Dialog>
  );
}

/** A bar in the chart's colours. A total of `fullMs` fills its width. */
export function Waits({
  statement,
  fullMs,
}: {
  readonly statement: StatementReport;
  readonly fullMs: number;
}) {
  return (
    <div class="waits" aria-hidden="true">
      {WAITS.map((layer) => (
        <span
          key={layer}
          class={`layer ${layer}`}
          style={{ width: `${(100 * statement[`${layer}Ms`]) / fullMs}%` }}
        />
      ))}
    </div>
  );
}

export function durationText(ms: number): string {
  if (ms < 10) return `${ms.toFixed(1)} ms`;
  return ms < 10_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`;
}
