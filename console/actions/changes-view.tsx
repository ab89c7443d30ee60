/** Shows the differences between two points in time: schema changes, and the changed rows of each table. */
import { useRef, useState } from 'preact/hooks';
import { admin, type DiffEventJson } from '../api/admin.ts';
import { Button } from '../design/controls.tsx';
import { ErrorNotice } from '../design/error-notice.tsx';
import { NO_PAST } from '../frame/gate.tsx';
import type { Cell } from '../grid/cell.ts';
import { CellView } from '../grid/cell-view.tsx';
import { useRequest } from '../state/use-request.ts';
import { hasQuorum } from '../state/cluster.ts';
import { notifyFailure } from '../state/notices.ts';
import { useStore } from '../state/store.ts';
import './changes.css';

type RowChange = Extract<DiffEventJson, { kind: 'insert' | 'update' | 'delete' }>;
type RowKey = Pick<RowChange, 'table' | 'key'>;
type RowJson = NonNullable<RowChange['after']>;

interface ChangedTable {
  readonly name: string;
  readonly columns: readonly string[];
  readonly keyColumns: readonly string[];
  readonly rows: readonly RowChange[];
  readonly deleted: readonly RowChange[];
  /** The indexes of the columns in the order in which they are shown. */
  readonly order: readonly number[];
  /** The total number of changed rows, including those that are not shown. */
  readonly count: number;
  /** How many of those were deleted. */
  readonly deletedCount: number;
}

interface Changes {
  readonly schema: readonly Extract<DiffEventJson, { kind: 'schema' }>[];
  readonly tables: readonly ChangedTable[];
}

const ROWS_PER_TABLE = 100;
const MORE_ROWS = 1_000;
/** A restore names each row by its key, in one request. */
const MAX_PICKED = 20_000;

interface ChangesViewProps {
  readonly from: string;
  readonly to: string;
  /** The deleted rows that are selected for restoring. */
  readonly picked?: ReadonlyMap<string, { readonly table: string }>;
  /** The tables that have been dropped, whose rows cannot be ticked. */
  readonly dropped?: readonly string[];
  readonly onPick?: (table: ChangedTable, rows: readonly RowKey[], isPicked: boolean) => void;
}

export function nameOfChange({ table, key }: RowKey): string {
  return JSON.stringify([table, key]);
}

export function ChangesView({ from, to, picked, dropped = [], onPick }: ChangesViewProps) {
  const [limit, setLimit] = useState(ROWS_PER_TABLE);
  const changes = useRequest((signal) => readChanges(from, to, limit, signal), [from, to], limit);
  const isPastOff = !useStore(hasQuorum);
  if (isPastOff && changes.value === null) return <p>{NO_PAST}</p>;
  if (changes.error !== null) return <ErrorNotice error={changes.error} again={changes.again} />;
  if (changes.value === null) return <p class="waiting">Comparing…</p>;
  const { schema, tables } = changes.value;
  if (schema.length === 0 && tables.length === 0) return <p class="soft">No differences.</p>;
  return (
    <div class="changes">
      {schema.map(({ change, type, name, sql, before }) => (
        <details key={`${type} ${name}`}>
          <summary>
            {type} <b>{name}</b> {change}
          </summary>
          {before != null && (
            <pre>
              <del>{before}</del>
            </pre>
          )}
          <pre>{sql}</pre>
        </details>
      ))}
      {tables.map((table) => (
        <section key={table.name}>
          <h3>
            {table.name}{' '}
            <span class="soft number">
              {table.count.toLocaleString('en')} {table.count === 1 ? 'row' : 'rows'}
            </span>
          </h3>
          {table.deletedCount > 0 && dropped.includes(table.name) && (
            <p class="soft">This table has been dropped. To get it back, undo the commit that dropped it.</p>
          )}
          <div class="changed-rows">
            <table>
              <thead>
                <tr>
                  <th class="sign" aria-label="Change">
                    {onPick !== undefined && table.deletedCount > 1 && !dropped.includes(table.name) && (
                      <PickAll from={from} to={to} table={table} picked={picked} onPick={onPick} />
                    )}
                  </th>
                  {table.order.map((i) => (
                    <th key={i}>{table.columns[i]}</th>
                  ))}
                </tr>
              </thead>
              <tbody>
                {table.rows.map((row) => (
                  <ChangedRow
                    key={nameOfChange(row)}
                    row={row}
                    order={table.order}
                    isPicked={picked?.has(nameOfChange(row)) ?? false}
                    onPick={
                      dropped.includes(table.name)
                        ? undefined
                        : onPick && ((isPicked) => onPick(table, [row], isPicked))
                    }
                  />
                ))}
              </tbody>
            </table>
          </div>
          {table.count > table.rows.length && (
            <p class="soft">
              and {(table.count - table.rows.length).toLocaleString('en')} more:{' '}
              <code>
                tidemark diff {from} {to} --table {table.name}
              </code>{' '}
              <Button look="text" disabled={changes.isWaiting} onClick={() => setLimit(limit + MORE_ROWS)}>
                Show more
              </Button>
            </p>
          )}
        </section>
      ))}
    </div>
  );
}

/** Ticks all deleted rows of a table, including those that are not listed. */
function PickAll({ from, to, table, picked, onPick }: ChangesViewProps & { readonly table: ChangedTable }) {
  const [isReading, setReading] = useState(false);
  const latest = useRef(onPick);
  latest.current = onPick;
  const keys = useRef<readonly RowKey[]>([]);
  const count = [...(picked?.values() ?? [])].filter((row) => row.table === table.name).length;
  const pickAll = async (): Promise<void> => {
    if (table.deletedCount > MAX_PICKED)
      throw new Error(
        `at most ${MAX_PICKED.toLocaleString('en')} rows can be ticked; to get all back, choose Undo this commit`,
      );
    if (table.deleted.length < table.deletedCount && keys.current.length === 0)
      keys.current = await readDeletedKeys(from, to, table.name);
    latest.current?.(table, [...table.deleted, ...keys.current], true);
  };
  return (
    <input
      type="checkbox"
      aria-label={`Restore all deleted rows of ${table.name}`}
      checked={isReading || count === table.deletedCount}
      disabled={isReading}
      onChange={async (event) => {
        if (!event.currentTarget.checked) return onPick?.(table, [...table.deleted, ...keys.current], false);
        setReading(true);
        await pickAll().catch(notifyFailure);
        setReading(false);
      }}
    />
  );
}

async function readDeletedKeys(from: string, to: string, table: string): Promise<readonly RowKey[]> {
  const keys: RowKey[] = [];
  for await (const event of admin.diff(from, to, { table }))
    if (event.kind === 'delete') keys.push({ table, key: event.key });
  return keys;
}

const SIGNS = { insert: '+', update: '~', delete: '−' } as const;
const WORDS = { insert: 'inserted', update: 'changed', delete: 'deleted' } as const;

interface ChangedRowProps {
  readonly row: RowChange;
  readonly order: readonly number[];
  readonly isPicked: boolean;
  readonly onPick: ((isPicked: boolean) => void) | undefined;
}

function ChangedRow({ row, order, isPicked, onPick }: ChangedRowProps) {
  const { kind, before, after } = row;
  const shown = after ?? before ?? [];
  return (
    <tr class={kind}>
      <td class="sign">
        {kind === 'delete' && onPick !== undefined ? (
          <input
            type="checkbox"
            aria-label="Restore this row"
            checked={isPicked}
            onChange={() => onPick(!isPicked)}
          />
        ) : (
          <span title={WORDS[kind]}>{SIGNS[kind]}</span>
        )}
      </td>
      {order.map((i) =>
        isChangedIn(row, i) ? (
          <td key={i} class="changed">
            <del>
              <CellView cell={valueToCell(before![i]!)} />
            </del>
            <span class="soft"> → </span>
            <ins>
              <CellView cell={valueToCell(shown[i]!)} />
            </ins>
          </td>
        ) : (
          <td key={i}>
            <CellView cell={valueToCell(shown[i]!)} />
          </td>
        ),
      )}
    </tr>
  );
}

function isChangedIn({ kind, before, after }: RowChange, column: number): boolean {
  return kind === 'update' && JSON.stringify(before?.[column]) !== JSON.stringify(after?.[column]);
}

/** Puts the changed columns directly after the key, so that a wide table shows them without scrolling. */
function columnOrder({
  columns,
  keyColumns,
  rows,
}: Omit<ChangedTable, 'order' | 'deleted'>): readonly number[] {
  const ranks = columns.map((name, i) =>
    keyColumns.includes(name) ? 0 : rows.some((row) => isChangedIn(row, i)) ? 1 : 2,
  );
  const order = [...columns.keys()];
  return ranks.includes(1) ? order.sort((a, b) => ranks[a]! - ranks[b]!) : order;
}

/** Converts a value from the admin API's JSON encoding. */
function valueToCell(value: RowJson[number]): Cell {
  if (value === null) return { type: 'null' };
  if (typeof value === 'string') return { type: 'text', text: value, isCut: false };
  if (typeof value === 'number')
    return { type: Number.isInteger(value) ? 'integer' : 'float', text: String(value) };
  if ('integer' in value) return { type: 'integer', text: value.integer };
  if ('real' in value) return { type: 'float', text: value.real };
  return { type: 'blob', sizeBytes: Math.floor((value.blob.replace(/=+$/, '').length * 3) / 4) };
}

async function readChanges(
  from: string,
  to: string,
  rowsPerTable: number,
  signal: AbortSignal,
): Promise<Changes> {
  const schema: Changes['schema'][number][] = [];
  const tables = new Map<
    string,
    Omit<ChangedTable, 'order' | 'deleted'> & { rows: RowChange[]; count: number; deletedCount: number }
  >();
  for await (const event of admin.diff(from, to, { rowsPerTable }, signal)) {
    if (event.kind === 'schema') schema.push(event);
    if (event.kind === 'table') {
      const { table: name, columns, keyColumns } = event;
      tables.set(name, { name, columns, keyColumns, rows: [], count: 0, deletedCount: 0 });
    }
    if (event.kind === 'insert' || event.kind === 'update' || event.kind === 'delete') {
      const table = tables.get(event.table)!;
      table.count++;
      if (event.kind === 'delete') table.deletedCount++;
      table.rows.push(event);
    }
    if (event.kind === 'rest') {
      const table = tables.get(event.table)!;
      table.count += event.inserts + event.updates + event.deletes;
      table.deletedCount += event.deletes;
    }
  }
  return {
    schema,
    tables: [...tables.values()]
      .filter(({ count }) => count > 0)
      .map((table) => ({
        ...table,
        order: columnOrder(table),
        deleted: table.rows.filter(({ kind }) => kind === 'delete'),
      })),
  };
}
