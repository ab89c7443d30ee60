/**
 * Generates an application's writes for the current state of a database. A write names its columns by id, so
 * it can be expressed in the schema before a migration and in the one after it.
 */
import type { PlainDatabase } from '../support/features/diff/diff-database.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import { pickOrNull, weighted } from './applications.ts';
import { hasVirtualTable } from './features.ts';
import {
  type Column,
  childrenOf,
  columnOf,
  isStamp,
  namesOf,
  quote,
  type Schema,
  type Table,
  tableOf,
} from './schema.ts';

export const WORDS = ['apple', 'fig', 'grape', 'lime', 'plum'];

/** Maps column ids to SQL literals. */
export type Values = Readonly<Record<string, string>>;

export interface Write {
  /** `replace` is INSERT OR REPLACE. */
  readonly kind: 'insert' | 'replace' | 'update' | 'delete';
  readonly table: string;
  /** The identity of the row. */
  readonly row: Values;
  /** An insert states every column, so that it does not depend on a schema's defaults. */
  readonly values: Values;
}

/** Keeps writes from conflicting with those of another side. */
export interface Avoided {
  /** The rows that the other side has changed, as `rowName` names them. */
  readonly rows: ReadonlySet<string>;
  allows(kind: Write['kind'], table: Table): boolean;
}

/**
 * Generates up to `count` writes or pairs of writes, and **applies them** to `database`, which has `schema`.
 * Writes that break a constraint are left out.
 */
export function generateWrites(
  random: SeededRandom,
  database: PlainDatabase,
  schema: Schema,
  count: number,
  avoided?: Avoided,
): Write[] {
  const writer = new Writer(random, database, schema, avoided);
  // If rows without a key are paired wrongly, most writes conflict. Only a flag ends up in the wrong row.
  const isOnlyFlags = random.chance(schema.tables.some(({ key }) => key === 'none') ? 0.4 : 0.05);
  for (let left = count; left > 0; left -= 1) {
    const table = random.pick(schema.tables);
    if (isOnlyFlags) writer.setFlag(table);
    else writer.writeTo(table);
  }
  return writer.writes;
}

/**
 * Gives chosen rows values in the columns that the old table lacks, and applies the writes. The values may be those
 * that a dropped column had in `oldRows`, which is a coincidence that looks like a rename.
 */
export function fillNewColumns(
  random: SeededRandom,
  database: PlainDatabase,
  schema: Schema,
  before: { readonly table: Table; readonly oldRows: readonly Values[] },
  avoided: Avoided,
): Write[] {
  const table = tableOf(schema, before.table.name);
  if (table === undefined) return [];
  const writer = new Writer(random, database, schema, avoided);
  const dropped = before.table.columns.filter(({ id }) => columnOf(table, id) === undefined);
  for (const column of table.columns.filter(({ id }) => columnOf(before.table, id) === undefined)) {
    const twin = dropped.find(({ kind }) => kind === column.kind);
    if (twin === undefined || random.chance(0.3)) {
      for (let left = random.below(3); left > 0; left -= 1) writer.update(table, (other) => other === column);
      continue;
    }
    for (const old of before.oldRows) {
      const row = identityOf(table, old);
      if (avoided.rows.has(rowName(table, row))) continue;
      writer.apply(table, { kind: 'update', table: table.name, row, values: { [column.id]: old[twin.id]! } });
    }
  }
  return writer.writes;
}

/** Inserts about `count` rows, and deletes some so that the rowids have gaps. Applies the writes too. */
export function fillTable(
  random: SeededRandom,
  database: PlainDatabase,
  schema: Schema,
  table: Table,
  count: number,
): Write[] {
  const writer = new Writer(random, database, schema);
  writer.isFilling = true;
  for (let left = count; left > 0; left -= 1) writer.insert(table);
  for (let left = random.below(Math.min(count, 4)); left > 0; left -= 1) writer.delete(table);
  return writer.writes;
}

/**
 * Generates the writes of one transaction that replaces a row by another, and applies them. The new row has the
 * key, the rowid or the other values of the old one. The result is empty if the chosen table has no such row.
 */
export function generateReplacement(random: SeededRandom, database: PlainDatabase, schema: Schema): Write[] {
  const writer = new Writer(random, database, schema);
  writer.replace(random.pick(schema.tables));
  return writer.writes;
}

/** Returns up to `count` inserts, with keys that the other side does not use. They are not applied. */
export function seedRows(
  random: SeededRandom,
  database: PlainDatabase,
  schema: Schema,
  table: Table,
  count: number,
): Write[] {
  const writer = new Writer(random, database, schema, { rows: new Set(), allows: () => true });
  database.run('SAVEPOINT seeds');
  for (let left = count; left > 0; left -= 1) writer.insert(table);
  database.run('ROLLBACK TO seeds; RELEASE seeds');
  return writer.writes;
}

/** Returns the statement without the columns that `schema` lacks, or null if nothing of the write remains. */
export function writeSql(schema: Schema, { kind, table: name, row, values }: Write): string | null {
  const table = tableOf(schema, name);
  if (table === undefined) return null;
  const known = (of: Values): string[] => Object.keys(of).filter((id) => columnOf(table, id) !== undefined);
  const equations = (of: Values): string[] =>
    known(of).map((id) => `${namesOf(schema, table, [id])} = ${of[id]}`);
  const target = quote(schema, name);
  const where = `WHERE ${equations(row).join(' AND ')}`;
  const ids = known(values);
  if (kind === 'delete') return `DELETE FROM ${target} ${where}`;
  if (kind === 'update')
    return ids.length === 0 ? null : `UPDATE ${target} SET ${equations(values).join(', ')} ${where}`;
  const literals = ids.map((id) => values[id]);
  const verb = kind === 'replace' ? 'INSERT OR REPLACE' : 'INSERT';
  return `${verb} INTO ${target} (${namesOf(schema, table, ids).join(', ')}) VALUES (${literals.join(', ')})`;
}

export function writesSql(schema: Schema, writes: readonly Write[]): string[] {
  return writes.flatMap((write) => writeSql(schema, write) ?? []);
}

function identityOf(table: Table, values: Values): Values {
  return Object.fromEntries(table.identity.map((id) => [id, values[id]!]));
}

export function rowName(table: Table, row: Values): string {
  return JSON.stringify([table.name, ...table.identity.map((id) => row[id])]);
}

/** Returns these columns of all rows, in an order that does not depend on rowids. */
export function readRows(
  database: PlainDatabase,
  schema: Schema,
  table: Table,
  ids: readonly string[],
): Values[] {
  const names = namesOf(schema, table, ids);
  const literals = names.map((name) => `quote(${name})`);
  return database
    .rows(`SELECT ${literals} FROM ${quote(schema, table.name)} ORDER BY ${names}`)
    .map((row) => Object.fromEntries(ids.map((id, at) => [id, String(row[at])])));
}

class Writer {
  readonly writes: Write[] = [];
  /** True while the first rows are written. */
  isFilling = false;
  readonly #random: SeededRandom;
  readonly #database: PlainDatabase;
  readonly #schema: Schema;
  readonly #avoided: Avoided | undefined;

  constructor(random: SeededRandom, database: PlainDatabase, schema: Schema, avoided?: Avoided) {
    this.#random = random;
    this.#database = database;
    this.#schema = schema;
    this.#avoided = avoided;
  }

  writeTo(table: Table): void {
    // Reusing or changing a key could conflict with the other side through a foreign key.
    const rarely = this.#avoided === undefined ? 1 : 0;
    const action = weighted(this.#random, {
      insert: 6,
      update: 7,
      delete: 3,
      reuse: 2 * rarely,
      rekey: rarely,
    });
    if (action === 'insert') this.insert(table);
    else if (action === 'delete') this.delete(table);
    else if (action === 'reuse') this.insert(table, this.delete(table) ?? {});
    else this.update(table, ({ id }) => table.identity.includes(id) === (action === 'rekey'));
  }

  setFlag(table: Table): void {
    this.update(
      table,
      ({ id, kind }) => (kind === 'flag' || kind === 'status') && !table.identity.includes(id),
    );
  }

  insert(table: Table, given: Values = {}): void {
    const values = { ...this.#valuesFor(table, table.columns), ...given };
    const row = identityOf(table, values);
    const write = { kind: 'insert', table: table.name, row, values } as const;
    this.apply(table, write);
    // Only a table without a key can have the same row twice.
    if (table.key === 'none' && this.#random.chance(0.1)) this.apply(table, write);
  }

  replace(table: Table): void {
    const ids = table.columns.map(({ id }) => id);
    const rows = readRows(this.#database, this.#schema, table, ids);
    const way = weighted(this.#random, {
      'same key': 3,
      'same rowid': 3,
      'or replace': 3,
      'same row': 1,
      'same values': 1,
    });
    const old = way === 'same rowid' ? this.#lastRow(table, rows) : pickOrNull(this.#random, rows);
    if (!old) return;
    const row = identityOf(table, old);
    // REPLACE runs no trigger for the row that it deletes, so it would leave that row in a virtual table.
    const isIndexed = this.#schema.features.some((one) => one.table === table.name && hasVirtualTable(one));
    if (way === 'or replace' && !isIndexed) {
      const values = { ...this.#valuesFor(table, table.columns), ...row };
      this.apply(table, { kind: 'replace', table: table.name, row, values });
    } else if (this.apply(table, { kind: 'delete', table: table.name, row, values: {} })) {
      const others = Object.fromEntries(Object.entries(old).filter(([id]) => !(id in row)));
      const kept = {
        'same key': row,
        'or replace': row,
        'same rowid': {},
        'same row': old,
        'same values': others,
      };
      this.insert(table, kept[way]);
    }
  }

  /** Returns the row whose rowid SQLite would use again after a delete. */
  #lastRow(table: Table, rows: readonly Values[]): Values | undefined {
    if (table.key === 'without-rowid') return rows.at(-1);
    const key = namesOf(this.#schema, table, table.identity).map((name) => `quote(${name})`);
    const [last] = this.#database.rows(
      `SELECT ${key} FROM ${quote(this.#schema, table.name)} ORDER BY rowid DESC LIMIT 1`,
    );
    return rows.find((row) => table.identity.every((id, at) => row[id] === last![at]));
  }

  /** Returns the identity of the deleted row. */
  delete(table: Table): Values | null {
    if (this.#avoided !== undefined && childrenOf(this.#schema, table).length > 0) return null;
    const rows = this.#freeRows(table);
    // A gap at the start makes VACUUM move every row, and SQLite reuses the rowid of the last row.
    const row = this.#random.pick([rows[0], rows.at(-1), pickOrNull(this.#random, rows)]);
    return row && this.apply(table, { kind: 'delete', table: table.name, row, values: {} }) ? row : null;
  }

  update(table: Table, mayChange: (column: Column) => boolean): void {
    const row = pickOrNull(this.#random, this.#freeRows(table));
    const candidates = table.columns.filter(mayChange);
    if (row === null || candidates.length === 0) return;
    const chosen = this.#random.pick(candidates);
    const columns = candidates.filter((column) => column === chosen || this.#random.chance(0.3));
    this.apply(table, { kind: 'update', table: table.name, row, values: this.#valuesFor(table, columns) });
  }

  apply(table: Table, write: Write): boolean {
    if (this.#avoided?.allows(write.kind, table) === false) return false;
    try {
      this.#database.run(writeSql(this.#schema, write)!);
    } catch (error) {
      if (/constraint failed/.test(String(error))) return false;
      throw error;
    }
    this.writes.push(write);
    return true;
  }

  #freeRows(table: Table): Values[] {
    const rows = readRows(this.#database, this.#schema, table, table.identity);
    return rows.filter((row) => !this.#avoided?.rows.has(rowName(table, row)));
  }

  #valuesFor(table: Table, columns: readonly Column[]): Values {
    return Object.fromEntries(columns.map((column) => [column.id, this.#valueFor(table, column)]));
  }

  #valueFor(table: Table, column: Column): string {
    const random = this.#random;
    // A column that has been empty so far may get its first value.
    const nullShare = column.nullShare === 1 && !this.isFilling ? 0.6 : column.nullShare;
    if (random.chance(nullShare)) return 'NULL';
    if (column.parent !== undefined) {
      const parent = tableOf(this.#schema, column.parent.table)!;
      return pickOrNull(random, this.#freeRows(parent))?.[parent.identity[0]!] ?? 'NULL';
    }
    const isUnique = this.#schema.features.some(
      ({ kind, columns }) => kind === 'unique-index' && columns.includes(column.id),
    );
    const mayDefault = !isUnique && !isStamp(column.kind);
    if (column.defaultValue !== null && mayDefault && random.chance(0.25)) return column.defaultValue;
    switch (column.kind) {
      case 'serial':
        return String(this.#nextSerial(table, column));
      case 'moment':
        return String(1_600_000_000 + random.below(100_000_000));
      case 'date':
        return `'2023-05-${10 + random.below(20)} 12:00:00'`;
      case 'token':
      case 'code':
        return `'${random.id(6)}'`;
      case 'text': {
        const padding = random.chance(0.03) ? ` ' || hex(zeroblob(${random.pick([300, 2200])})) || '` : '';
        return `'${random.pick(WORDS)} ${random.pick(WORDS)}${padding} ${random.id(5)}'`;
      }
      case 'status':
        return random.pick(["'new'", "'open'", "'done'"]);
      case 'flag':
        return String(random.below(2));
      case 'integer':
        return String(random.below(100));
      case 'real':
      case 'low':
        return String(random.below(200) / 4);
      case 'high':
        return String(50 + random.below(200) / 4);
      case 'blob':
        return `x'${Buffer.from(random.id(4)).toString('hex')}'`;
      case 'vector':
        return `vector32('[${[0, 1, 2].map(() => 1 + random.below(99))}]')`;
      default:
        return column.kind satisfies never;
    }
  }

  /** Mostly returns the key that SQLite would assign. */
  #nextSerial(table: Table, column: Column): number {
    const name = quote(this.#schema, column.name);
    const [[highest] = []] = this.#database.rows(
      `SELECT max(${name}) FROM ${quote(this.#schema, table.name)}`,
    );
    const gap = this.#avoided === undefined ? this.#random.pick([0, 0, 0, 0, 3]) : 1_000;
    return Number(highest ?? 0) + 1 + gap;
  }
}
