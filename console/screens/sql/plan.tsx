/** Shows a statement's query plan, and highlights full scans. */
import { describe, readAll } from '../../api/sql.ts';
import type { Value } from '../../api/value.ts';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { useRequest } from '../../state/use-request.ts';
import { fullScansIn, type Step } from './full-scans.ts';

type MarkedStep = Step & { readonly isFullScan: boolean };

const PARTIAL_INDEXES = `
SELECT l.name FROM sqlite_schema s, pragma_index_list(s.name) l WHERE s.type = 'table' AND l.partial`;

export function Plan({ from, sql }: { readonly from: string; readonly sql: string }) {
  const plan = useRequest((signal) => readPlan(from, sql, signal), [from, sql]);
  if (plan.error !== null) return <ErrorNotice error={plan.error} />;
  if (plan.value === null) return <p class="waiting">Loading the plan…</p>;
  if (plan.value.length === 0) return <p class="soft">This statement has no query plan.</p>;
  return <Steps steps={plan.value} parent="0" />;
}

function Steps({ steps, parent }: { readonly steps: readonly MarkedStep[]; readonly parent: string }) {
  const own = steps.filter((step) => step.parent === parent);
  if (own.length === 0) return null;
  return (
    <ul class="plan">
      {own.map(({ id, detail, isFullScan }) => (
        <li key={id}>
          <span class={isFullScan ? 'reads-all' : ''}>{detail}</span>
          {isFullScan && <small> full scan</small>}
          <Steps steps={steps} parent={id} />
        </li>
      ))}
    </ul>
  );
}

async function readPlan(from: string, sql: string, signal: AbortSignal): Promise<readonly MarkedStep[]> {
  const explain = `EXPLAIN QUERY PLAN ${sql}`;
  const { params } = await describe(from, explain, signal);
  if (params.length > 0)
    throw new Error('the plan depends on the values: write one in place of each parameter');
  const [plan, code, partial] = await readAll(from, [
    { sql: explain },
    { sql: `EXPLAIN ${sql}` },
    { sql: PARTIAL_INDEXES },
  ]);
  const steps = plan!.rows.map(([id, parent, , detail]) => ({
    id: plain(id),
    parent: plain(parent),
    detail: plain(detail),
  }));
  const program = code!.rows.map(([, opcode, p1, p2]) => ({
    opcode: plain(opcode),
    p1: Number(plain(p1)),
    p2: Number(plain(p2)),
  }));
  const full = fullScansIn(
    steps,
    program,
    partial!.rows.map(([name]) => plain(name)),
  );
  return steps.map((step) => ({ ...step, isFullScan: full.has(step.id) }));
}

function plain(value: Value | undefined): string {
  return value !== undefined && 'value' in value ? String(value.value) : '';
}
