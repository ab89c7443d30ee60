/** The Data screen: the list of tables, and the rows of the selected one. */
import { useState } from 'preact/hooks';
import { Button } from '../../design/controls.tsx';
import { ErrorNotice } from '../../design/error-notice.tsx';
import { openAction } from '../../state/actions.ts';
import { useRequest } from '../../state/use-request.ts';
import { formatPlace, go, type Place, placeWith, source } from '../../state/place.ts';
import { reloadData } from '../../state/revision.ts';
import { useRights } from '../../state/rights.ts';
import { type Table, useSchema } from '../../state/schema.ts';
import { usePendingEdits } from './pending-edits.ts';
import { readShape } from './shape.ts';
import { TableRows } from './table-rows.tsx';
import './data.css';

export function DataScreen({ here }: { readonly here: Place }) {
  const from = source(here);
  const known = useSchema(from);
  if (known === null) return <p class="waiting">Reading the schema…</p>;
  if (known.error !== null) {
    return (
      <div class="empty">
        <ErrorNotice error={known.error} again={reloadData} />
      </div>
    );
  }
  const { tables } = known;
  if (tables.length === 0) return <NoTables here={here} />;
  const table =
    tables.find(({ name }) => name === here.subject) ?? (here.subject === null ? tables[0] : undefined);
  return (
    <div class="data">
      <TableList tables={tables} chosen={table?.name ?? null} />
      {table === undefined ? (
        <div class="empty">
          <h2>No table {here.subject}</h2>
          <p>
            {here.volume} has no table of that name{here.pointInTime === null ? '' : ' at this point in time'}
            .
          </p>
          {here.pointInTime === null && <StrandedEdits volume={here.volume} table={here.subject ?? ''} />}
        </div>
      ) : (
        <OneTable key={`${from}/${table.name}`} from={from} table={table} here={here} />
      )}
    </div>
  );
}

function OneTable({
  from,
  table,
  here,
}: {
  readonly from: string;
  readonly table: Table;
  readonly here: Place;
}) {
  const shape = useRequest((signal) => readShape(from, table, signal), [from, table]);
  if (shape.error !== null) return <ErrorNotice error={shape.error} again={shape.again} />;
  return shape.value === null ? (
    <p class="waiting">Reading…</p>
  ) : (
    <TableRows from={from} shape={shape.value} here={here} />
  );
}

/** The table was dropped or renamed after it was edited. */
function StrandedEdits({ volume, table }: { readonly volume: string; readonly table: string }) {
  const [edits, change] = usePendingEdits(volume, table);
  if (edits.size === 0) return null;
  return <Button onClick={() => change(() => new Map())}>Discard its pending edits</Button>;
}

/** Lists with at least this many tables get a filter field. */
const FILTERED_FROM = 12;

function TableList({
  tables,
  chosen,
}: {
  readonly tables: readonly Table[];
  readonly chosen: string | null;
}) {
  const [wanted, setWanted] = useState('');
  const letters = wanted.trim().toLowerCase();
  const shown = tables.filter(({ name }) => name.toLowerCase().includes(letters));
  return (
    <nav class="tables" aria-label="Tables">
      {tables.length >= FILTERED_FROM && (
        <input
          class="field"
          type="search"
          placeholder={`Filter ${tables.length} tables`}
          aria-label="Filter tables"
          value={wanted}
          onInput={(event) => setWanted(event.currentTarget.value)}
          onKeyDown={(event) => {
            if (event.key === 'Enter' && shown[0] !== undefined) go({ subject: shown[0].name, query: {} });
          }}
        />
      )}
      <select
        class="field"
        aria-label="Table"
        value={chosen ?? ''}
        onChange={(event) => go({ subject: event.currentTarget.value, query: {} })}
      >
        {tables.map(({ name }) => (
          <option key={name} value={name}>
            {name}
          </option>
        ))}
      </select>
      <ul>
        {shown.map(({ name, kind }) => (
          <li key={name}>
            <a
              href={formatPlace(placeWith({ subject: name, query: {} }))}
              aria-current={name === chosen ? 'page' : undefined}
            >
              <span>{name}</span>
              {kind !== 'table' && <small>{kind}</small>}
            </a>
          </li>
        ))}
      </ul>
    </nav>
  );
}

function NoTables({ here }: { readonly here: Place }) {
  const rights = useRights();
  return (
    <div class="empty">
      <h2>{here.pointInTime === null ? 'No tables yet' : 'No tables at this point in time'}</h2>
      {here.pointInTime === null && rights.can('schema', here.volume) && (
        <>
          <p>Create a table in SQL, or import a CSV, JSON or SQLite file.</p>
          <a
            class="button main"
            href={formatPlace(
              placeWith({
                screen: 'sql',
                query: { q: 'CREATE TABLE city(\n  id INTEGER PRIMARY KEY,\n  name TEXT NOT NULL\n);' },
              }),
            )}
          >
            Create a table
          </a>
          <Button onClick={() => openAction({ kind: 'import', volume: here.volume })}>Import a file</Button>
        </>
      )}
    </div>
  );
}
