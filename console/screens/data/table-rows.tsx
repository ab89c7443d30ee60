/** Shows, sorts, filters and edits the rows of one table. The sort and filters are kept in the URL. */
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { markInternal } from '../../../src/base/internal-sql.ts';
import { text, type Value } from '../../api/value.ts';
import { Button } from '../../design/controls.tsx';
import { Icon } from '../../design/icon.tsx';
import { type CellLink, Grid } from '../../grid/grid.tsx';
import type { Selection, Spot } from '../../grid/selection.ts';
import { openAction } from '../../state/actions.ts';
import { notify, notifyFailure } from '../../state/notices.ts';
import { formatPlace, go, type Place, placeWith } from '../../state/place.ts';
import { reloadData, revision } from '../../state/revision.ts';
import { useRights } from '../../state/rights.ts';
import { useStore } from '../../state/store.ts';
import { useWork } from '../../state/work.ts';
import { type CopySource, copySelection } from '../../transfer/copy.ts';
import { type ExportSource, streamRows } from '../../transfer/export.ts';
import { CopyMenu, ExportMenu } from '../../transfer/menus.tsx';
import { CellEditor } from './cell-editor.tsx';
import {
  type Edit,
  type Edits,
  editedCells,
  type Line,
  lineOf,
  type Target,
  withDeletion,
  withNewRow,
  withValue,
} from './edits.ts';
import { FilterChips, FilterForm } from './filters.tsx';
import { type ForeignKey, parentFilters } from './foreign-keys.ts';
import { looksLikeJson } from './json-text.ts';
import { nameSql } from './literal.ts';
import { COUNTED_ROWS, isPartial, type ShownRow, type View, wholeQuery } from './paging.ts';
import { OtherEdits } from './other-edits.tsx';
import { useDraft, usePendingEdits } from './pending-edits.ts';
import { Review } from './review.tsx';
import { useReviewKey } from './review-key.ts';
import { CountText, Foot } from './row-status.tsx';
import { useCount, useRows } from './rows.ts';
import { SchemaDialog } from './schema-dialog.tsx';
import type { Shape } from './shape.ts';
import { SortQuestion } from './sort-question.tsx';
import { meaningsOf } from './typed-value.ts';
import { ValueDialog } from './value-dialog.tsx';
import { sortText, viewOf } from './view-address.ts';
import { readWholeRows } from './whole-rows.ts';

interface TableRowsProps {
  readonly from: string;
  readonly shape: Shape;
  readonly here: Place;
}

const NO_EDITS: Edits = new Map();

export function TableRows({ from, shape, here }: TableRowsProps) {
  const { table } = shape;
  const rights = useRights();
  const round = useStore(revision);
  const isNow = here.pointInTime === null;
  const [pending, change] = usePendingEdits(here.volume, table.name);
  const edits = isNow ? pending : NO_EDITS;
  const [draft, setDraft] = useDraft(here.volume, table.name);
  const writing = useWork(`write ${here.volume}/${table.name}`);
  const section = useRef<HTMLElement>(null);
  const current = useRef<Selection | null>(null);
  const [showsSchema, setShowsSchema] = useState(false);
  const [edited, setEdited] = useState<Target | null>(null);
  const [chosen, setOpened] = useState<(Target & { readonly offset: number }) | null>(null);
  const [isReviewing, setReviewing] = useState(false);
  const [asked, setAsked] = useState<View['sort']>(null);
  const view = useMemo(() => viewOf(here.query), [here.query.sort, here.query.filters]);
  /** The view in which the user has jumped to the last row. Its pages are then read backwards from there. */
  const [backwardsIn, setBackwardsIn] = useState<View | null>(null);
  const isBackwards = backwardsIn === view;
  const paged = useMemo(() => ({ ...view, isBackwards }), [view, isBackwards]);
  const rows = useRows(from, shape, paged, round);
  /** The last rows that were shown. They tell the filter what a column holds, also while no row matches. */
  const sample = useRef<readonly ShownRow[]>([]);
  if (rows.all.length > 0) sample.current = rows.all;
  const count = useCount(from, shape, view, round);
  const mayEdit = isNow && rights.can('write', here.volume) && shape.keys.length > 0;

  // The button that opened the review is gone after a write, so the focus returns to the grid.
  useLayoutEffect(() => {
    if (!isReviewing) return;
    const grid = section.current?.querySelector<HTMLElement>('.grid');
    return () => void setTimeout(() => document.activeElement === document.body && grid?.focus());
  }, [isReviewing]);

  const added = [...edits.values()].filter(({ kind }) => kind === 'insert');
  const stored = useMemo(() => rows.all.map(lineOf), [rows.all]);
  const all: readonly Line[] = useMemo(() => [...added, ...stored], [stored, edits]);
  // A row without a key is known only by its place and its values.
  const rowNames = useMemo(
    () => all.map(({ name, row }, i) => (shape.keys.length > 0 ? name : JSON.stringify([i, row?.cells]))),
    [all],
  );
  const editOf = (row: number): Edit | undefined => edits.get(all[row]!.name);
  const lines = useMemo(
    () => all.map(({ name, row }) => editedCells(shape, row, edits.get(name))),
    [all, shape],
  );

  const names = table.columns.map(({ name }) => name);
  /** Edits that are not written yet replace the stored values, as they do in the grid. */
  const readWhole = async (
    wanted: readonly Line[],
    offset: number,
    columns: readonly number[],
  ): Promise<Value[][]> => {
    const shown = wanted.flatMap(({ row }) => (row === null ? [] : [row]));
    const whole = await readWholeRows(from, shape, view, shown, offset, columns);
    const newCount = wanted.length - shown.length;
    return wanted.map(({ name }, i) =>
      columns.map(
        (column, at) =>
          edits.get(name)?.values.get(names[column]!) ?? whole[i - newCount]?.[at] ?? { type: 'null' },
      ),
    );
  };
  const copied: CopySource = {
    columns: names,
    read: (first, last, columns) => readWhole(all.slice(first, last + 1), first, columns),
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
    if (key === undefined) return null;
    const indexes = key.columns.map(({ index }) => index);
    const cells = indexes.map((index) => lines[row]![index]!);
    if (cells.some(({ type }) => type === 'null' || type === 'default')) return null;
    const label = `Show the row in ${key.parent}`;
    const placeOf = (values: readonly Value[]): Partial<Place> => ({
      subject: key.parent,
      query: { filters: JSON.stringify(parentFilters(key, values)) },
    });
    if (!cells.some(isPartial)) {
      const values = cells.map((cell) => text('text' in cell ? cell.text : ''));
      return { label, target: formatPlace(placeWith(placeOf(values))) };
    }
    const follow = async (): Promise<void> => {
      const [values] = await readWhole([all[row]!], row, indexes);
      if (section.current?.isConnected) go(placeOf(values!));
    };
    return { label, target: () => void follow().catch(notifyFailure) };
  };

  const show = (other: Partial<View>): void => {
    const { sort, filters } = { ...view, ...other };
    go({
      query: {
        ...(sort === null ? {} : { sort: sortText(sort) }),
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
  const targetAt = ({ row, column }: Spot): Target => ({
    name: all[row]!.name,
    row: all[row]!.row,
    column: names[column]!,
  });
  /** An edit stays as it is while it is being written, and until its outcome is known. */
  const isSettled = ({ name }: Line): boolean => {
    const edit = edits.get(name);
    return edit?.sent === undefined && !(writing.running !== null && edit?.isSubmitted);
  };
  const mayEditCell = (target: Target): boolean =>
    mayEdit &&
    isSettled(target) &&
    table.columns[names.indexOf(target.column)]?.isGenerated === false &&
    edits.get(target.name)?.kind !== 'delete';
  const takeValue = (target: Target, value: Value): void =>
    change((before) => withValue(before, target, value));
  const open = (spot: Spot, isInDialog = false): void => {
    const cell = lines[spot.row]![spot.column]!;
    const isLong = (cell.type === 'text' && (cell.isCut || /[\n\r]/.test(cell.text))) || cell.type === 'blob';
    const isJson =
      cell.type === 'text'
        ? looksLikeJson(cell.text)
        : cell.type === 'null' && /JSON/i.test(table.columns[spot.column]!.type);
    const target = targetAt(spot);
    if (mayEditCell(target) && !isLong && !isJson && !isInDialog) setEdited(target);
    else setOpened({ ...target, offset: spot.row });
  };
  const editedSpot = edited && {
    row: all.findIndex(({ name }) => name === edited.name),
    column: names.indexOf(edited.column),
  };
  const isInCell = editedSpot !== null && editedSpot.row >= 0 && editedSpot.column >= 0;
  const endCell = (target: Target, { row, column }: Spot, typed: string | null): void => {
    const meant =
      typed === null ? null : meaningsOf(typed, table.columns[column]!.type, lines[row]![column]!.type);
    if (meant?.isDoubtful === false) takeValue(target, meant.values[0]!);
    setDraft(typed !== null && meant?.isDoubtful ? { ...target, text: typed } : null);
    setEdited(null);
  };
  // Text that is left from a cell, another screen or a reload opens in the dialog.
  const opened =
    chosen ?? (draft !== null && !isInCell && mayEditCell(draft) ? { ...draft, offset: 0 } : null);
  useReviewKey(mayEdit, () => edits.size > 0 && opened === null && setReviewing(true));
  const remove = (): void => {
    const { spot, rows: range } = current.current!;
    const [first, last] = range ?? [spot.row, spot.row];
    change((before) => withDeletion(before, all.slice(first, last + 1).filter(isSettled)));
  };
  const onKey = (event: KeyboardEvent, spot: Spot): boolean => {
    const isWithControl = event.ctrlKey || event.metaKey;
    if (event.key === 'Enter' && event.shiftKey) {
      open(spot, true);
      return true;
    }
    if (!mayEdit) return false;
    if ((event.key === 'Delete' || event.key === 'Backspace') && isWithControl) {
      remove();
      return true;
    }
    if (event.key === 'Delete' && mayEditCell(targetAt(spot)) && !table.columns[spot.column]!.isNotNull) {
      takeValue(targetAt(spot), { type: 'null' });
      return true;
    }
    return false;
  };
  const addRow = (): void => {
    const name = `new ${added.length} ${Date.now()}`;
    change((before) => withNewRow(before, name));
    const first = table.columns.findIndex(({ keyPlace, isGenerated }) => keyPlace === 0 && !isGenerated);
    setEdited({ name, row: null, column: names[Math.max(0, first)]! });
  };

  return (
    <section ref={section} class="table-rows" aria-label={table.name}>
      <div class="bar">
        <h1 title={table.name}>{table.name}</h1>
        <CountText count={count} />
        <FilterChips filters={view.filters} onChange={(filters) => show({ filters })} />
        <span class="fills" />
        <FilterForm
          table={table}
          rows={sample.current}
          onAdd={(filter) => show({ filters: [...view.filters, filter] })}
        />
        {mayEdit && (
          <Button onClick={addRow} aria-label="Row" title="Add a row">
            <Icon name="plus" />
            <span class="word">Row</span>
          </Button>
        )}
        {mayEdit && (
          <Button
            look="icon"
            title="Delete the selected rows"
            aria-label="Delete the selected rows"
            disabled={lines.length === 0}
            onClick={() => (current.current?.isChosen ? remove() : notify('Select the rows to delete first'))}
          >
            <Icon name="minus" />
          </Button>
        )}
        <CopyMenu source={copied} selection={current} />
        <ExportMenu
          source={exported}
          note={view.filters.length === 0 ? 'All rows of the table' : 'All rows that match the filters'}
        />
        {isNow && rights.can('write', here.volume) && (
          <Button
            title="Import a file"
            aria-label="Import"
            onClick={() => openAction({ kind: 'import', volume: here.volume })}
          >
            <Icon name="upload" />
            <span class="word">Import</span>
          </Button>
        )}
        <Button onClick={() => setShowsSchema(true)}>Schema</Button>
        <a
          class="button"
          href={formatPlace(
            placeWith({ screen: 'sql', query: { q: `SELECT * FROM ${nameSql(table.name)} LIMIT 100;` } }),
          )}
        >
          SQL
        </a>
        <Button look="icon" title="Reload" aria-label="Reload" onClick={reloadData}>
          <Icon name="again" />
        </Button>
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
        names={rowNames}
        subject={paged}
        origin={isBackwards ? 'last' : 'first'}
        isBusy={rows.isReading}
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
        onJump={(end) => rows.isWhole || setBackwardsIn(end === 'last' ? view : null)}
        editor={
          edited !== null && isInCell
            ? {
                ...editedSpot,
                view: (
                  <CellEditor
                    column={table.columns[editedSpot.column]!}
                    cell={lines[editedSpot.row]![editedSpot.column]!}
                    onType={(text) => setDraft({ ...edited, text })}
                    onEnd={(typed) => endCell(edited, editedSpot, typed)}
                  />
                ),
              }
            : null
        }
        footer={<Foot rows={rows} isKeyless={shape.keys.length === 0} />}
      />
      {isNow && <OtherEdits volume={here.volume} table={table.name} />}
      <Review
        volume={here.volume}
        shape={shape}
        edits={edits}
        change={change}
        writing={writing}
        mayWrite={mayEdit}
        isOpen={isReviewing}
        setOpen={setReviewing}
      />
      {mayEdit && (
        <p class="keys">
          <kbd>Enter</kbd> edits, <kbd>Delete</kbd> sets NULL, <kbd>Ctrl Delete</kbd> removes the row,{' '}
          <kbd>Ctrl S</kbd> reviews, <kbd>Ctrl C</kbd> copies
        </p>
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
      {opened !== null && names.includes(opened.column) && (
        <ValueDialog
          column={table.columns[names.indexOf(opened.column)]!}
          read={async () =>
            (await readWhole([opened], opened.offset, [names.indexOf(opened.column)]))[0]![0]!
          }
          typed={draft?.name === opened.name && draft.column === opened.column ? draft.text : null}
          onType={(text) => setDraft({ ...opened, text })}
          onTake={mayEditCell(opened) ? (value) => takeValue(opened, value) : null}
          onClose={() => {
            if (mayEditCell(opened)) setDraft(null);
            setOpened(null);
          }}
        />
      )}
    </section>
  );
}
