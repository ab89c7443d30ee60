/** Asks for confirmation before it sorts a large table without an index, which needs a full scan. */
import { ActionDialog } from '../../design/dialog.tsx';
import { Command, quoted } from '../../design/command.tsx';
import { nameSql } from './literal.ts';

interface SortQuestionProps {
  readonly table: string;
  readonly column: string;
  readonly onClose: () => void;
  readonly onSort: () => void;
}

export function SortQuestion({ table, column, onClose, onSort }: SortQuestionProps) {
  const index = `CREATE INDEX ${nameSql(`${table}_${column}`)} ON ${nameSql(table)}(${nameSql(column)});`;
  return (
    <ActionDialog
      title={`Sort by ${column}?`}
      verb="Sort anyway"
      onClose={onClose}
      act={async () => onSort()}
    >
      <p>
        There is no index on <b>{column}</b>, so every page would read all rows of <b>{table}</b>. An index
        makes this sort as fast as a sort by key:
      </p>
      <Command text={`tidemark sql -e ${quoted(index)}`} />
    </ActionDialog>
  );
}
