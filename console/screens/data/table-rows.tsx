/** Shows, sorts, filters and edits the rows of one table. The sort and filters are kept in the URL. */
import { useMemo, useRef, useState } from 'preact/hooks';
import { notifyCommit } from '../../actions/committed.ts';
import { markInternal } from '../../../src/base/internal-sql.ts';
import type { Value } from '../../api/value.ts';
import { Icon } from '../../design/icon.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { type CellLink, Grid, type Selection, type Spot } from '../../grid/grid.tsx';
import { openAction } from '../../state/actions.ts';
import { formatPlace, go, type Place, placeWith } from '../../state/place.ts';
import { reloadData, revision } from '../../state/revision.ts';
import { useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { type CopySource, copySelection } from '../../transfer/copy.ts';
import { type ExportSource, streamRows } from '../../transfer/export.ts';
import { CopyMenu, ExportMenu } from '../../transfer/menus.tsx';
import { CellEditor } from './cell-editor.tsx';
import { type Edit, editedCells, nameOfRow, withDeletion, withoutEdit, withValue } from './edits.ts';
import { FilterChips, FilterForm } from './filters.tsx';
import { type ForeignKey, parentFilters } from './foreign-keys.ts';
import { looksLikeJson } from './json-text.ts';
import { nameSql } from './literal.ts';
import { COUNTED_ROWS, type Filter, OPERATORS, type ShownRow, type View, wholeQuery } from './paging.ts';
import { NO_EDITS, usePendingEdits } from './pending-edits.ts';
import { Review } from './review.tsx';
import { type Count, useCount, useRows } from './rows.ts';
import { SchemaDialog } from './schema-dialog.tsx';
import type { Shape } from './shape.ts';
import { SortQuestion } from './sort-question.tsx';
import { ValueDialog } from './value-dialog.tsx';
import { readWholeRows } from './whole-rows.ts';
import { write } from './write.ts';

interface TableRowsProps {
  readonly from: string;
  readonly shape: Shape;
  readonly here: Place;
}

export function TableRows({ from, shape, here }: TableRowsProps) {
  const { table } = shape;
  const rights = useRights();
  const round = useStore(revision);
  const [edits, setEdits] = usePendingEdits(from, table.name);
  const current = useRef<Selection | null>(null);
  const [showsSchema, setShowsSchema] = useState(false);
  const [edited, setEdited] = useState<Spot | null>(null);
  const [opened, setOpened] = useState<Spot | null>(null);
  const [isReviewing, setReviewing] = useState(false);
  const [asked, setAsked] = useState<View['sort']>(null);
  const view = useMemo(() => viewOf(here.query), [here.query.sort, here.query.filters]);
  const rows = useRows(from, shape, view, round);
  const count = useCount(from, shape, view, round);
  const mayEdit = here.pointInTime === null && rights.can('write', here.volume) && shape.keys.length > 0;

  const added = [...edits].filter(([, edit]) => edit.kind === 'insert');
  const editOf = (row: number): Edit | undefined =>
    row < added.length ? added[row]![1] : edits.get(nameOfRow(rows.all[row - added.length]!));
  const shownOf = (row: number): ShownRow | null => rows.all[row - added.length] ?? null;
  const lines = useMemo(
    () => [
      ...added.map(([, edit]) => editedCells(shape, null, edit)),
      ...rows.all.map((row) => {
        const edit = edits.get(nameOfRow(row));
        return edit === undefined ? row.cells : editedCells(shape, row, edit);
      }),
    ],
    [rows.all, edits, shape],
  );

  const names = table.columns.map(({ name }) => name);
  const copied: CopySource = {
    columns: names,
    // Edits that are not written yet replace the stored values, as they do in the grid.
    read: async (first, last, columns) => {
      const offset = Math.max(0, first - added.length);
      const shown = rows.all.slice(offset, Math.max(0, last + 1 - added.length));
      const stored = await readWholeRows(from, shape, view, shown, offset, columns);
      return Array.from({ length: last - first + 1 }, (_, i) =>
        columns.map(
          (column, at): Value =>
            editOf(first + i)?.values.get(names[column]!) ??
            stored[first + i - added.length - offset]?.[at] ?? { type: 'null' },
        ),
      );
    },
  };
  const exported: ExportSource = {
    name: table.name,
    columns: names,
    rows: (signal) => {
      const { sql, args } = wholeQuery(shape, view);
      return streamRows(from, { sql: markInternal(sql), args }, signal);
    },
  };
  const foreignKeyOf = (column: number): ForeignKey | undefined =>
    shape.foreignKeys?.find(({ columns }) => columns.some(({ index }) => index === column));
  const linkOf = ({ row, column }: Spot): CellLink | null => {
    const key = foreignKeyOf(column);
    const filters = key === undefined ? null : parentFilters(key, lines[row]!);
    if (key === undefined || filters === null) return null;
    const href = formatPlace(placeWith({ subject: key.parent, query: { filters: JSON.stringify(filters) } }));
    return { href, label: `Show the row in ${key.parent}` };
  };

  const show = (change: Partial<View>): void => {
    const { sort, filters } = { ...view, ...change };
    go({
      query: {
        ...(sort === null ? {} : { sort: `${sort.isDown ? '-' : ''}${sort.column}` }),
        ...(filters.length === 0 ? {} : { filters: JSON.stringify(filters) }),
      },
    });
  };
  const sortBy = (column: number): void => {
    const { name } = table.columns[column]!;
    const isDown = view.sort?.column === name && !view.sort.isDown;
    const sort = view.sort?.column === name && view.sort.isDown ? null : { column: name, isDown };
    const isQuick =
      sort === null || shape.indexed.has(name) || (count?.isWhole === true && count.rows <= COUNTED_ROWS);
    if (isQuick) show({ sort });
    else setAsked(sort);
  };
  const takeValue = (spot: Spot, value: Parameters<typeof withValue>[3]): void => {
    const column = table.columns[spot.column]!.name;
    const row = shownOf(spot.row);
    if (row !== null) {
      setEdits(withValue(edits, row, column, value));
      return;
    }
    const [name, edit] = added[spot.row]!;
    const values = new Map(edit.values);
    if (value === undefined) values.delete(column);
    else values.set(column, value);
    setEdits(new Map(edits).set(name, { ...edit, values }));
  };
  const mayEditCell = ({ row, column }: Spot): boolean =>
    mayEdit && !table.columns[column]!.isGenerated && editOf(row)?.kind !== 'delete';
  const open = (spot: Spot): void => {
    const cell = lines[spot.row]![spot.column]!;
    const isLong = (cell.type === 'text' && (cell.isCut || /[\n\r]/.test(cell.text))) || cell.type === 'blob';
    const isJson =
      cell.type === 'text'
        ? looksLikeJson(cell.text)
        : cell.type === 'null' && /JSON/i.test(table.columns[spot.column]!.type);
    if (mayEditCell(spot) && !isLong && !isJson) setEdited(spot);
    else setOpened(spot);
  };
  const remove = (row: number): void => {
    const shown = shownOf(row);
    setEdits(shown === null ? withoutEdit(edits, added[row]![0]) : withDeletion(edits, shown));
  };
  const onKey = (event: KeyboardEvent, spot: Spot): boolean => {
    const isWithControl = event.ctrlKey || event.metaKey;
    if (event.key === 's' && isWithControl && mayEdit && edits.size > 0) {
      setReviewing(true);
      return true;
    }
    if (event.key === 'Enter' && event.shiftKey) {
      setOpened(spot);
      return true;
    }
    if (!mayEdit) return false;
    if ((event.key === 'Delete' || event.key === 'Backspace') && isWithControl) {
      remove(spot.row);
      return true;
    }
    if (event.key === 'Delete' && mayEditCell(spot) && !table.columns[spot.column]!.isNotNull) {
      takeValue(spot, { type: 'null' });
      return true;
    }
    return false;
  };
  const addRow = (): void => {
    const name = `new ${added.length} ${Date.now()}`;
    setEdits(new Map([[name, { kind: 'insert', row: null, values: new Map() }], ...edits]));
    const first = table.columns.findIndex(({ keyPlace, isGenerated }) => keyPlace === 0 && !isGenerated);
    setEdited({ row: 0, column: Math.max(0, first) });
  };
  const save = async (): Promise<void> => {
    const { commitLsn } = await write(here.volume, shape, [...edits.values()]);
    const changed = edits.size === 1 ? '1 row' : `${edits.size} rows`;
    setEdits(NO_EDITS);
    notifyCommit(here.volume, `${changed} of ${table.name} written`, commitLsn);
  };

  return (
    <section class="table-rows" aria-label={table.name}>
      <div class="bar">
        <h1 title={table.name}>{table.name}</h1>
        <CountText count={count} />
        <FilterChips filters={view.filters} onChange={(filters) => show({ filters })} />
        <span class="fills" />
        <FilterForm table={table} onAdd={(filter) => show({ filters: [...view.filters, filter] })} />
        {mayEdit && (
          <button type="button" class="button" onClick={addRow} aria-label="Row" title="Add a row">
            <Icon name="plus" />
            <span class="word">Row</span>
          </button>
        )}
        {mayEdit && (
          <button
            type="button"
            class="button icon"
            title="Delete the current row"
            aria-label="Delete the current row"
            disabled={lines.length === 0}
            onClick={() => remove(current.current!.spot.row)}
          >
            <Icon name="minus" />
          </button>
        )}
        <CopyMenu source={copied} selection={current} />
        <ExportMenu
          source={exported}
          note={view.filters.length === 0 ? 'All rows of the table' : 'All rows that match the filters'}
        />
        {here.pointInTime === null && rights.can('write', here.volume) && (
          <button
            type="button"
            class="button"
            title="Import a file"
            aria-label="Import"
            onClick={() => openAction({ kind: 'import', volume: here.volume })}
          >
            <Icon name="upload" />
            <span class="word">Import</span>
          </button>
        )}
        <button type="button" class="button" onClick={() => setShowsSchema(true)}>
          Schema
        </button>
        <a
          class="button"
          href={formatPlace(
            placeWith({ screen: 'sql', query: { q: `SELECT * FROM ${nameSql(table.name)} LIMIT 100;` } }),
          )}
        >
          SQL
        </a>
        <button type="button" class="button icon" title="Reload" aria-label="Reload" onClick={reloadData}>
          <Icon name="again" />
        </button>
      </div>
      <Grid
        label={`Rows of ${table.name}`}
        columns={table.columns.map(({ name, type, keyPlace }, column) => ({
          name,
          type,
          isPrimaryKey: keyPlace > 0,
          references: foreignKeyOf(column)?.parent,
          sorted: view.sort?.column === name ? (view.sort.isDown ? 'down' : 'up') : null,
        }))}
        rows={lines}
        selection={current}
        onCopy={(selection) => void copySelection(copied, selection)}
        linkOf={linkOf}
        classOfRow={(row) =>
          ({ insert: 'new', delete: 'deleted', update: '' })[editOf(row)?.kind ?? 'update']
        }
        isChanged={({ row, column }) => editOf(row)?.values.has(table.columns[column]!.name) ?? false}
        onSort={sortBy}
        onOpen={open}
        onKey={onKey}
        onNearEnd={rows.more}
        editor={
          edited === null || edited.row >= lines.length
            ? null
            : {
                ...edited,
                view: (
                  <CellEditor
                    column={table.columns[edited.column]!}
                    cell={lines[edited.row]![edited.column]!}
                    onEnd={(value) => {
                      if (value !== null) takeValue(edited, value);
                      setEdited(null);
                    }}
                  />
                ),
              }
        }
        footer={<Foot rows={rows} isKeyless={shape.keys.length === 0} />}
      />
      {edits.size > 0 && (
        <div class="edits">
          <p>
            <b>{edits.size === 1 ? '1 row' : `${edits.size} rows`}</b> edited, nothing written yet
          </p>
          <button type="button" class="button plain" onClick={() => setEdits(NO_EDITS)}>
            Discard
          </button>
          <button type="button" class="button main" disabled={!mayEdit} onClick={() => setReviewing(true)}>
            Review
          </button>
        </div>
      )}
      {mayEdit && (
        <p class="keys">
          <kbd>Enter</kbd> edits, <kbd>Delete</kbd> sets NULL, <kbd>Ctrl Delete</kbd> removes the row,{' '}
          <kbd>Ctrl S</kbd> reviews, <kbd>Ctrl C</kbd> copies
        </p>
      )}
      {isReviewing && (
        <Review
          volume={here.volume}
          shape={shape}
          edits={edits}
          onRemove={(name) => setEdits(withoutEdit(edits, name))}
          onClose={() => setReviewing(false)}
          onWrite={save}
          onReadAgain={() => {
            setEdits(NO_EDITS);
            reloadData();
            setReviewing(false);
          }}
        />
      )}
      {showsSchema && <SchemaDialog from={from} table={table.name} onClose={() => setShowsSchema(false)} />}
      {asked !== null && (
        <SortQuestion
          column={asked.column}
          table={table.name}
          onClose={() => setAsked(null)}
          onSort={() => show({ sort: asked })}
        />
      )}
      {opened !== null && (
        <ValueDialog
          column={table.columns[opened.column]!}
          read={async () => (await copied.read(opened.row, opened.row, [opened.column]))[0]![0]!}
          onTake={mayEditCell(opened) ? (value) => takeValue(opened, value) : null}
          onClose={() => setOpened(null)}
        />
      )}
    </section>
  );
}

function CountText({ count }: { readonly count: Count | null }) {
  if (count === null) return <span class="soft" />;
  const rows = count.rows.toLocaleString('en');
  if (count.isWhole) return <span class="soft number">{count.rows === 1 ? '1 row' : `${rows} rows`}</span>;
  return (
    <span class="soft number">
      more than {COUNTED_ROWS.toLocaleString('en')} rows{' '}
      <button type="button" class="button text" disabled={count.isCountingAll} onClick={count.countAll}>
        {count.isCountingAll ? 'Counting…' : 'Count all'}
      </button>
    </span>
  );
}

function Foot({
  rows,
  isKeyless,
}: {
  readonly rows: ReturnType<typeof useRows>;
  readonly isKeyless: boolean;
}) {
  if (rows.error !== null) {
    return (
      <div class="grid-foot">
        <ErrorNotice error={rows.error} again={reloadData} />
      </div>
    );
  }
  if (rows.isReading) {
    return (
      <p class="grid-foot waiting">
        Reading…{' '}
        <button type="button" class="button text" onClick={rows.stop}>
          Stop
        </button>
      </p>
    );
  }
  if (rows.isWhole && rows.all.length === 0) return <p class="grid-foot">No rows</p>;
  if (isKeyless && rows.all.length >= 1_000) {
    return (
      <p class="grid-foot">
        Only the first 1,000 rows are shown, because there is no key to page by. Use SQL to see the rest.
      </p>
    );
  }
  return null;
}

function viewOf({ sort, filters }: Readonly<Record<string, string>>): View {
  return {
    sort: sort === undefined ? null : { column: sort.replace(/^-/, ''), isDown: sort.startsWith('-') },
    filters: filtersOf(filters),
  };
}

/** The URL is untrusted input, so invalid filters are ignored. */
function filtersOf(text: string | undefined): View['filters'] {
  try {
    const filters: unknown = JSON.parse(text ?? '[]');
    return Array.isArray(filters) ? filters.filter(isFilter) : [];
  } catch {
    return [];
  }
}

function isFilter(given: Partial<Filter> | null): given is Filter {
  return (
    typeof given?.column === 'string' &&
    typeof given.value === 'string' &&
    Object.hasOwn(OPERATORS, String(given.operator))
  );
}
