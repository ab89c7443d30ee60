/** Names the row of a conflict, and shows its new values. */
import { Button } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { WholeValue } from '../../grid/whole-value.tsx';
import { useRequest } from '../../state/use-request.ts';
import type { Conflict, Edit } from './edits.ts';
import { keySql } from './paging.ts';
import type { Shape } from './shape.ts';
import { readWholeRows } from './whole-rows.ts';

interface ConflictViewProps {
  readonly volume: string;
  readonly shape: Shape;
  readonly edit: Edit;
  readonly conflict: Conflict;
  readonly onKeep: () => void;
}

export function ConflictView({ volume, shape, edit, conflict, onKeep }: ConflictViewProps) {
  const { now } = conflict;
  const columns = shape.table.columns.filter(({ name }) => conflict.columns.includes(name));
  const places = columns.map((column) => shape.table.columns.indexOf(column));
  const whole = useRequest(
    () =>
      readWholeRows(
        volume,
        shape,
        { filters: [], sort: null },
        now && places.length > 0 ? [now] : [],
        0,
        places,
      ),
    [now, [...(now?.digests ?? [])]],
  );
  return (
    <div class="conflict" role="alert">
      <b>{summaryOf(shape, edit, conflict)}</b>
      {whole.value?.[0]?.map((value, i) => (
        <div key={columns[i]!.name}>
          {columns[i]!.name} is now
          <WholeValue value={value} type={columns[i]!.type} />
        </div>
      ))}
      {whole.error !== null && <ErrorNotice error={whole.error} again={whole.again} />}
      {(now !== null || edit.row === null) && (
        <Button onClick={onKeep}>
          {{ insert: 'Add it anyway', update: 'Keep my edit', delete: 'Delete it anyway' }[edit.kind]}
        </Button>
      )}
    </div>
  );
}

function summaryOf(shape: Shape, { row }: Edit, { now, isCertain }: Conflict): string {
  const name = `row with ${keySql(shape, (row ?? now)?.key ?? [])}`;
  if (row === null)
    return `The write without a response may have added this row${now === null ? ', and another client deleted it.' : `. Is it the ${name}?`}`;
  if (now === null) return `The ${name} was deleted in the meantime.`;
  return isCertain
    ? `The ${name} has changed in the meantime.`
    : `The ${name} may have changed: the large value that you saw can no longer be read.`;
}
