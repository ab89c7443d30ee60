/**
 * Gives new ids to deleted rows that come back after other rows have taken their rowids.
 *
 * Invariants
 * 1. The rows that have the old ids now, and the rows that refer to them, are not touched.
 * 2. A row that comes back with its parent refers to the parent's new id, also through a chain of foreign keys.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { foldName, isSameName, quoted } from '../../engine/sql/names.ts';
import { isSameValue } from './rows.ts';
import type { Schema, TableShape } from './schema.ts';
import { type DiffSide, queryOne, type Row } from './side.ts';

export interface NewId {
  readonly table: string;
  readonly from: bigint;
  readonly to: bigint;
}

/** The rows that come back to one table. If it has no primary key, each begins with its rowid. */
export interface ReturningRows {
  readonly table: TableShape;
  /** The columns that follow that rowid. */
  readonly columns: readonly string[];
  readonly rows: readonly Row[];
}

type Keys = Pick<Schema, 'tables' | 'foreignKeys'>;

const MAX_LISTED = 1_000;
const QUERIES_PER_BATCH = 200;
const MAX_ROWID = 2n ** 63n - 1n;

/** Returns true if the table's key is its rowid, and is not the id of a row in another table. */
export function canTakeNewIds({ foreignKeys }: Keys, { name, tree, keyColumns: [key] }: TableShape): boolean {
  if (tree.kind !== 'rowid' || tree.rowidName === null) return false;
  if (key === undefined) return true;
  const refersByKey = foreignKeys.some(
    ({ child, from }) => child === name && from.some((column) => isSameName(column, key)),
  );
  return tree.isKey && !refersByKey;
}

export class NewIds {
  readonly #schema: Keys;
  /** By table, and then by old id. */
  readonly #ids = new Map<string, Map<bigint, bigint>>();
  readonly #owners = new Map<string, readonly string[]>();

  private constructor(schema: Keys) {
    this.#schema = schema;
  }

  /** `side` must hold the writer lock. A row that is already there as it was gets no new id. */
  static async assign(side: DiffSide, schema: Keys, all: readonly ReturningRows[]): Promise<NewIds> {
    const ids = new NewIds(schema);
    const nextIds = new Map<string, bigint>();
    let occupied: { readonly group: ReturningRows; readonly row: Row; readonly present: Row }[] = [];
    for (const group of all.filter(({ table }) => canTakeNewIds(schema, table))) {
      const { name } = group.table;
      let highest = nextIds.get(name) ?? (await highestId(side, schema, group.table));
      for await (const [row, present] of withPresentRows(side, group)) {
        if (idOf(group, row) > highest) highest = idOf(group, row);
        if (present !== undefined) occupied.push({ group, row, present });
      }
      nextIds.set(name, highest);
    }
    // A row that looks the same is another one if its parent has got a new id.
    for (let before = -1; before !== occupied.length;) {
      before = occupied.length;
      occupied = occupied.filter(({ group, row, present }) => {
        const { name } = group.table;
        if (ids.#ids.get(name)?.has(idOf(group, row))) return false;
        if (ids.rewrite(group, row).every((value, at) => isSameValue(value, present[at] ?? null)))
          return true;
        const id = (nextIds.get(name) ?? 0n) + 1n;
        if (id > MAX_ROWID) throw new TidemarkError('UNSUPPORTED', `table '${name}' has no higher id left`);
        nextIds.set(name, id);
        ids.#ids.getOrInsertComputed(name, () => new Map()).set(idOf(group, row), id);
        return false;
      });
    }
    return ids;
  }

  /** The tables in which a row has got a new id. */
  get tables(): readonly string[] {
    return [...this.#ids.keys()];
  }

  get count(): number {
    return this.#ids.values().reduce((sum, { size }) => sum + size, 0);
  }

  /** Yields each new id. */
  *all(): Generator<NewId> {
    for (const [table, ids] of this.#ids) for (const [from, to] of ids) yield { table, from, to };
  }

  get listed(): readonly NewId[] {
    return this.all().take(MAX_LISTED).toArray();
  }

  /** Returns the row with its new id, and with those of the rows that it refers to. */
  rewrite({ table, columns }: Omit<ReturningRows, 'rows'>, row: Row): Row {
    const offset = row.length - columns.length;
    return row.map((value, at) => {
      const owners = at < offset ? [table.name] : this.#ownersOf(table.name, columns[at - offset] ?? '');
      // A column with another affinity refers to the id as text or as a real.
      const id =
        /^-?\d+$/.test(String(value)) && !(value instanceof Uint8Array) ? BigInt(String(value)) : null;
      const moved = id === null ? undefined : owners.find((owner) => this.#ids.get(owner)?.has(id));
      return moved === undefined || id === null ? value : (this.#ids.get(moved)?.get(id) ?? value);
    });
  }

  /** Returns the tables whose ids the column holds. */
  #ownersOf(table: string, column: string): readonly string[] {
    const key = JSON.stringify([table, foldName(column)]);
    const known = this.#owners.get(key);
    if (known !== undefined) return known;
    // This ends a cycle of foreign keys.
    this.#owners.set(key, []);
    const shape = this.#schema.tables.get(table);
    const isId =
      shape?.tree.kind === 'rowid' && shape.tree.isKey && isSameName(shape.keyColumns[0] ?? '', column);
    const ofParents = this.#schema.foreignKeys.flatMap(({ child, parent, from, to }) => {
      const place = child === table ? from.findIndex((name) => isSameName(name, column)) : -1;
      return place < 0 ? [] : this.#ownersOf(parent, to[place] ?? '');
    });
    const owners = [...(isId ? [table] : []), ...ofParents];
    this.#owners.set(key, owners);
    return owners;
  }
}

function rowidOf({ tree }: TableShape): string {
  return quoted((tree.kind === 'rowid' && tree.rowidName) || 'rowid');
}

function idOf({ table: { keyColumns }, columns }: ReturningRows, row: Row): bigint {
  return row[keyColumns[0] === undefined ? 0 : columns.indexOf(keyColumns[0])] as bigint;
}

/** An AUTOINCREMENT table does not reuse the ids of deleted rows either. */
async function highestId(side: DiffSide, { tables }: Keys, table: TableShape): Promise<bigint> {
  const counter = tables.has('sqlite_sequence')
    ? 'SELECT seq FROM sqlite_sequence WHERE name = ?1'
    : 'SELECT 0 WHERE ?1';
  const highest = `SELECT max(${rowidOf(table)}) FROM ${quoted(table.name)}`;
  const sql = `SELECT max(coalesce((${highest}), 0), CAST(coalesce((${counter}), 0) AS INTEGER))`;
  return (await queryOne(side, sql, [table.name]))[0]?.[0] as bigint;
}

/** Yields each row with the one that has its id now, if there is any. */
async function* withPresentRows(
  side: DiffSide,
  group: ReturningRows,
): AsyncGenerator<[Row, Row | undefined]> {
  const { table, columns, rows } = group;
  const list = [...(table.keyColumns.length === 0 ? [rowidOf(table)] : []), ...columns.map(quoted)];
  const sql = `SELECT ${list.join(', ')} FROM ${quoted(table.name)} WHERE ${rowidOf(table)} = ?1`;
  for (let at = 0; at < rows.length; at += QUERIES_PER_BATCH) {
    const batch = rows.slice(at, at + QUERIES_PER_BATCH);
    const found = await side.query(batch.map((row) => ({ sql, args: [idOf(group, row)] })));
    for (const [index, row] of batch.entries()) yield [row, found[index]?.[0]];
  }
}
