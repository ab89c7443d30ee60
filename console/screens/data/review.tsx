/** Shows the pending edits as SQL before they are written. */
import { useState } from 'preact/hooks';
import { ApiError } from '../../api/request.ts';
import { Command, quoted } from '../../design/command.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { Icon } from '../../design/icon.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { type Edits, editSql } from './edits.ts';
import type { Shape } from './shape.ts';
import { RowsChanged } from './write.ts';

interface ReviewProps {
  readonly volume: string;
  readonly shape: Shape;
  readonly edits: Edits;
  readonly onRemove: (name: string) => void;
  readonly onWrite: () => Promise<void>;
  readonly onReadAgain: () => void;
  readonly onClose: () => void;
}

export function Review({ volume, shape, edits, onRemove, onWrite, onReadAgain, onClose }: ReviewProps) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(null);
  const run = async (): Promise<void> => {
    setBusy(true);
    setError(null);
    try {
      await onWrite();
      onClose();
    } catch (failure) {
      setError(failure);
      setBusy(false);
    }
  };
  // If the outcome is unknown, the user must reload the rows before writing again.
  const isUnknown = error instanceof ApiError && error.code === 'OUTCOME_UNKNOWN';
  const mustLook = error instanceof RowsChanged || isUnknown;
  const leave = isUnknown ? onReadAgain : onClose;
  const script = ['BEGIN;', ...[...edits.values()].map((edit) => editSql(shape, edit)), 'COMMIT;'].join(' ');
  const button = mustLook ? (
    <button type="button" class="button main" onClick={onReadAgain}>
      Reload
    </button>
  ) : (
    <button type="button" class="button main" disabled={isBusy || edits.size === 0} autofocus onClick={run}>
      {isBusy ? 'Writing…' : 'Write'}
    </button>
  );
  return (
    <Dialog
      title="Review"
      isWide
      onClose={leave}
      footer={
        <>
          <button type="button" class="button plain" onClick={leave}>
            Back
          </button>
          {button}
        </>
      }
    >
      <p class="soft">
        These statements run in one transaction, and only if the rows have not changed since they were loaded.
      </p>
      <ul class="review">
        {[...edits].map(([name, edit]) => (
          <li key={name}>
            <pre>{editSql(shape, edit)}</pre>
            <button
              type="button"
              class="button plain icon"
              aria-label="Remove this edit"
              onClick={() => onRemove(name)}
            >
              <Icon name="close" />
            </button>
          </li>
        ))}
      </ul>
      <Command text={`tidemark sql ${volume} -e ${quoted(script)}`} />
      {error !== null && <ErrorNotice error={error} />}
    </Dialog>
  );
}
