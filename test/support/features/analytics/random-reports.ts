/** Generates tables with stray values, and queries on them that mean the same in SQLite's and DuckDB's dialects. */
import type { SeededRandom } from '../../seeded-random.ts';

const INTEGERS = ['0', '1', '5', '9', '20', '100', '2025', '-5'];
const LARGE = ['9007199254740992', '9007199254740993', '9223372036854775807', '9007199254740992.0'];
const REALS = [
  '0.4',
  '5.0',
  '19.99',
  '99.6',
  '100.0',
  '-0.5',
  '1e2',
  '0.30000000000000004',
  '52.520006599999995',
];
const DIGITS = ["'5'", "'100'", "'2025'", "'9'"];
const ODD_DIGITS = ["'05'", "'99.6'", "' 5'", "'1e2'", "'5.0'", "'0x5'", "'1_00'", "'+5'"];
const WORDS = ["'tea'", "'Tea'", "'tea '", "'Zoo'", "'_'", "'é'", "'É'", "'2025-03-01'", "'true'"];
const BLOBS = ["x'35'", "x'746561'", "x'00ff'", "x''"];
const LITERALS = [
  INTEGERS,
  INTEGERS,
  REALS,
  DIGITS,
  WORDS,
  LARGE,
  ODD_DIGITS,
  BLOBS,
  ["''", "''", 'NULL', 'true'],
];
const STRAYS = [...LITERALS, ["''"], ["''"], ["CAST(x'61ff' AS TEXT)"]];

/** Declared types, each with the values that such a column usually holds. */
const COLUMNS: readonly (readonly [string, readonly string[]])[] = [
  ['INTEGER', INTEGERS],
  ['INTEGER', INTEGERS],
  ['BIGINT', LARGE],
  ['REAL', REALS],
  ['REAL', [...REALS, ...LARGE]],
  ['NUMERIC', [...INTEGERS, ...REALS]],
  ['TEXT', DIGITS],
  ['TEXT', [...DIGITS, ...ODD_DIGITS]],
  ['TEXT', WORDS],
  ['TEXT COLLATE NOCASE', WORDS],
  ["TEXT CHECK ('a' COLLATE NOCASE = 'A') COLLATE rtrim", WORDS],
  ['DATETIME', WORDS],
  ['BLOB', BLOBS],
  ['', INTEGERS],
  ['', DIGITS],
  ['', [...INTEGERS, ...REALS]],
];
/** DuckDB rejects most queries that mix numbers and words, so some volumes keep to one of the two, apart from strays. */
const THEMES = [
  { columns: COLUMNS, literals: LITERALS },
  {
    columns: COLUMNS.filter(([, usual]) => usual !== WORDS && usual !== BLOBS),
    literals: [INTEGERS, INTEGERS, REALS, DIGITS, LARGE, ODD_DIGITS],
  },
  {
    columns: COLUMNS.filter(([, usual]) => usual[0]?.startsWith("'")),
    literals: [WORDS, WORDS, DIGITS],
  },
];
const NAMES = ['p', 'q', 'r', 's', 'u'];
const OPERATORS = ['=', '=', '=', '<>', '<', '<=', '>', '>=', 'IS NOT DISTINCT FROM'];

export interface Report {
  readonly sql: string;
  readonly isOrdered: boolean;
}

export class RandomReports {
  readonly #random: SeededRandom;
  readonly #theme: (typeof THEMES)[number];

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#theme = random.pick(THEMES);
  }

  /** Creates the tables `a` and `b`, each with a key `id` and the same names for its other columns. */
  tables(): string {
    const random = this.#random;
    const statements = ['a', 'b'].map((table) => {
      const columns = NAMES.map(() => random.pick(this.#theme.columns));
      const strays = NAMES.map(() => (random.chance(0.5) ? 0 : 0.25));
      const rows = Array.from({ length: 7 }, (_, id) => {
        const values = columns.map(([, usual], index) =>
          random.pick(random.chance(strays[index]!) ? random.pick(STRAYS) : usual),
        );
        return `(${id}, ${values.map((value) => (random.chance(0.1) ? 'NULL' : value))})`;
      });
      const list = columns.map(([type], index) => `${NAMES[index]} ${type}`);
      return `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, ${list.join(', ')}); INSERT INTO ${table} VALUES ${rows}`;
    });
    return statements.join('; ');
  }

  next(): Report {
    const random = this.#random;
    const [a, b, x, y] = [this.#value('a'), this.#value('b'), this.#column('a'), this.#column('b')];
    const [operator, literal] = [random.pick(OPERATORS), this.#literal()];
    const name = random.pick(NAMES);
    const both = `SELECT id, ${a} AS v FROM a UNION ALL SELECT id + 10, ${b} FROM b`;
    const ordered = [
      `SELECT id FROM a ORDER BY ${a} ${random.pick(['ASC', 'DESC'])} NULLS FIRST, id`,
      `SELECT id FROM (${both}) ORDER BY v NULLS LAST, id`,
    ];
    // Of several equal values, such as 5 and 5.0, either engine may show any. Such queries return ids and counts.
    const sql = random.pick([
      ...ordered,
      `SELECT id FROM a WHERE ${this.#condition()}`,
      `SELECT id FROM a WHERE ${this.#condition()}`,
      `SELECT id FROM a WHERE NOT (${this.#condition()}) OR ${this.#condition()}`,
      `SELECT id, CASE WHEN ${this.#condition()} THEN 1 ELSE 0 END, ${a} FROM a`,
      `SELECT a.id, b.id FROM a ${random.pick(['', 'LEFT', 'FULL'])} JOIN b ON ${a} = ${b}`,
      `SELECT a.id, b.id FROM a LEFT JOIN b ON ${y} ${operator} ${x} OR a.id = b.id + 5`,
      `SELECT a.id, b.id FROM a JOIN b USING (${name})`,
      `SELECT a.id, b.id FROM a, b WHERE (${x}, a.id % 2) ${operator} (${y}, b.id % 2)`,
      `SELECT id FROM a WHERE ${a} ${random.pick(['IN', 'NOT IN'])} (SELECT ${b} FROM b)`,
      `SELECT id FROM a WHERE EXISTS (SELECT 1 FROM b WHERE ${y} ${operator} ${x})`,
      `SELECT id FROM a WHERE ${x} ${operator} (SELECT ${y} FROM b WHERE b.id = ${random.pick(['1', 'a.id'])})`,
      `SELECT id FROM a WHERE ${x} ${operator} (SELECT ${random.pick([`max(${y})`, `min(${y})`, 'count(*) - 2', 'avg(id) + 2'])} FROM b)`,
      both,
      `WITH w AS (${both}) SELECT id FROM w WHERE v ${operator} ${literal}`,
      `SELECT count(*) FROM (SELECT ${a} FROM a ${random.pick(['UNION', 'INTERSECT', 'EXCEPT'])} SELECT ${b} FROM b)`,
      `SELECT min(id), count(*) FROM a GROUP BY ${a}`,
      `SELECT min(id), count(*) FROM (${both}) GROUP BY v`,
      `SELECT min(id) FROM a GROUP BY id % 3 HAVING max(${x}) ${operator} ${literal}`,
      `SELECT count(DISTINCT ${a}), count(*) FILTER (WHERE ${this.#condition()}) FROM a`,
      `SELECT id, count(*) OVER (PARTITION BY ${x}), rank() OVER (ORDER BY ${a} NULLS FIRST) FROM a`,
    ]);
    return { sql, isOrdered: ordered.includes(sql) };
  }

  #condition(): string {
    const random = this.#random;
    const [value, operator] = [this.#value('a'), random.pick(OPERATORS)];
    return random.pick([
      `${value} ${operator} ${this.#literal()}`,
      `${this.#literal()} ${operator} ${value}`,
      `${value} ${operator} ${this.#value('a')}`,
      `${value} IN (${this.#literal()}, ${random.pick([this.#literal(), this.#column('a')])})`,
      `${value} BETWEEN ${this.#literal()} AND ${this.#literal()}`,
      `CASE ${value} WHEN ${this.#literal()} THEN true ELSE false END`,
    ]);
  }

  #value(table: string): string {
    const column = this.#column(table);
    if (this.#random.chance(0.75)) return column;
    return this.#random.pick([
      `coalesce(${column}, ${this.#literal()})`,
      `coalesce(${column}, ${this.#column(table)})`,
      `nullif(${column}, ${this.#literal()})`,
      `CASE WHEN ${table}.id < 3 THEN ${column} ELSE ${this.#column(table)} END`,
      `(${table}.id + ${this.#random.pick(['5', '5', "'5'", "'1.5'"])})`,
      `(${table}.id || '')`,
    ]);
  }

  #column(table: string): string {
    return `${table}.${this.#random.pick(NAMES)}`;
  }

  #literal(): string {
    return this.#random.pick(this.#random.pick(this.#theme.literals));
  }
}
