/** Shows one complete value, and edits text and JSON on several lines. */
import { useLayoutEffect, useRef } from 'preact/hooks';
import { NUMERIC_TYPE } from '../../../cli/features/import/text/numbers.ts';
import { text, type Value } from '../../api/value.ts';
import { Button } from '../../design/controls.tsx';
import { Dialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { plainText } from '../../transfer/formats.ts';
import { WholeValue } from '../../grid/whole-value.tsx';
import { useRequest } from '../../state/use-request.ts';
import type { TableColumn } from '../../state/schema.ts';
import { indentJson, jsonError, looksLikeJson, spacedLike } from './json-text.ts';
import { asShown, withLineEnds } from './line-ends.ts';
import { valueSql } from './literal.ts';
import { meaningsOf } from './typed-value.ts';

interface ValueDialogProps {
  readonly column: TableColumn;
  readonly read: () => Promise<Value>;
  /** The text so far, or null until the user types. */
  readonly typed: string | null;
  readonly onType: (typed: string) => void;
  /** Receives the edited value. It is null if the value is read-only. */
  readonly onTake: ((value: Value) => void) | null;
  readonly onClose: () => void;
}

export function ValueDialog(props: ValueDialogProps) {
  const { column, read, typed, onType, onTake, onClose } = props;
  const stored = useRequest(read, [column.name]);
  const value = stored.value;
  const whole = value === null || value.type === 'blob' ? '' : plainText(value);
  // Typed text stays in view even if its row cannot be read any more.
  const mayEdit = onTake !== null && (typed !== null || (value !== null && value.type !== 'blob'));
  const wasJson = looksLikeJson(whole) && jsonError(whole) === null;
  // JSON that is stored on one line is indented for editing, and stored on one line again.
  const isIndented = wasJson && !/[\r\n]/.test(whole.trim());
  const initial = isIndented ? indentJson(whole) : whole;
  const shown = typed ?? initial;
  const isJson = wasJson || /JSON/i.test(column.type) || (whole === '' && looksLikeJson(shown));
  const problem = isJson && shown !== '' ? jsonError(shown) : null;
  const editor = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => editor.current?.focus(), [mayEdit]);
  const written = isIndented && problem === null ? spacedLike(whole, shown) : shown;
  const { values, isDoubtful } = meaningsOf(written, column.type, value?.type ?? 'null');
  const isChanged = shown !== initial && !stored.isWaiting;
  const isAsking = isChanged && isDoubtful;
  const apply = (meant: Value): void => {
    onTake?.(meant);
    onClose();
  };
  return (
    <Dialog
      title={column.name}
      isWide
      hasInput={typed !== null}
      onClose={onClose}
      footer={
        mayEdit && (
          <>
            {isJson && (
              <Button
                disabled={problem !== null}
                onClick={() => onType(withLineEnds(shown, indentJson(shown)))}
              >
                Format
              </Button>
            )}
            {value?.type === 'null' && shown === '' && !NUMERIC_TYPE.test(column.type) && (
              <Button onClick={() => apply(text(''))}>Store empty text</Button>
            )}
            {isAsking ? (
              values.map((meant) => (
                <Button key={valueSql(meant)} onClick={() => apply(meant)}>
                  {meant.type === 'text' ? 'Store as text' : `Store the number ${valueSql(meant)}`}
                </Button>
              ))
            ) : (
              <Button look="main" disabled={!isChanged} onClick={() => apply(values[0]!)}>
                {problem === null ? 'Apply' : 'Apply as text'}
              </Button>
            )}
          </>
        )
      }
    >
      {stored.error !== null && <ErrorNotice error={stored.error} />}
      {mayEdit && (
        <textarea
          ref={editor}
          class="field value-editor"
          aria-label={column.name}
          rows={NUMERIC_TYPE.test(column.type) ? 2 : 14}
          spellcheck={false}
          value={asShown(shown)}
          onInput={(event) => onType(withLineEnds(shown, event.currentTarget.value))}
          onKeyDown={(event) => {
            const applies = (event.ctrlKey || event.metaKey) && /^(?:Enter|s)$/i.test(event.key);
            if (applies && isChanged && problem === null && !isDoubtful) apply(values[0]!);
          }}
        />
      )}
      {mayEdit && isAsking && (
        <p role="status">
          <b>This is not a plain number.</b> Correct it, or choose what to store in {column.name}.
        </p>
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
