/** Generates schemas whose stored values depend on the version of SQLite, with rows for them. */
import * as fc from 'fast-check';

/** Keys of the columns `x` and `y`. The first ones differ between 3.54.1 and 3.55, at least for some rows. */
const KEYS = [
  'CAST(x AS REAL)',
  'x + 0',
  'round(y)',
  'log(y, 8)',
  "printf('%.16g', y)",
  "printf('%#08x', y)",
  "date(x, 'start of day')",
  "datetime(x, '+24:00')",
  "strftime('%F', x)",
  'json_error_position(x)',
  'substr(CAST(x AS BLOB), 1)',
  'lower(x)',
  'y * y',
];
const DEFAULTS = [
  'TEXT DEFAULT 0.00',
  'TEXT DEFAULT -1.50',
  'VARCHAR(9) DEFAULT 12.500e1',
  'TEXT DEFAULT .5',
  'NUMERIC DEFAULT -0.0',
  'REAL DEFAULT -0.0',
  "DEFAULT (CAST('1e3' AS INTEGER))",
  'DEFAULT (CAST(7.10 AS TEXT))',
  "TEXT DEFAULT 'same'",
  'INTEGER DEFAULT 3',
];
const TEXTS = ['inf', '-Inf', '2023-02-31', '2024-01-01', '-0044-03-15', '[1] x', '', 'Abc', '12', null];

export interface ComputedSchema {
  readonly statements: readonly string[];
  /** The expressions that indexes have, each of which a query can search for. */
  readonly searched: readonly string[];
}

const key = fc.constantFrom(...KEYS);
const row = fc.tuple(
  fc.constantFrom(...TEXTS),
  fc.oneof(
    fc.constantFrom(0.5, 0.49999999999999994, 255, 603.5422008433871),
    fc.double({ min: 0.1, max: 1e3, noNaN: true }),
  ),
);

/** The table is `t`, with the key `id` and the added column `d`. */
export const computedSchema: fc.Arbitrary<ComputedSchema> = fc
  .record({
    keys: fc.tuple(key, key, key, key),
    added: fc.constantFrom(...DEFAULTS),
    hasRowid: fc.boolean(),
    rows: fc.array(row, { minLength: 4, maxLength: 30 }),
    indexes: fc.subarray([0, 1, 2, 3, 4, 5], { minLength: 1 }),
  })
  .map(({ keys: [ofIndex, ofVirtual, ofStored, ofCondition], added, hasRowid, rows, indexes }) => {
    const values = rows.map(([x, y], id) => `(${id}, ${x === null ? 'NULL' : `'${x}'`}, ${y})`);
    const all = [`(${ofIndex})`, '(v)', '(s)', '(d)', "(d || '', id)", `(y) WHERE ${ofCondition} > 0`];
    return {
      statements: [
        `CREATE TABLE t (id INTEGER PRIMARY KEY, x TEXT, y REAL, note, v AS (${ofVirtual}), s AS (${ofStored}) STORED)${hasRowid ? '' : ' WITHOUT ROWID'}`,
        `INSERT INTO t (id, x, y) VALUES ${values.slice(2)}`,
        `ALTER TABLE t ADD COLUMN d ${added}`,
        `INSERT INTO t (id, x, y) VALUES ${values.slice(0, 2)}`,
        ...indexes.map((at) => `CREATE INDEX i${at} ON t ${all[at]}`),
      ],
      searched: [ofIndex, 'v', 's', 'd', "d || ''", `${ofCondition} > 0 AND y`],
    };
  });
