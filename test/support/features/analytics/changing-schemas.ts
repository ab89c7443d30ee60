/** Random tables with awkward names, every kind of key and values of mixed types, and migrations of them. */
import { textLiteral } from '../../../../cli/features/analytics/duckdb.ts';
import { quoted } from '../../../../compute-node/engine/sql/names.ts';
import type { SeededRandom } from '../../seeded-random.ts';

/** Runs a query whose results are all text. */
export type TextRows = (sql: string) => Promise<readonly (readonly string[])[]>;

const NAMES = [
  'id',
  'a b',
  'sel"ect',
  "it's",
  'é',
  'É',
  '1',
  '0',
  '__proto__',
  'rowid',
  'r',
  'c0',
  'x;--',
  '_tidemark',
];
const TYPES = [
  '',
  'INTEGER',
  'TEXT',
  'REAL',
  'NUMERIC',
  'BLOB',
  'DATETIME',
  'TEXT COLLATE NOCASE',
  'BOOLEAN',
];
const CONSTANTS = ['NULL', '7', '2.0', '1.5', "'x'", "x'00ff'", '9007199254740993', "''"];
const ODD_VALUES = [
  ...CONSTANTS,
  '9223372036854775807',
  '-9223372036854775808',
  '9007199254740991',
  '9007199254740992.0',
  '1e300',
  '5e-324',
  '9e999',
  '-9e999',
  "x''",
  "'5'",
  "'A'",
  "'a'",
  'char(65279, 97, 0, 10, 128512)',
  "CAST(x'ff61' AS TEXT)",
];

export class ChangingSchemas {
  readonly #random: SeededRandom;
  readonly #rows: TextRows;
  #count = 0;

  constructor(random: SeededRandom, rows: TextRows) {
    this.#random = random;
    this.#rows = rows;
  }

  /** Returns the statements of one transaction, or VACUUM alone. */
  async next(): Promise<string[]> {
    const random = this.#random;
    const tables = await this.#rows(
      "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite%' ORDER BY 1",
    );
    if (tables.length < 2 || (tables.length < 4 && random.chance(0.05))) return this.#create();
    const name = random.pick(tables)[0]!;
    const table = quoted(name);
    const info = await this.#rows(`SELECT name, pk || '' FROM pragma_table_info(${textLiteral(name)})`);
    const columns = info.map(([column]) => quoted(column!));
    const key = info
      .filter(([, pk]) => pk !== '0')
      .toSorted((a, b) => Number(a[1]) - Number(b[1]))
      .map(([column]) => quoted(column!));
    const others = columns.filter((column) => !key.includes(column));
    const column = random.pick(others.length > 0 && random.chance(0.7) ? others : columns);
    const some = `length(hex(${random.pick(columns)})) % 3 = ${random.below(3)}`;
    const choice = random.below(100);
    if (choice < 30)
      return this.#inserts(table, columns.length, key.length === 1 ? columns.indexOf(key[0]!) : -1);
    if (choice < 48)
      return [
        `UPDATE OR REPLACE ${table} SET ${column} = ${this.#value(key.includes(column) ? 0 : 0.6)} WHERE ${some}`,
      ];
    if (choice < 56) return [`DELETE FROM ${table} WHERE ${some}`];
    if (choice < 62)
      return [
        `DELETE FROM ${table} WHERE typeof(${column}) = '${random.pick(['text', 'real', 'blob', 'integer'])}'`,
      ];
    if (choice < 70)
      return [
        `ALTER TABLE ${table} ADD COLUMN ${this.#name()} ${random.pick(TYPES)} DEFAULT ${random.pick(CONSTANTS)}`,
      ];
    if (choice < 75) return [`ALTER TABLE ${table} RENAME COLUMN ${column} TO ${this.#name()}`];
    if (choice < 82 && others.length > 1) return [`ALTER TABLE ${table} DROP COLUMN ${random.pick(others)}`];
    if (choice < 85) return [`ALTER TABLE ${table} RENAME TO ${this.#name()}`];
    if (choice < 87) return [`DROP TABLE ${table}`];
    if (choice < 90) return ['VACUUM'];
    // The rebuild keeps the key, and changes the types and the order of the columns.
    const order = this.#random.shuffled(columns);
    const types = order.map((one) => `${one} ${random.pick(TYPES).replace('INTEGER', 'INT')}`);
    return [
      `CREATE TABLE rebuilt (${types.join()}${key.length > 0 ? `, PRIMARY KEY (${key.join()})` : ''})`,
      `INSERT OR IGNORE INTO rebuilt SELECT ${order.join()} FROM ${table}`,
      `DROP TABLE ${table}`,
      `ALTER TABLE rebuilt RENAME TO ${table}`,
    ];
  }

  #create(): string[] {
    const random = this.#random;
    const columns = this.#random
      .shuffled(NAMES)
      .slice(0, 2 + random.below(4))
      .map(quoted);
    const key = this.#random.shuffled(columns).slice(0, random.below(3));
    const table = this.#name();
    const list = columns.map(
      (column) => `${column} ${key.includes(column) && random.chance(0.4) ? 'INTEGER' : random.pick(TYPES)}`,
    );
    if (key.length > 0) list.push(`PRIMARY KEY (${key.join()})`);
    const option = key.length > 0 && random.chance(0.3) ? ' WITHOUT ROWID' : '';
    return [
      `CREATE TABLE ${table} (${list.join()})${option}`,
      ...this.#inserts(table, columns.length, key.length === 1 ? columns.indexOf(key[0]!) : -1),
    ];
  }

  /** A key of one column may be the rowid, which refuses other types. Such a statement may fail. */
  #inserts(table: string, width: number, keyIndex: number): string[] {
    const odd = this.#random.pick([0, 0, 0.05, 0.4]);
    const oddKey = this.#random.chance(0.3) ? odd : 0;
    const row = () =>
      Array.from({ length: width }, (_, index) => this.#value(index === keyIndex ? oddKey : odd));
    const rows = Array.from({ length: 1 + this.#random.below(30) }, () => `(${row().join()})`);
    return [`INSERT OR REPLACE INTO ${table} VALUES ${rows.join()}`];
  }

  #value(oddChance: number): string {
    return this.#random.chance(oddChance)
      ? this.#random.pick(ODD_VALUES)
      : String(this.#random.below(this.#random.pick([4, 300])));
  }

  #name(): string {
    this.#count += 1;
    return quoted(`${this.#random.pick(NAMES)}_${this.#count}`);
  }
}

/** The errors of SQLite that the statements can cause. */
export const EXPECTED_FAILURE = /datatype mismatch|NOT NULL constraint|rowid alias/;
