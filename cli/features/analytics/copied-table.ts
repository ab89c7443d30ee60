/**
 * One table of a copy. Its rows are stored under a number, with the columns `c0`, `c1` and so on, because the stream
 * matches columns by position. The last column, `r`, holds the rowid of a row whose key needs it. Users see a view.
 */

import { quoted } from '../../../compute-node/engine/sql/names.ts';
import type {
  ChangeRow,
  ChangeValue,
  RowEvent,
  SchemaEvent,
} from '../../../compute-node/features/changes/format/events.ts';
import { appendRows } from './append-rows.ts';
import { rulesReader } from './column-rules.ts';
import {
  type ColumnLayout,
  constantSql,
  convertedSql,
  decoderOf,
  isWide,
  kindOf,
  kindsSql,
  storedSql,
  textOfKey,
  typeSql,
  type Value,
} from './column-types.ts';
import type { DuckSession } from './duckdb.ts';

export const OWN_SCHEMA = '_tidemark';

/** The keys to delete. A temporary table hides a view of its name, but SQLite lets no table have this one. */
const REMOVED = 'sqlite_removed';

export interface TableLayout {
  readonly id: number;
  readonly name: string;
  readonly columns: readonly ColumnLayout[];
  /** The positions of the primary key's columns. */
  readonly key: readonly number[];
  /** The number of rows that the load has stored, for its progress. */
  readonly loadedRows: number;
}

export type TableEvent = SchemaEvent & Required<Pick<SchemaEvent, 'columns' | 'keyColumns'>>;

/** The stream removed a row that the copy does not have. */
export class OutOfStep extends Error {}

/** SQLite allows an empty name, and DuckDB does not. */
export function visibleName(name: string): string {
  return quoted(name === '' ? '(no name)' : name);
}

export function viewSql({ id, name, columns }: TableLayout): string {
  const list = columns.map((column, index) => `c${index} AS ${visibleName(column.name)}`);
  return `CREATE VIEW main.${visibleName(name)} AS SELECT ${list.join(', ')} FROM ${OWN_SCHEMA}.t${id}`;
}

/** Reads the rows of events that use the names of one layout. A result ends with the value of `r`. */
class RowReader {
  readonly #columns: readonly { readonly name: string; readonly decode: (value: ChangeValue) => Value }[];
  readonly #key: readonly number[];

  constructor({ columns, key }: TableLayout) {
    this.#columns = columns.map(({ name, declaredType }) => ({ name, decode: decoderOf(declaredType) }));
    this.#key = key;
  }

  read(row: ChangeRow, key: ChangeRow): Value[] {
    const values = this.#columns.map(({ name, decode }) => decode(row[name] ?? null));
    const needsRowid = this.#key.length === 0 || this.#key.some((index) => values[index] === null);
    values.push(needsRowid ? readRowid(key._rowid_ ?? null) : null);
    return values;
  }

  keyOf(values: readonly Value[]): Value[] {
    return [...this.#key, values.length - 1].map((index) => values[index] ?? null);
  }
}

const readRowid = decoderOf('INTEGER');

/** What a table was before the commit that alters it. */
interface Alteration {
  readonly event: TableEvent;
  /** Reads the old rows of that commit. */
  readonly reader: RowReader;
  /** The table that stores the old rows. It is null if they are gone, because all rows follow. */
  readonly holder: CopiedTable | null;
}

export class CopiedTable {
  layout: TableLayout;
  readonly #session: DuckSession;
  #reader: RowReader;
  #alteration: Alteration | null = null;
  /** The keys of stored rows that must go, and the rows that must be added after that. */
  #removed: Value[][] = [];
  #added = new Map<string | number, Value[]>();
  #readRows = 0;
  #mayNarrow = false;

  static async create(session: DuckSession, id: number, event: TableEvent): Promise<CopiedTable> {
    const table = new CopiedTable(session, layoutOf(id, event));
    const list = table.layout.columns.map((column, index) => `c${index} ${typeSql(column)}`);
    await session.run(`CREATE TABLE ${table.#stored} (${list.join()}, r BIGINT)`);
    return table;
  }

  constructor(session: DuckSession, layout: TableLayout) {
    this.#session = session;
    this.layout = layout;
    this.#reader = new RowReader(layout);
  }

  get #stored(): string {
    return `${OWN_SCHEMA}.t${this.layout.id}`;
  }

  /** Collects a change until the next `flush`. */
  take({ kind, key, before, after }: RowEvent): void {
    const holder = this.#alteration === null ? this : this.#alteration.holder;
    if (before !== null && holder !== null) {
      const reader = this.#alteration?.reader ?? this.#reader;
      const old = reader.keyOf(reader.read(before, key));
      if (!holder.#added.delete(textOfKey(old))) holder.#removed.push(old);
    }
    if (after === null) return;
    const values = this.#reader.read(after, key);
    this.#added.set(kind === 'read' ? this.#readRows++ : textOfKey(this.#reader.keyOf(values)), values);
  }

  /**
   * Returns the table that takes the rows from now on, which has the id `nextId` unless only names have changed. The
   * old rows stay apart until the commit ends, because their key may be in other columns than that of the new ones.
   */
  async alter(event: TableEvent, nextId: number): Promise<CopiedTable> {
    await this.flush();
    const [old, reader] = [this.layout, this.#reader];
    const renamed = layoutOf(old.id, event, old);
    const shapeOf = ({ key, columns }: TableLayout): string => `${key} ${columns.map(typeSql)}`;
    if (shapeOf(renamed) === shapeOf(old)) {
      this.layout = renamed;
      this.#reader = new RowReader(renamed);
      this.#alteration = { event, reader, holder: this };
      return this;
    }
    const hasLostColumn = renamed.columns.length < old.columns.length;
    if (hasLostColumn) await this.drop();
    const next = await CopiedTable.create(this.#session, nextId, event);
    next.#alteration = { event, reader, holder: hasLostColumn ? null : this };
    return next;
  }

  /** Takes over the rows that the altering commit left as they were. Added columns get their defaults. */
  async endAlteration(): Promise<void> {
    const { event, holder } = this.#alteration as Alteration;
    if (holder !== null && holder !== this) {
      await this.flush();
      const values = event.columns.map((column, index) => {
        const old = holder.layout.columns[index];
        return old === undefined
          ? constantSql(decoderOf(column.type)(column.default))
          : storedSql(`c${index}`, old);
      });
      const kinds = await this.#session.firstRow(
        `SELECT ${values.map(kindsSql).join()} FROM ${holder.#stored}`,
      );
      await this.#setKinds(this.layout.columns.map((column, index) => column.kinds | Number(kinds[index])));
      const list = this.layout.columns.map((column, index) => convertedSql(values[index]!, column));
      await this.#session.run(`INSERT INTO ${this.#stored} SELECT ${list.join()}, r FROM ${holder.#stored}`);
      await holder.drop();
    }
    this.#alteration = null;
  }

  async drop(): Promise<void> {
    await this.#session.run(`DROP TABLE ${this.#stored}`);
  }

  /** Writes the collected changes. It first widens the columns that they do not fit. */
  async flush(): Promise<void> {
    const holder = this.#alteration?.holder ?? this;
    if (holder.#removed.length > 0) await holder.#deleteRemoved();
    if (this.#added.size === 0) return;
    const kinds = this.layout.columns.map((column) => column.kinds);
    for (const values of this.#added.values())
      for (let index = 0; index < kinds.length; index += 1) kinds[index]! |= kindOf(values[index] ?? null);
    await this.#setKinds(kinds);
    await appendRows(
      this.#session,
      [`t${this.layout.id}`, OWN_SCHEMA],
      this.layout.columns,
      this.#added.values(),
    );
    this.layout = { ...this.layout, loadedRows: this.layout.loadedRows + this.#readRows };
    this.#readRows = 0;
    this.#added.clear();
  }

  /** Gives up wide types that the rows no longer need, so that a stray value has no lasting effect. */
  async narrow(): Promise<void> {
    const { columns } = this.layout;
    if (this.#mayNarrow && columns.some(isWide)) {
      const list = columns.map((column, index) =>
        isWide(column) ? kindsSql(storedSql(`c${index}`, column)) : column.kinds,
      );
      const kinds = await this.#session.firstRow(`SELECT ${list.join()} FROM ${this.#stored}`);
      await this.#setKinds(kinds.map(Number));
    }
    this.#mayNarrow = false;
  }

  async #setKinds(kinds: readonly number[]): Promise<void> {
    const columns = [...this.layout.columns];
    for (const [index, old] of columns.entries()) {
      const column = { ...old, kinds: kinds[index] ?? 0 };
      columns[index] = column;
      this.#mayNarrow ||= column.kinds !== old.kinds;
      if (typeSql(column) === typeSql(old)) continue;
      const converted = convertedSql(storedSql(`c${index}`, old), column);
      await this.#session.run(
        `ALTER TABLE ${this.#stored} ALTER c${index} TYPE ${typeSql(column)} USING ${converted}`,
      );
    }
    this.layout = { ...this.layout, columns };
  }

  async #deleteRemoved(): Promise<void> {
    const { key, columns, name } = this.layout;
    const names = [...key.map((index) => `c${index}`), 'r'];
    const keyColumns = key.map((index) => columns[index]!);
    const fits = (values: readonly Value[]): boolean =>
      keyColumns.every(({ kinds }, place) => (kindOf(values[place] ?? null) & ~kinds) === 0);
    await this.#session.run(
      `CREATE OR REPLACE TEMP TABLE ${REMOVED} AS SELECT ${names.join()} FROM ${this.#stored} LIMIT 0`,
    );
    await appendRows(this.#session, [REMOVED, 'main', 'temp'], keyColumns, this.#removed.filter(fits));
    const isSame = names
      .map((column) => `stored.${column} IS NOT DISTINCT FROM removed.${column}`)
      .join(' AND ');
    const deleted = await this.#session.run(
      `DELETE FROM ${this.#stored} AS stored USING ${REMOVED} AS removed WHERE ${isSame}`,
    );
    if (deleted !== this.#removed.length)
      throw new OutOfStep(`the copy of ${quoted(name)} does not match the volume`);
    this.#removed = [];
    this.#mayNarrow = true;
  }
}

function layoutOf(
  id: number,
  { name, sql, columns, keyColumns }: TableEvent,
  old?: TableLayout,
): TableLayout {
  const rulesOf = rulesReader(sql);
  return {
    id,
    name,
    columns: columns.map((column, index) => ({
      name: column.name,
      declaredType: column.type,
      ...rulesOf(column.name, column.type),
      kinds: old?.columns[index]?.kinds ?? 0,
    })),
    loadedRows: 0,
    key: keyColumns.map((keyName) => columns.findIndex((column) => column.name === keyName)),
  };
}
