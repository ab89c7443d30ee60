/** The Insights screen: which statements take the most time, and what they wait for. */
import { useState } from 'preact/hooks';
import { admin, type InsightsReport, type StatementReport } from '../../api/admin.ts';
import { LAYERS, type Layer, Load, POINT_MS, type Stretch } from '../../charts/load.tsx';
import { Line } from '../../charts/line.tsx';
import { Button } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { Known } from '../../frame/known.tsx';
import { useRequest, useRepeated } from '../../state/use-request.ts';
import { stamps, timeText } from '../../state/point-in-time.ts';
import { type Place, source } from '../../state/place.ts';
import { useStore } from '../../state/store.ts';
import { durationText, StatementDialog, Waits } from './statement-dialog.tsx';
import '../../charts/charts.css';
import './insights.css';

const SPANS = [
  ['5 minutes', 5],
  ['15 minutes', 15],
  ['Hour', 60],
] as const;
const MINUTE_MS = 60_000;
const AGAIN_MS = 5_000;
/** A selected range is requested only after the pointer has rested this long. */
const DRAG_REST_MS = 120;

export function InsightsScreen({ here }: { readonly here: Place }) {
  const { volume } = here;
  const [minutes, setMinutes] = useState<number>(15);
  const [selected, setSelected] = useState<Stretch | null>(null);
  const [opened, setOpened] = useState<StatementReport | null>(null);
  const stamp = useStore(stamps).get(source(here)) ?? null;
  const all = useRequest(
    async () => {
      const toMs = Math.ceil((stamp === null ? Date.now() : stamp / 1_000) / POINT_MS) * POINT_MS;
      const fromMs = toMs - minutes * MINUTE_MS;
      return { span: { fromMs, toMs }, ...(await admin.insights(volume, fromMs, toMs)) };
    },
    [volume, stamp],
    minutes,
  );
  const part = useRequest(
    async (signal) => {
      if (selected === null) return null;
      await new Promise((resolve) => setTimeout(resolve, DRAG_REST_MS));
      signal.throwIfAborted();
      return admin.insights(volume, selected.fromMs, selected.toMs);
    },
    [volume, selected],
  );
  // The data is not refreshed while a range or a past point in time is selected.
  useRepeated(all, AGAIN_MS, selected === null && stamp === null);
  const shown = selected === null ? all : part;
  const screen = ({ span, load, metrics }: InsightsReport & { readonly span: Stretch }) => (
    <>
      <header class="row wraps">
        <h1 class="fills">What {volume} waits for</h1>
        <div class="row" role="group" aria-label="Time range">
          {SPANS.map(([label, length]) => (
            <Button
              key={label}
              look="plain"
              aria-pressed={minutes === length}
              onClick={() => {
                setMinutes(length);
                setSelected(null);
              }}
            >
              {label}
            </Button>
          ))}
        </div>
      </header>
      <Load points={load} span={span} selected={selected} onSelect={setSelected} />
      <ul class="row wraps legend">
        {(Object.keys(LAYERS) as Layer[]).map((layer) => (
          <li key={layer}>
            <span class={`swatch layer ${layer}`} />
            {LAYERS[layer]}
          </li>
        ))}
        <li class="soft fills">
          {selected === null ? (
            'Drag to select a time range'
          ) : (
            <>
              {timeText(1_000 * selected.fromMs)} to {timeText(1_000 * selected.toMs)}{' '}
              <Button look="text" onClick={() => setSelected(null)}>
                Show all
              </Button>
            </>
          )}
        </li>
      </ul>
      <Metrics metrics={metrics} span={span} />
      {selected !== null && part.error !== null && <ErrorNotice error={part.error} again={part.again} />}
      {shown.value !== null && <Statements report={shown.value} onOpen={setOpened} />}
      {opened !== null && <StatementDialog statement={opened} onClose={() => setOpened(null)} />}
    </>
  );
  return (
    <div class="centred-column insights">
      <Known request={all} what="The report" waiting="Reading…">
        {screen}
      </Known>
    </div>
  );
}

interface MetricsProps {
  readonly metrics: InsightsReport['metrics'];
  readonly span: Stretch;
}

function Metrics({ metrics, span }: MetricsProps) {
  // An interval without commits or reads has no value, which is not the same as zero.
  const series = (name: 'commits' | 'ackMs' | 'cacheHits' | 'fileHits', scale = 1) =>
    metrics.flatMap(({ at, [name]: value }) => (value === null ? [] : [{ at, value: scale * value }]));
  const figures = [
    { label: 'Commits per second', points: series('commits'), unit: '' },
    { label: 'Time until durable', points: series('ackMs'), unit: ' ms' },
    { label: 'Cache hits', points: series('cacheHits', 100), unit: ' %' },
    ...(metrics.some(({ fileHits }) => fileHits)
      ? [{ label: 'Served by the cache file', points: series('fileHits', 100), unit: ' %' }]
      : []),
  ].map((figure) => ({ ...figure, value: figure.points.at(-1)?.value }));
  return (
    <div class="figures">
      {figures.map(({ label, value, points, unit }) => (
        <figure key={label}>
          <figcaption>
            <span class="soft">{label}</span>
            <b class="number">{value == null ? '–' : `${value.toFixed(value < 10 ? 1 : 0)}${unit}`}</b>
          </figcaption>
          <Line label={label} points={points} from={span.fromMs} to={span.toMs} maxGap={POINT_MS} />
        </figure>
      ))}
    </div>
  );
}

interface StatementsProps {
  readonly report: InsightsReport;
  readonly onOpen: (statement: StatementReport) => void;
}

function Statements({ report: { statements, isPartial }, onOpen }: StatementsProps) {
  const longest = Math.max(1e-9, ...statements.map(({ totalMs }) => totalMs));
  const missing = isPartial && (
    <p class="stale-note" role="status">
      Not every compute node could be asked, so statements and load may be missing.
    </p>
  );
  if (statements.length === 0)
    return (
      missing || (
        <p class="soft">
          No statements were recorded in this period. Compute nodes keep statistics for the last hour.
        </p>
      )
    );
  return (
    <div class="listing top-statements">
      {missing}
      <table>
        <thead>
          <tr>
            <th>Statement</th>
            <th class="digits">Total time</th>
            <th class="digits">Calls</th>
            <th class="digits" title="95 % of calls were faster">
              p95
            </th>
            <th class="digits">Rows read</th>
            <th class="digits">Returned</th>
          </tr>
        </thead>
        <tbody>
          {statements.map((statement) => {
            const { sql, calls, totalMs, p95Ms, rowsRead, rowsReturned } = statement;
            return (
              <tr key={sql}>
                <td>
                  <button type="button" class="statement" onClick={() => onOpen(statement)} title={sql}>
                    <code>{sql}</code>
                  </button>
                  <Waits statement={statement} fullMs={longest} />
                </td>
                <td class="digits">{durationText(totalMs)}</td>
                <td class="digits">{calls.toLocaleString('en')}</td>
                <td class="digits">{durationText(p95Ms)}</td>
                <td class="digits">{rowsRead.toLocaleString('en')}</td>
                <td class="digits">{rowsReturned.toLocaleString('en')}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
