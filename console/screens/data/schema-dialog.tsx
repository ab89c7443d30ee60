/** Shows a table's definition, with its indexes and triggers. */
import { execute } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import { Dialog } from '../../design/dialog.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { useRequest } from '../../state/use-request.ts';

const DEFINITIONS = `
SELECT sql FROM sqlite_schema WHERE tbl_name = ? COLLATE NOCASE AND sql IS NOT NULL
ORDER BY type IN ('index', 'trigger'), type, name`;

interface SchemaDialogProps {
  readonly from: string;
  readonly table: string;
  readonly onClose: () => void;
}

export function SchemaDialog({ from, table, onClose }: SchemaDialogProps) {
  const read = useRequest((signal) => execute(from, DEFINITIONS, [text(table)], signal), [from, table]);
  return (
    <Dialog title={`Schema of ${table}`} isWide onClose={onClose}>
      {read.error !== null && <ErrorNotice error={read.error} again={read.again} />}
      <ul class="review">
        {read.value?.rows.map(
          ([sql]) =>
            sql?.type === 'text' && (
              <li key={sql.value}>
                <pre>{sql.value};</pre>
              </li>
            ),
        )}
      </ul>
    </Dialog>
  );
}
