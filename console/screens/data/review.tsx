/** The bar below the grid, and the dialog that shows the pending edits as SQL and writes them. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { notifyCommit } from '../../actions/committed.ts';
import { identify } from '../../actions/offers.ts';
import { Command, quoted } from '../../design/command.tsx';
import { Button } from '../../design/controls.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { Icon } from '../../design/icon.tsx';
import { Progress } from '../../design/progress.tsx';
import { reloadData } from '../../state/revision.ts';
import { useRequest } from '../../state/use-request.ts';
import type { useWork } from '../../state/work.ts';
import { rowsText } from '../../transfer/copy.ts';
import { ConflictView } from './conflict-view.tsx';
import { type Edit, type Edits, editSql, inWritingOrder, mapEdits } from './edits.ts';
import type { ChangeEdits } from './pending-edits.ts';
import type { Shape } from './shape.ts';
import { type SideEffect, sideEffectLines, trySideEffects } from './side-effects.ts';
import { UnseenSideEffects, write } from './write.ts';

interface ReviewProps {
  readonly volume: string;
  readonly shape: Shape;
  readonly edits: Edits;
  readonly change: ChangeEdits;
  readonly writing: ReturnType<typeof useWork>;
  readonly mayWrite: boolean;
  readonly isOpen: boolean;
  readonly setOpen: (isOpen: boolean) => void;
}

export function Review(props: ReviewProps) {
  const { edits, change, writing, mayWrite, isOpen, setOpen } = props;
  const { running, error } = writing;
  const isUnknown = [...edits.values()].some(({ sent }) => sent !== undefined);
  const discard = (): void => {
    change(() => new Map());
    writing.clearError();
    if (isUnknown) reloadData();
  };
  return (
    <>
      {!isOpen && error !== null && <ErrorNotice error={error} />}
      {(edits.size > 0 || running !== null) && (
        <div class="edits">
          {running === null || isOpen ? (
            <p>
              <b>{rowsText(edits.size)}</b> edited
              {running === null && (isUnknown ? ', perhaps written already' : ', nothing written yet')}
            </p>
          ) : (
            <Progress of={running} />
          )}
          <Button look="plain" disabled={running !== null} onClick={discard}>
            Discard
          </Button>
          <Button look="main" disabled={!mayWrite} onClick={() => setOpen(true)}>
            Review
          </Button>
        </div>
      )}
      {isOpen && <ReviewDialog {...props} />}
    </>
  );
}

function ReviewDialog({ volume, shape, edits, change, writing, setOpen }: ReviewProps) {
  const { running, error } = writing;
  const table = shape.table.name;
  const conflicts = [...edits.values()].filter(({ conflict }) => conflict !== undefined);
  const ready = inWritingOrder(
    shape,
    [...edits.values()].filter(({ conflict }) => conflict === undefined),
  );
  const writes = ready.map((edit) => ({ sql: editSql(shape, edit), kind: edit.kind }));
  const script = ['BEGIN;', ...writes.map(({ sql }) => sql), 'COMMIT;'].join(' ');
  // If the trial fails, so will the write, which explains the error.
  const isTried = shape.hasSideEffects === true && writes.length > 0;
  const trial = useRequest(async () => (isTried ? trySideEffects(volume, table, writes) : []), [script]);
  const isTrying = isTried && trial.isWaiting;
  /** What a refused write has found, which is newer than the trial. */
  const [found, setFound] = useState<{ script: string; effects: readonly SideEffect[] } | null>(null);
  const effects = found?.script === script ? found.effects : (trial.value ?? []);
  const footer = useRef<HTMLSpanElement>(null);
  useLayoutEffect(() => {
    if (!isTrying) footer.current?.querySelector<HTMLElement>('.main')?.focus();
  }, [isTrying]);
  const run = (): void =>
    void writing.start({ title: `Writing to ${table}`, knowsOutcome: true }, async () => {
      change((all) => mapEdits(all, (edit) => ({ ...edit, isSubmitted: true })));
      const known = await identify(volume);
      const { rowCount, earlierCount, conflictCount, commitLsn } = await write(
        volume,
        shape,
        ready,
        effects,
        change,
      ).catch((failure: unknown) => {
        if (failure instanceof UnseenSideEffects) setFound({ script, effects: failure.effects });
        throw failure;
      });
      const others = effects.length === 0 ? '' : `, and with that ${sideEffectLines(effects).join('; ')}`;
      const earlier = `${rowsText(earlierCount)} of ${table} had been written already`;
      if (rowCount > 0)
        notifyCommit(
          known,
          `${rowsText(rowCount)} of ${table} written${others}${earlierCount > 0 ? `; ${earlier}` : ''}`,
          commitLsn,
        );
      else if (earlierCount > 0) notifyCommit(known, earlier, null);
      else reloadData();
      if (conflictCount > 0) {
        const rows =
          conflictCount === 1 ? 'a row that you edited has' : `${conflictCount} rows that you edited have`;
        const nextStep = 'your edits are kept; decide about each such row in Review, or write the others';
        throw Object.assign(new Error(`${rows} changed in the meantime; nothing was written`), { nextStep });
      }
      if (conflicts.length === 0) setOpen(false);
    });
  const replace = (name: string, next: Edit | null): void => {
    change((all) => mapEdits(all, (edit) => (edit.name === name ? next : edit)));
    writing.clearError();
  };
  const verb =
    conflicts.length > 0 && ready.length > 0 ? `Write the other ${rowsText(ready.length)}` : 'Write';
  return (
    <Dialog
      title="Review"
      isWide
      running={running}
      onClose={() => setOpen(false)}
      footer={
        <span ref={footer} class="row">
          <Button look="plain" onClick={() => setOpen(false)}>
            {running === null ? 'Back' : 'Hide'}
          </Button>
          <Button
            look="main"
            disabled={running !== null || ready.length === 0 || isTrying}
            autofocus
            onClick={run}
          >
            {verb}
          </Button>
        </span>
      }
    >
      {error === null ? (
        <p class="soft">
          These statements run in one transaction, and only if the rows have not changed since they were
          loaded.
        </p>
      ) : (
        <ErrorNotice error={error} />
      )}
      {isTrying && <p class="soft">Counting the rows that constraints and triggers would change…</p>}
      {effects.length > 0 && (
        <div class="side-effects" role="status">
          <b>Constraints and triggers also change these rows</b>
          <ul>
            {sideEffectLines(effects).map((line) => (
              <li key={line}>{line}</li>
            ))}
          </ul>
        </div>
      )}
      <fieldset class="review" disabled={running !== null}>
        <ul>
          {[...conflicts, ...ready].map((edit) => (
            <li key={edit.name}>
              <pre>{editSql(shape, edit)}</pre>
              <Button
                look="plain icon"
                aria-label="Remove this edit"
                onClick={() => replace(edit.name, null)}
              >
                <Icon name="close" />
              </Button>
              {edit.conflict !== undefined && (
                <ConflictView
                  volume={volume}
                  shape={shape}
                  edit={edit}
                  conflict={edit.conflict}
                  onKeep={() =>
                    replace(edit.name, { ...edit, row: edit.row && edit.conflict!.now, conflict: undefined })
                  }
                />
              )}
            </li>
          ))}
        </ul>
      </fieldset>
      {ready.length > 0 && <Command text={`tidemark sql ${volume} -e ${quoted(script)}`} />}
    </Dialog>
  );
}
