/** Shows one complete value, and edits text and JSON on several lines. */
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { text, type Value } from '../../api/value.ts';
import { Dialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { WholeValue } from '../../grid/whole-value.tsx';
import { useRequest } from '../../state/use-request.ts';
import type { TableColumn } from '../../state/schema.ts';
import { compactJson, indentJson, jsonError, looksLikeJson } from './json-text.ts';

interface ValueDialogProps {
  readonly column: TableColumn;
  readonly read: () => Promise<Value>;
  /** Receives the edited value. It is null if the value is read-only. */
  readonly onTake: ((value: Value) => void) | null;
  readonly onClose: () => void;
}

export function ValueDialog(props: ValueDialogProps) {
  const { column, read, onTake, onClose } = props;
  const [typed, setTyped] = useState<string | null>(null);
  const stored = useRequest(read, [column.name]);
  const value = stored.value;
  const isText = value?.type === 'text' || value?.type === 'null';
  const whole = value?.type === 'text' ? value.value : '';
  const mayEdit = onTake !== null && isText;
  const wasJson = looksLikeJson(whole) && jsonError(whole) === null;
  // JSON that is stored on one line is indented for editing, and stored on one line again.
  const isIndented = wasJson && !whole.includes('\n');
  const initial = isIndented ? indentJson(whole) : whole;
  const shown = typed ?? initial;
  const isJson = wasJson || /JSON/i.test(column.type) || (whole === '' && looksLikeJson(shown));
  const problem = isJson && shown !== '' ? jsonError(shown) : null;
  const editor = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => editor.current?.focus(), [mayEdit]);
  const apply = (): void => {
    if (shown === initial) return;
    onTake?.(text(isIndented && problem === null ? compactJson(shown) : shown));
    onClose();
  };
  return (
    <Dialog
      title={column.name}
      isWide
      onClose={onClose}
      footer={
        mayEdit && (
          <>
            {isJson && (
              <button
                type="button"
                class="button"
                disabled={problem !== null}
                onClick={() => setTyped(indentJson(shown))}
              >
                Format
              </button>
            )}
            <button type="button" class="button main" disabled={shown === initial} onClick={apply}>
              {problem === null ? 'Apply' : 'Apply as text'}
            </button>
          </>
        )
      }
    >
      {stored.error !== null && <ErrorNotice error={stored.error} />}
      {value !== null && mayEdit && (
        <textarea
          ref={editor}
          class="field value-editor"
          aria-label={column.name}
          rows={14}
          spellcheck={false}
          value={shown}
          onInput={(event) => setTyped(event.currentTarget.value)}
          onKeyDown={(event) => {
            if (event.key === 'Enter' && (event.ctrlKey || event.metaKey) && problem === null) apply();
          }}
        />
      )}
      {mayEdit && isJson && shown !== '' && (
        <p class="soft" role="status">
          {problem === null ? 'Valid JSON' : `Not valid JSON: ${problem}`}
        </p>
      )}
      {value !== null && !mayEdit && <WholeValue value={value} type={column.type} />}
    </Dialog>
  );
}
