/** Shows the outcome of a run: its error, what became of each statement, and the rows of one. */
import { useRef, useState } from 'preact/hooks';
import type { Column, Result } from '../../api/sql.ts';
import type { Value } from '../../api/value.ts';
import { Button } from '../../design/controls.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { cellOf } from '../../grid/cell.ts';
import { Grid } from '../../grid/grid.tsx';
import type { Selection } from '../../grid/selection.ts';
import { WholeValue } from '../../grid/whole-value.tsx';
import { type CopySource, copySelection } from '../../transfer/copy.ts';
import { type ExportSource, streamRows } from '../../transfer/export.ts';
import { CopyMenu, ExportMenu } from '../../transfer/menus.tsx';
import { MAX_ROWS, type Step } from './run.ts';
import type { Ran } from './runs.ts';
import { countText, endOf } from './summary.ts';

export function OutcomeView({ ran }: { readonly ran: Ran }) {
  const { steps, error, isCut, tookMs } = ran.outcome;
  const selection = useRef<Selection | null>(null);
  const [opened, setOpened] = useState<{ readonly column: Column; readonly value: Value } | null>(null);
  const [picked, pick] = useState<Step | null>(null);
  const shown =
    picked !== null && steps.includes(picked) ? picked : error === null ? steps.findLast(hasRows) : undefined;
  const { cols: columns = [], rows = [], rows_read: rowsRead = 0 } = shown?.result ?? {};
  const names = columns.map(({ name }) => name);
  const copied: CopySource = {
    columns: names,
    read: async (first, last, wanted) => rows.slice(first, last + 1).map((row) => wanted.map((i) => row[i]!)),
  };
  // Only a single read-only statement is stopped early, so it is safe to run again.
  const exported: ExportSource = {
    name: 'result',
    columns: names,
    rows: (signal) => (isCut ? streamRows(ran.from, { sql: ran.sql }, signal) : rows),
  };
  const found =
    isCut || rows.length > MAX_ROWS
      ? `The first ${MAX_ROWS.toLocaleString('en')} rows`
      : countText(rows.length, 'row');
  const summary = [
    ran.part !== null && `Ran only ${ran.part}`,
    endOf(ran.outcome),
    shown !== undefined && found,
    ...ran.effects,
    tookMs < 1_000 ? `${Math.max(1, Math.round(tookMs))} ms` : `${(tookMs / 1_000).toFixed(1)} s`,
    rowsRead > rows.length && `${countText(rowsRead, 'row')} read`,
  ];
  return (
    <>
      <div class="run-summary row wraps">
        <p class="fills">{summary.filter(Boolean).join(' · ')}</p>
        {shown !== undefined && (
          <>
            <CopyMenu source={copied} selection={selection} />
            <ExportMenu
              source={exported}
              note={isCut ? 'Runs the statement again for all rows' : 'All rows of the result'}
            />
          </>
        )}
      </div>
      {error !== null && (
        <div class="run-error">
          <ErrorNotice error={error.name === 'AbortError' ? { message: 'stopped' } : error} />
        </div>
      )}
      {steps.length > 1 && <Steps steps={steps} shown={shown} onPick={pick} />}
      {shown !== undefined && (
        <Grid
          key={shown}
          label="Result"
          columns={columns.map(({ name, decltype }) => ({ name, type: decltype ?? '' }))}
          rows={cellsOf(rows)}
          selection={selection}
          onCopy={(chosen) => void copySelection(copied, chosen)}
          onOpen={({ row, column }) => setOpened({ column: columns[column]!, value: rows[row]![column]! })}
        />
      )}
      {opened !== null && (
        <Dialog title={opened.column.name} isWide onClose={() => setOpened(null)}>
          <WholeValue value={opened.value} type={opened.column.decltype ?? ''} />
        </Dialog>
      )}
    </>
  );
}

const hasRows = ({ result }: Step): boolean => result !== null && result.cols.length > 0;

/** In a longer script, a line stands for all neighbouring statements that had the same fate. */
const MAX_LINES = 200;

interface StepsProps {
  readonly steps: readonly Step[];
  readonly shown: Step | undefined;
  readonly onPick: (step: Step) => void;
}

function Steps({ steps, shown, onPick }: StepsProps) {
  const starts = [...steps.keys()].filter(
    (i) => steps.length <= MAX_LINES || steps[i]!.fate !== steps[i - 1]?.fate,
  );
  return (
    <ol class={`steps ${shown === undefined ? '' : 'short'}`} aria-label="Statements">
      {starts.map((first, line) => {
        const step = steps[first]!;
        const end = starts[line + 1] ?? steps.length;
        const changed = steps
          .slice(first, end)
          .reduce((sum, { result }) => sum + (result?.affected_row_count ?? 0), 0);
        return (
          <li key={first} data-fate={step.fate}>
            <span class="soft number">{end === first + 1 ? end : `${first + 1}–${end}`}</span>
            <code>{step.piece.sql.slice(0, 200)}</code>
            {hasRows(step) && step !== shown && (
              <Button look="text" onClick={() => onPick(step)}>
                Show rows
              </Button>
            )}
            <span class="fate">
              {changed > 0 && step.fate !== 'failed'
                ? `${step.fate} (${countText(changed, 'row')})`
                : step.fate}
            </span>
          </li>
        );
      })}
    </ol>
  );
}

const cells = new WeakMap<Result['rows'], ReturnType<typeof makeCells>>();

function cellsOf(rows: Result['rows']): ReturnType<typeof makeCells> {
  const made = cells.get(rows) ?? makeCells(rows);
  cells.set(rows, made);
  return made;
}

function makeCells(rows: Result['rows']) {
  return rows.slice(0, MAX_ROWS).map((row) => row.map(cellOf));
}
