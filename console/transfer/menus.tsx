/** The Copy and Export menus above a grid. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { ExportFormat } from '../../cli/features/import/text/export-format.ts';
import { Button, MenuItem } from '../design/controls.tsx';
import { Icon } from '../design/icon.tsx';
import { Popover } from '../design/popover.tsx';
import type { Selection } from '../grid/selection.ts';
import { notify, notifyFailure } from '../state/notices.ts';
import { type CopyKind, type CopySource, copySelection, rowsText } from './copy.ts';
import { type ExportSource, exportRows } from './export.ts';

interface CopyMenuProps {
  readonly source: CopySource;
  readonly selection: { readonly current: Selection | null };
}

export function CopyMenu({ source, selection }: CopyMenuProps) {
  return (
    <Popover
      hint="Copy"
      label={
        <>
          <Icon name="copy" />
          <span class="word">Copy</span>
        </>
      }
    >
      {(close) => {
        const chosen = selection.current;
        if (chosen === null) return <p class="choice soft">There are no rows to copy.</p>;
        const rows = rowsText(chosen.rows === null ? 1 : chosen.rows[1] - chosen.rows[0] + 1);
        const choices: readonly (readonly [CopyKind, string, string])[] = [
          ['cell', 'Copy cell', source.columns[chosen.spot.column] ?? ''],
          ['rows', `Copy ${rows}`, 'Shift+click selects more'],
          ['json', `Copy ${rows} as JSON`, ''],
        ];
        return choices.map(([kind, name, hint]) => (
          <MenuItem
            key={kind}
            onClick={() => {
              close();
              void copySelection(source, chosen, kind);
            }}
          >
            <span>{name}</span>
            <span>{hint}</span>
          </MenuItem>
        ));
      }}
    </Popover>
  );
}

const FORMATS: readonly (readonly [ExportFormat, string, string])[] = [
  ['csv', 'CSV', 'for spreadsheets'],
  ['raw-csv', 'Raw CSV', 'for programs'],
  ['json', 'JSON', 'an array of objects'],
];

/** `note` says which rows are exported. */
export function ExportMenu({ source, note }: { readonly source: ExportSource; readonly note: string }) {
  const [rowCount, setRowCount] = useState<number | null>(null);
  const running = useRef<AbortController | null>(null);
  useEffect(() => () => running.current?.abort(), []);
  const start = async (format: ExportFormat): Promise<void> => {
    running.current = new AbortController();
    const { signal } = running.current;
    setRowCount(0);
    try {
      notify(`Exported ${rowsText(await exportRows(source, format, signal, setRowCount))}`);
    } catch (error) {
      const { message, nextStep } = error as Error & { readonly nextStep?: string };
      if (signal.aborted) notify('The export was cancelled, and no file was saved');
      else notifyFailure({ message: `the export failed, and no file was saved: ${message}`, nextStep });
    }
    setRowCount(null);
  };
  if (rowCount !== null) {
    return <Button onClick={() => running.current?.abort()}>Cancel export ({rowsText(rowCount)})</Button>;
  }
  return (
    <Popover
      hint="Export"
      label={
        <>
          <Icon name="download" />
          <span class="word">Export</span>
        </>
      }
    >
      {(close) => (
        <>
          <p class="menu-note">{note}</p>
          {FORMATS.map(([format, name, hint]) => (
            <MenuItem
              key={format}
              onClick={() => {
                close();
                void start(format);
              }}
            >
              <span>{name}</span>
              <span>{hint}</span>
            </MenuItem>
          ))}
        </>
      )}
    </Popover>
  );
}
