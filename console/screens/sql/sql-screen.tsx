/** The SQL screen: an editor, and the result of the statement at its cursor. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { ApiError } from '../../api/request.ts';
import { Button, MenuItem } from '../../design/controls.tsx';
import { ActionDialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { Icon } from '../../design/icon.tsx';
import { Popover } from '../../design/popover.tsx';
import { go, type Place, source } from '../../state/place.ts';
import { useSchema } from '../../state/schema.ts';
import { useStore } from '../../state/store.ts';
import { keepTyped, readTyped } from '../../state/typed.ts';
import { useRequest } from '../../state/use-request.ts';
import { useWork } from '../../state/work.ts';
import { Editor, type EditorHandle } from './editor.tsx';
import { readFunctions } from './functions.ts';
import { OutcomeView } from './outcome-view.tsx';
import { Plan } from './plan.tsx';
import { lastRuns, runKey, startRun } from './runs.ts';
import { statementHistory } from './statement-history.ts';
import {
  addition,
  type Choice,
  choose,
  leavesTransactionOpen,
  statementAt,
  statementsIn,
} from './statements.ts';
import { indexOfByte } from './summary.ts';
import './sql.css';

const NO_TABLES = [] as const;
const NO_FUNCTIONS = [] as const;

const REFUSALS = {
  'between-statements': {
    message: 'nothing was run: the cursor is in no statement',
    nextStep: 'put it into the one that you mean',
  },
  'in-transaction': {
    message: 'nothing was run: this statement is part of a transaction, which is now selected',
    nextStep: 'run it again to commit the whole transaction',
  },
  // A user who saw BEGIN succeed would expect a later ROLLBACK to undo the statements in between.
  open: {
    message: 'nothing was run: a transaction cannot stay open from one run to the next',
    nextStep: 'select the whole transaction, from BEGIN to COMMIT, and run the selection',
  },
} as const;

export function SqlScreen({ here }: { readonly here: Place }) {
  const from = source(here);
  const known = useSchema(from);
  const functions = useRequest((signal) => readFunctions(from, signal), [from]);
  const editor = useRef<EditorHandle | null>(null);
  const key = runKey(here.volume);
  const { running } = useWork(key);
  const ran = useStore(lastRuns).get(key);
  const [refusal, setRefusal] = useState<keyof typeof REFUSALS | null>(null);
  /** The statement whose plan is shown instead of the result. */
  const [planned, setPlanned] = useState<string | null>(null);
  /** Statements that may already have been committed. They run again only after confirmation. */
  const [maybeCommitted, setMaybeCommitted] = useState<Choice | null>(null);
  /** The part of the text that the Run button would run. */
  const [nextPart, setNextPart] = useState<string | null>(null);
  const given = here.query.q;

  /** Adds a statement to the script, unless it is already there, and puts the cursor at its end. */
  const insert = (sql: string): void => {
    const text = editor.current?.text ?? '';
    const end =
      text.trim() === sql ? text.trimEnd().length : statementsIn(text).find((piece) => piece.sql === sql)?.to;
    if (end === undefined) editor.current?.append(addition(text, sql));
    else editor.current?.select(end, end);
  };
  useEffect(() => {
    if (given === undefined) return;
    // SQL in the URL is copied into the editor and never run automatically.
    insert(given);
    go({ query: {} }, { isReplacing: true });
  }, [given]);

  const chosen = (): Choice =>
    editor.current === null
      ? { pieces: [], part: null }
      : choose(editor.current.text, editor.current.selection);
  const start = (choice: Choice): void => {
    if (running !== null) return;
    const { pieces, doubt } = choice;
    const refused = doubt ?? (leavesTransactionOpen(pieces.map(({ sql }) => sql)) ? 'open' : null);
    setPlanned(null);
    setRefusal(refused);
    if (doubt === 'in-transaction') editor.current?.select(pieces[0]!.from, pieces.at(-1)!.to);
    if (refused !== null || pieces.length === 0) return;
    const doubtful = new Set(
      ran?.outcome.steps.filter(({ fate }) => fate === 'unknown').map(({ piece }) => piece.sql),
    );
    if (pieces.some(({ sql }) => doubtful.has(sql))) setMaybeCommitted(choice);
    else void runChoice(choice);
  };
  const runChoice = async (choice: Choice): Promise<void> => {
    const text = editor.current?.text;
    await startRun(here, choice);
    const { error, steps = [] } = lastRuns.value.get(key)?.outcome ?? {};
    const piece = steps.find(({ fate }) => fate === 'failed')?.piece;
    if (!(error instanceof ApiError) || error.offset === null || piece === undefined) return;
    const at = piece.from + indexOfByte(piece.sql, error.offset);
    if (editor.current?.text === text) editor.current?.select(at, at);
  };
  const toPlan = (): string | null => {
    const { text = '', selection } = editor.current ?? {};
    if (selection === undefined) return null;
    return (
      (selection.from === selection.to ? statementAt(text, selection.from) : chosen().pieces[0])?.sql ?? null
    );
  };

  return (
    <div class="sql">
      <div class="sql-editor">
        <Editor
          start={readTyped(here.volume, 'script') ?? ''}
          tables={known?.tables ?? NO_TABLES}
          functions={functions.value ?? NO_FUNCTIONS}
          onChange={(text) => keepTyped(here.volume, 'script', text)}
          onMove={() => {
            setNextPart(chosen().part);
            if (planned !== null && planned !== toPlan()) setPlanned(null);
          }}
          onRun={() => start(chosen())}
          handle={editor}
        />
      </div>
      <div class="bar">
        {/* The second click of a double click must neither run again nor stop. */}
        {running !== null ? (
          <button
            key="stop"
            type="button"
            class="button"
            disabled={running.stop === null}
            onClick={({ detail }) => detail < 2 && running.stop?.()}
          >
            <Icon name="stop" />
            Stop
          </button>
        ) : (
          <Button
            look="main"
            onClick={({ detail }) => detail < 2 && start(chosen())}
            title="Runs the selection, or the statement at the cursor (Ctrl Enter)"
          >
            <Icon name="play" />
            {nextPart === null ? 'Run' : `Run ${nextPart}`}
          </Button>
        )}
        <kbd class="soft">Ctrl Enter</kbd>
        {nextPart !== null && (
          <Button
            disabled={running !== null}
            title="Runs every statement in order, and stops at the first error"
            onClick={({ detail }) =>
              detail < 2 && start({ pieces: statementsIn(editor.current?.text ?? ''), part: null })
            }
          >
            Run all
          </Button>
        )}
        <span class="fills" />
        <Button
          title="Shows the query plan of the statement at the cursor"
          aria-pressed={planned !== null}
          onClick={() => setPlanned(planned === null ? toPlan() : null)}
        >
          Plan
        </Button>
        <Past onChoose={insert} />
      </div>
      <section class="outcome" aria-label="Result" aria-live="polite">
        {planned !== null ? (
          <div class="padded">
            <Plan from={from} sql={planned} />
          </div>
        ) : running !== null ? (
          <p class="waiting">{running.progress === null ? 'Running…' : `Running: ${running.progress}…`}</p>
        ) : refusal !== null ? (
          <div class="padded">
            <ErrorNotice error={REFUSALS[refusal]} />
          </div>
        ) : ran?.from === from ? (
          <OutcomeView ran={ran} />
        ) : (
          <p class="empty">Write SQL, and run the statement at the cursor.</p>
        )}
      </section>
      {maybeCommitted !== null && (
        <ActionDialog
          title="Run it again?"
          verb="Run again"
          isDangerous
          onClose={() => setMaybeCommitted(null)}
          act={async () => void runChoice(maybeCommitted)}
        >
          <p>This statement may already have been committed, or may still commit later.</p>
        </ActionDialog>
      )}
    </div>
  );
}

function Past({ onChoose }: { readonly onChoose: (sql: string) => void }) {
  return (
    <Popover label="Recent" hint="Statements that were run in this browser">
      {(close, past = statementHistory.read()) => (
        <div class="past-statements">
          {past.length === 0 && <p class="soft">No statements have been run in this browser yet.</p>}
          {past.map((sql) => (
            <MenuItem
              key={sql}
              onClick={() => {
                close();
                onChoose(sql);
              }}
            >
              <code>{sql.replace(/\s+/g, ' ').slice(0, 200)}</code>
            </MenuItem>
          ))}
          {past.length > 0 && (
            <MenuItem
              onClick={() => {
                statementHistory.write([]);
                close();
              }}
            >
              <span class="soft">Clear the list</span>
            </MenuItem>
          )}
        </div>
      )}
    </Popover>
  );
}
