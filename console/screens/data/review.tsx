/** The edits as SQL, before anything is written. */
import { useState } from 'preact/hooks';
import { ApiError } from '../../api/request.ts';
import { Command, quoted } from '../../design/command.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { Icon } from '../../design/icon.tsx';
import { Trouble } from '../../design/error-notice.tsx';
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
  // Whoever does not know whether it was written looks first.
  const isUnknown = error instanceof ApiError && error.code === 'OUTCOME_UNKNOWN';
  const mustLook = error instanceof RowsChanged || isUnknown;
  const leave = isUnknown ? onReadAgain : onClose;
  const script = ['BEGIN;', ...[...edits.values()].map((edit) => editSql(shape, edit)), 'COMMIT;'].join(' ');
  const button = mustLook ? (
    <button type="button" class="button main" onClick={onReadAgain}>
      Read again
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
      <p class="soft">All of it goes in one transaction, and only if these rows are still as you see them.</p>
      <ul class="review">
        {[...edits].map(([name, edit]) => (
          <li key={name}>
            <pre>{editSql(shape, edit)}</pre>
            <button
              type="button"
              class="button plain icon"
              aria-label="Leave this one out"
              onClick={() => onRemove(name)}
            >
              <Icon name="close" />
            </button>
          </li>
        ))}
      </ul>
      <Command text={`tidemark sql ${volume} -e ${quoted(script)}`} />
      {error !== null && <Trouble error={error} />}
    </Dialog>
  );
}
