/** Compares the readers of definitions with what plain SQLite reports, for random definitions with odd names and comments. */
import { DatabaseSync, type SQLOutputValue } from 'node:sqlite';
import { expect, it } from 'vitest';
import { indexDefinitionOf } from '../../../../../compute-node/engine/sql/index-definition.ts';
import { foldName, quoted } from '../../../../../compute-node/engine/sql/names.ts';
import { pragmaOf } from '../../../../../compute-node/engine/sql/pragma-statement.ts';
import { rowStatementIn } from '../../../../../compute-node/engine/sql/row-statements.ts';
import { schemaStatementOf } from '../../../../../compute-node/engine/sql/schema-statement.ts';
import { asTemporary, definitionOf } from '../../../../../compute-node/engine/sql/table-definition.ts';
import { triggerOf } from '../../../../../compute-node/engine/sql/trigger-definition.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';
import { type OddName, oddGap, oddName } from '../../../../support/sqlite/odd-names.ts';

/** SQLite accepts these as names without quotes, and each also has a meaning in a definition. */
const KEYWORD_NAMES = 'without strict stored conflict replace ignore rename after view of key'.split(' ');
const MISLEADING_COMMENTS = [
  "/* ) it's STRICT, WITHOUT ROWID */",
  '-- UNIQUE AUTOINCREMENT ON CONFLICT REPLACE\n',
  '/* REFERENCES x WHERE ( */',
];

class Case {
  readonly random: SeededRandom;
  readonly db = new DatabaseSync(':memory:', { enableForeignKeyConstraints: false });
  readonly #taken = new Set<string>();

  constructor(seed: number) {
    this.random = new SeededRandom(seed);
  }

  /** Returns a name that differs from all earlier ones. */
  name(): OddName {
    const keyword = this.random.pick(KEYWORD_NAMES);
    const one = this.random.chance(0.4) ? { name: keyword, sql: keyword } : oddName(this.random);
    if (this.#taken.has(foldName(one.name))) return this.name();
    this.#taken.add(foldName(one.name));
    return one;
  }

  /** Joins the parts with random whitespace and comments. */
  text(...parts: readonly string[]): string {
    const { random } = this;
    const gap = (): string => (random.chance(0.2) ? ` ${random.pick(MISLEADING_COMMENTS)}` : oddGap(random));
    return parts.filter((part) => part !== '').reduce((sql, part) => sql + gap() + part);
  }

  /** Returns the keywords with random gaps and case, or with this chance, and otherwise nothing. */
  words(keywords: string, chance = 1): string {
    if (!this.random.chance(chance)) return '';
    return this.text(...(this.random.chance(0.5) ? keywords : keywords.toLowerCase()).split(' '));
  }

  rows(sql: string, ...args: readonly string[]): SQLOutputValue[][] {
    return this.db
      .prepare(sql)
      .all(...args)
      .map(Object.values);
  }

  stored(name: string): string {
    return String(this.rows('SELECT sql FROM sqlite_schema WHERE name = ?', name)[0]?.[0]);
  }
}

function forSeeds(count: number, check: (one: Case) => void): void {
  for (let seed = 1; seed <= scaledRuns(count); seed += 1) {
    const one = new Case(seed);
    try {
      check(one);
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    } finally {
      one.db.close();
    }
  }
}

function randomColumn(one: Case, name: OddName, parent: OddName): string {
  const clauses = [
    one.text(one.words('COLLATE'), one.random.pick(['NOCASE', '"rtrim"', "'binary'"])),
    one.text(one.words('REFERENCES'), parent.sql, one.words('ON DELETE SET DEFAULT', 0.5)),
    one.text(one.words('CONSTRAINT'), one.name().sql, one.words('CHECK'), "(replace('a', ')', ',') <> 'AS')"),
    one.words('NULL'),
  ].filter(() => one.random.chance(0.4));
  const value = one.random.pick([
    '',
    one.text(one.words('DEFAULT'), one.random.pick(['stored', '-1', "'AUTOINCREMENT'", '(CAST(1 AS TEXT))'])),
    one.text(one.words('NULL GENERATED ALWAYS', 0.5), one.words('AS'), '(1 + (2))', one.words('STORED', 0.5)),
  ]);
  return one.text(name.sql, 'ANY', ...one.random.shuffled([...clauses, value]));
}

it('reads the columns, the constraints and the options of a table', () => {
  forSeeds(600, (one) => {
    const { random, db } = one;
    const [table, key, unique, parent] = [one.name(), one.name(), one.name(), one.name()];
    const others = Array.from({ length: random.below(4) }, () => randomColumn(one, one.name(), parent));
    const options = [one.words('STRICT', 0.4), one.words('WITHOUT ROWID', 0.4)];
    const counter = options[1] === '' ? one.words('AUTOINCREMENT', 0.5) : '';
    const clause = one.text(
      ' ',
      random.pick(['', one.words('ON CONFLICT IGNORE'), one.words('ON CONFLICT REPLACE')]),
    );
    const primary = one.words('PRIMARY KEY');
    const list = random.chance(0.5)
      ? [
          one.text(key.sql, 'INTEGER', primary, counter),
          one.text(unique.sql, 'ANY UNIQUE', clause),
          ...others,
        ]
      : [
          one.text(key.sql, 'INTEGER'),
          one.text(unique.sql, 'ANY'),
          ...others,
          one.text(primary, '(', key.sql, counter, ')', 'UNIQUE (', unique.sql, ')', clause),
        ];
    const ending = random.shuffled(options.filter((option) => option !== '')).join(',');
    db.exec(one.text('CREATE TABLE', table.sql, `(${list.join(',')})`, ending));

    const sql = one.stored(table.name);
    const read = definitionOf(sql);
    const collationOf = (column: string): string => {
      db.exec(`CREATE INDEX probe ON ${quoted(table.name)} (${quoted(column)})`);
      const collation = String(one.rows("SELECT upper(coll) FROM pragma_index_xinfo('probe')")[0]);
      db.exec('DROP INDEX probe');
      return collation;
    };
    const columns = one.rows('SELECT name, hidden, dflt_value FROM pragma_table_xinfo(?)', table.name);
    expect(
      read.columns.map(({ name, generatedAs, isStored, hasDefault, collation }) => [
        ...[name, generatedAs?.sql, isStored, hasDefault],
        collation?.toUpperCase() ?? 'BINARY',
      ]),
    ).toEqual(
      columns.map(([name, hidden, initial]) => [
        ...[name, hidden === 0 ? undefined : '1 + (2)', hidden === 3, hidden === 0 && initial !== null],
        collationOf(String(name)),
      ]),
    );
    expect([[Number(!read.hasRowid), Number(read.isStrict)]]).toEqual(
      one.rows('SELECT wr, strict FROM pragma_table_list(?)', table.name),
    );
    expect(read.keyLength).toBe(1);
    expect(read.isAutoincrement).toBe(
      one.rows("SELECT 1 FROM pragma_table_list('sqlite_sequence')").length > 0,
    );
    expect(read.references.map((reference) => [reference.table])).toEqual(
      one.rows('SELECT "table" FROM pragma_foreign_key_list(?)', table.name),
    );
    for (const check of read.checks) expect(one.rows(`SELECT ${check.sql}`)).toEqual([[1]]);

    const insert = `INSERT INTO ${quoted(table.name)} (${key.sql}, ${unique.sql}) VALUES (1, 0), (2, 0)`;
    if (read.conflictActions.length === 0) expect(() => db.exec(insert)).toThrow('UNIQUE');
    else {
      db.exec(insert);
      const kept = one.rows(`SELECT ${quoted(key.name)} FROM ${quoted(table.name)}`);
      expect(read.conflictActions).toEqual([String(kept) === '1' ? 'IGNORE' : 'REPLACE']);
    }
    db.exec(asTemporary(sql));
    expect(one.rows('SELECT sql FROM sqlite_temp_schema WHERE name = ?', table.name)).toEqual([[sql]]);
  });
});

it('reads an index, both as it is written and as it is stored', () => {
  forSeeds(300, (one) => {
    const [index, table, column] = [one.name(), one.name(), one.name()];
    const name = quoted(column.name);
    one.db.exec(`CREATE TABLE ${table.sql} (${column.sql})`);
    const keys = [name, `coalesce(${name}, ') WHERE') DESC`, `${name} COLLATE NOCASE`].slice(
      one.random.below(3),
    );
    const where = one.random.pick([null, `${name} IN (1, 2)`]);
    const written = one.text(
      ...[one.words('CREATE'), one.words('UNIQUE', 0.5), one.words('INDEX'), one.words('IF NOT EXISTS', 0.5)],
      ...[one.random.pick(['', 'main .']), index.sql, 'ON', table.sql, `(${keys.join()})`],
      where === null ? '' : one.text('WHERE', where),
    );
    one.db.exec(written);
    const reported = one.rows(
      'SELECT name, "unique", (SELECT count(*) FROM pragma_index_info(l.name)) FROM pragma_index_list(?) l',
      table.name,
    );
    for (const read of [`${written};`, one.stored(index.name)].map(indexDefinitionOf)) {
      expect([[read?.name, Number(read?.isUnique), read?.keys.length]]).toEqual(reported);
      expect(read).toMatchObject({ table: table.name, where });
    }
  });
});

it('reads for which table and columns a trigger fires, and what it writes', () => {
  forSeeds(300, (one) => {
    const [trigger, table, log, ...columns] = [one.name(), one.name(), one.name(), one.name(), one.name()];
    one.db.exec(`CREATE TABLE ${log.sql} (a); CREATE TABLE ${table.sql} (${columns.map(({ sql }) => sql)})`);
    one.db.exec(`INSERT INTO ${table.sql} DEFAULT VALUES`);
    const listed = columns.filter(() => one.random.chance(0.5)).map(({ sql }) => sql);
    const written = one.text(
      ...['CREATE', one.words('TEMP', 0.3), 'TRIGGER', one.words('IF NOT EXISTS', 0.5), trigger.sql],
      ...[one.words('AFTER', 0.5), 'UPDATE', listed.length === 0 ? '' : `OF ${listed}`],
      ...['ON', one.random.pick(['', 'main .']), table.sql, one.words('FOR EACH ROW', 0.5)],
      ...[
        one.words('WHEN 1', 0.5),
        'BEGIN INSERT',
        one.words('OR FAIL', 0.5),
        'INTO',
        log.sql,
        'VALUES (1); END',
      ],
    );
    one.db.exec(written);
    const read = triggerOf(written);
    expect([read.event, read.on.name, read.statements[0]?.written]).toEqual(['UPDATE', table.name, log.name]);
    for (const { name, sql } of columns) {
      one.db.exec(`DELETE FROM ${log.sql}; UPDATE ${table.sql} SET ${sql} = 1`);
      expect(read.columns?.includes(name) ?? true).toBe(one.rows(`SELECT 1 FROM ${log.sql}`).length > 0);
    }
  });
});

it('predicts the names that ALTER TABLE leaves', () => {
  forSeeds(400, (one) => {
    const [table, first, second, fresh] = [one.name(), one.name(), one.name(), one.name()];
    one.db.exec(`CREATE TABLE ${table.sql} (${first.sql}, ${second.sql})`);
    const column = one.words('COLUMN', 0.5);
    const action = one.random.pick([
      ['RENAME', 'TO', fresh.sql],
      ['RENAME', column, first.sql, 'TO', fresh.sql],
      ['ADD', column, fresh.sql, 'TEXT'],
      ['DROP', column, first.sql],
    ]);
    const sql = one.text(one.words('ALTER TABLE'), one.random.pick(['', '"main".']), table.sql, ...action);
    one.db.exec(sql);
    const { name, alteration } = schemaStatementOf(sql) ?? {};
    let [tableName, columns] = [name, [first.name, second.name]];
    if (alteration?.kind === 'rename-table') tableName = alteration.newName;
    if (alteration?.kind === 'add-column') columns.push(alteration.declaration.name);
    if (alteration?.kind === 'drop-column') columns = columns.filter((old) => old !== alteration.column);
    if (alteration?.kind === 'rename-column')
      columns = columns.map((old) => (old === alteration.column ? alteration.newName : old));
    expect(columns).toEqual(one.rows('SELECT name FROM pragma_table_info(?)', tableName ?? '').flat());
  });
});

it('reads the query of a view or a table, and the table and the columns that an UPDATE sets', () => {
  forSeeds(300, (one) => {
    const [view, table, common, ...columns] = [one.name(), one.name(), one.name(), one.name(), one.name()];
    const query = `SELECT ${columns.map(({ sql }) => `0 AS ${sql}`)}`;
    for (const [type, object, list] of [
      ['VIEW', view, one.random.pick(['', '(a, b)'])],
      ['TABLE', table, ''],
    ] as const) {
      const sql = one.text('CREATE', type, one.words('IF NOT EXISTS', 0.5), object.sql, list, 'AS', query);
      one.db.exec(sql);
      expect(schemaStatementOf(sql)).toMatchObject({ verb: 'CREATE', type, name: object.name, query });
    }
    const set = one.random.pick(columns);
    const update = one.text(
      one.random.pick(['', `WITH ${common.sql} (a) AS (SELECT 1)`]),
      ...['UPDATE', one.words('OR REPLACE', 0.5), table.sql, one.words('AS T', 0.5)],
      ...['SET', ...one.random.pick([[set.sql, '= 1'], [set.sql, '== 1'], [`(${set.sql}) = (1)`]])],
    );
    one.db.exec(update);
    const { table: name = '', assignments = [] } = rowStatementIn(update) ?? {};
    const values = assignments.map(({ column }) => quoted(column));
    expect(one.rows(`SELECT ${values} FROM ${quoted(name)}`)).toEqual([[1]]);
  });
});

it.each([
  ['; /* a */ pragma "Main" . [Foreign_Keys] = \'ON\'; SELECT 1', 'main', 'foreign_keys', 'on'],
  ['PRAGMA cache_size(-20)', null, 'cache_size', '-20'],
  ['PRAGMA user_version -- = 1', null, 'user_version', null],
])('reads %s', (sql, schema, name, argument) => {
  expect(pragmaOf(sql)).toEqual({ schema, name, argument });
});

it('never throws on a statement that is cut short', () => {
  const statements = [
    'CREATE TABLE t (a CHECK (a), b AS (a) STORED REFERENCES p (x), PRIMARY KEY (a) ON CONFLICT FAIL) STRICT',
    'CREATE TRIGGER g AFTER UPDATE OF a ON main.t WHEN (1) BEGIN UPDATE t SET (a, b) = (1, 2); END',
    'WITH a AS (SELECT 1) INSERT OR IGNORE INTO main.t AS u (a) VALUES (1)',
    'CREATE INDEX main.i ON t (a) WHERE a',
    'ALTER TABLE t ALTER COLUMN a TO a TEXT',
    'PRAGMA main.a(1)',
  ];
  const readers = [definitionOf, indexDefinitionOf, triggerOf, schemaStatementOf, rowStatementIn, pragmaOf];
  for (const sql of statements)
    for (let end = 0; end < sql.length; end += 1)
      for (const read of readers) expect(() => read(sql.slice(0, end))).not.toThrow();
});
