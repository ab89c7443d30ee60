/** Compares the lexer and the readers of definitions with SQLite, on random names, literals and comments. */
import { describe, expect, it } from 'vitest';
import { foldName, isSameName, quoted } from '../../../../../compute-node/engine/sql/names.ts';
import { statementsIn } from '../../../../../compute-node/engine/sql/script.ts';
import { definitionOf, verifyColumnNames } from '../../../../../compute-node/engine/sql/table-definition.ts';
import { isPragmaQuery, mayReadWriteCounts } from '../../../../../compute-node/engine/sql/text.ts';
import { tokensOf } from '../../../../../compute-node/engine/sql/tokens.ts';
import { triggerOf } from '../../../../../compute-node/engine/sql/trigger-definition.ts';
import {
  shadowOwners,
  virtualTableOf,
} from '../../../../../compute-node/engine/sql/virtual-table-definition.ts';
import { isBlank, verbOf } from '../../../../../compute-node/engine/sql/words.ts';
import { PlainDatabase } from '../../../../../compute-node/engine/worker/sqlite/plain-database.ts';
import { SqliteLibrary } from '../../../../../compute-node/engine/worker/sqlite/sqlite-library.ts';
import { type OddName, oddGap, oddName } from '../../../../support/sqlite/odd-names.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const lib = await SqliteLibrary.load();
const LITERALS = [
  '1e-5',
  '1E+5',
  '0x1F',
  '1_000',
  '1_0.5_0',
  '.5',
  '1.',
  "x'00fF'",
  "'a'',b'",
  'NULL',
  'word$',
];

function forSeeds(count: number, check: (random: SeededRandom, db: PlainDatabase) => void): void {
  for (let seed = 1; seed <= scaledRuns(count); seed += 1) {
    const db = PlainDatabase.open(lib, ':memory:');
    try {
      check(new SeededRandom(seed), db);
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    } finally {
      db.close();
    }
  }
}

function distinctNames(random: SeededRandom, count: number): OddName[] {
  const names = new Map<string, OddName>();
  while (names.size < count) {
    const one = oddName(random);
    names.set(foldName(one.name), one);
  }
  return [...names.values()];
}

/** Joins the parts with random whitespace and comments. */
function spaced(random: SeededRandom, ...parts: string[]): string {
  return parts.reduce((sql, part) => sql + oddGap(random) + part);
}

function errorOf(db: PlainDatabase, sql: string): string | null {
  try {
    db.execute(sql);
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

const firstColumn = (db: PlainDatabase, sql: string, ...args: string[]) =>
  db.query(sql, args).map(([value]) => String(value));

describe('the lexer', () => {
  const pieces = [
    ...'01_.eExX+-*/<>=!|?:@$#()\'"`[]\\^ \n\v\u00a0\ufeffé\u0301',
    '0x',
    '::',
    '--',
    '/*',
    '*/',
  ];

  it('ends every token where SQLite does', () => {
    forSeeds(100, (random, db) => {
      for (let round = 0; round < 200; round += 1) {
        const text = Array.from({ length: 1 + random.below(7) }, () => random.pick(pieces)).join('');
        const [token] = tokensOf(text);
        // Nothing can follow these words, so SQLite's error quotes the next token.
        const message = errorOf(db, `DROP TABLE IF EXISTS main.t/**/${text}`);
        const source = text.slice(token?.at, token?.end);
        if (token === undefined) expect(message, text).toBeNull();
        else if (token.kind === 'illegal') expect(message, text).toBe(`unrecognized token: "${source}"`);
        else expect(message, text).toBe(`near "${source}": syntax error`);
      }
    });
  });

  it('folds the case of names as SQLite does', () => {
    forSeeds(1, (_, db) => {
      const names = ['k', 'K', '\u212a', 'é', 'É', 's', 'ſ', 'i', 'İ', 'ı'];
      for (const a of names)
        for (const b of names)
          expect(isSameName(a, b)).toBe(errorOf(db, `CREATE TABLE t (${a}, ${b}); DROP TABLE t`) !== null);
    });
  });

  it('reads long tokens, and many short ones', () => {
    for (const part of ['a', '1', "''", ' ', '/**/', '--\n', '[', '/* ', ':', '$a::'])
      expect(tokensOf(part.repeat(300_000)).length).toBeLessThan(3);
  });

  it('does not take a NUL and what follows it for blank', () => {
    expect([' ;-- a', ';\u00a0', '\0 WHERE a', '-- \0 WHERE a'].map(isBlank)).toEqual([
      true,
      true,
      false,
      false,
    ]);
  });
});

describe('a table definition', () => {
  it('has the columns, the key and the references that SQLite reports', () => {
    forSeeds(1_500, (random, db) => {
      const [table, key, ...others] = distinctNames(random, 3 + random.below(5)) as [OddName, ...OddName[]];
      const name = quoted(key!.name);
      const declarations = others.map(({ sql }) =>
        spaced(
          random,
          sql,
          random.pick(['', 'INT', 'DECIMAL(10, 2)', '"as"']),
          ...random.pick([
            ['DEFAULT', random.pick(LITERALS)],
            ['DEFAULT', `(24-${random.pick(LITERALS.slice(0, -1))})`],
            ['AS', `(coalesce(${name}, ')'))`],
            ['CHECK', `(CAST(${name} AS TEXT) NOT IN (1, 2))`],
            ['REFERENCES', table.sql, `(${key!.sql})`],
          ]),
        ),
      );
      const constraint = random.pick([
        `PRIMARY KEY (${key!.sql})`,
        `CONSTRAINT c PRIMARY KEY (${name}, last)`,
      ]);
      const list = [key!.sql, ...declarations, 'last', `CHECK ('without primary' <> ',') ${constraint}`];
      const option = random.pick(['', 'WITHOUT ROWID']);
      db.execute(spaced(random, 'CREATE TABLE', table.sql, `(${list.join(`,${oddGap(random)}`)})`, option));

      const [sql = ''] = firstColumn(db, "SELECT sql FROM sqlite_schema WHERE type = 'table'");
      const columns = db.query('SELECT name, hidden, pk FROM pragma_table_xinfo(?)', [table.name]);
      expect(definitionOf(sql).columns.map((column) => [column.name, column.isGenerated])).toEqual(
        columns.map(([column, hidden]) => [column, hidden !== 0n]),
      );
      expect(definitionOf(sql).keyLength).toBe(columns.filter(([, , pk]) => pk !== 0n).length);
      expect(definitionOf(sql).references.map((one) => [one.table, ...one.columns])).toEqual(
        db.query('SELECT "table", "to" FROM pragma_foreign_key_list(?)', [table.name]),
      );
    });
  });

  it('is refused if its names differ from those that SQLite reports', () => {
    expect(() => verifyColumnNames('t', 'CREATE TABLE t (a, b)', ['a', 'b$c'])).toThrow('cannot be read');
    expect(() => verifyColumnNames('t', 'CREATE TABLE t (a)', ['a', 'b'])).toThrow('cannot be read');
  });
});

it('reads the timing, the event and the statements of a trigger, and finds its end in a script', () => {
  forSeeds(500, (random, db) => {
    const [trigger, table, log, column] = distinctNames(random, 4).map(({ sql }) => sql) as string[];
    const timing = random.pick(['', 'BEFORE', 'AFTER']);
    const write = spaced(random, random.pick(['INSERT INTO', 'INSERT OR IGNORE INTO', 'REPLACE INTO']), log!);
    const body = [`${write} SELECT count(*) FROM ${table}`, 'SELECT CASE WHEN 1 THEN 2 END'];
    const condition = ['WHEN', `new.${column} IN (SELECT begin replace FROM (SELECT 1 AS begin))`];
    const head = ['CREATE', 'TRIGGER', trigger!, timing, 'INSERT ON', table!, ...condition, 'BEGIN'];
    const statements = [
      `CREATE TABLE ${log} (seen)`,
      `CREATE TABLE ${table} (${column})`,
      spaced(random, ...head, ...body.map((sql) => `${sql};`), 'END'),
      `INSERT INTO ${table} VALUES (1)`,
    ];
    const script = statements.join(`;${oddGap(random)}`);
    expect(Array.from(statementsIn(script), ({ sql }) => sql)).toEqual(statements);
    db.execute(script);

    const [logName] = firstColumn(db, 'SELECT name FROM sqlite_schema');
    const read = triggerOf(firstColumn(db, "SELECT sql FROM sqlite_schema WHERE type = 'trigger'")[0]!);
    expect(read.event).toBe('INSERT');
    expect(read.timing).toBe(firstColumn(db, `SELECT seen FROM ${log}`)[0] === '1' ? 'AFTER' : 'BEFORE');
    expect(read.statements.map(({ sql, written }) => [sql, written])).toEqual([
      [body[0], logName],
      [body[1], null],
    ]);
  });
});

it('knows the columns and the shadow tables that a virtual table creates', () => {
  const options = [
    [
      '',
      '',
      'content=t_content',
      "content=''",
      'CONTENT = [a b]',
      "c='x'",
      "content='', contentless_unindexed=1",
    ],
    ['', 'columnsize=0', 'col = 1', "columnsize='0'"],
    ['', "tokenize='porter ascii'", 'content_rowid=id', "prefix='2,3'"],
  ];
  forSeeds(400, (random, db) => {
    const { name, sql: table } = oddName(random);
    const columns = ['"content"', `ราคา${random.pick(['', ' UNINDEXED'])}`];
    const list = [...columns, ...options.map((choices) => random.pick(choices))].join(', ');
    const using = random.chance(0.9) ? `FTS5(${list})` : 'rtree(id, low, high)';
    db.execute(spaced(random, 'CREATE VIRTUAL TABLE', table, 'USING', using));

    const [sql = ''] = firstColumn(db, 'SELECT sql FROM sqlite_schema WHERE rootpage = 0');
    const created = firstColumn(db, "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0");
    const ownerOf = shadowOwners([{ name, sql }]);
    const suffixes = ['content', 'docsize', 'data', 'idx', 'config', 'node', 'parent', 'rowid', 'other'];
    const candidates = suffixes.map((suffix) => `${name}_${suffix}`);
    expect(candidates.filter((one) => ownerOf(one) === name).sort()).toEqual(created.sort());
    if (using.startsWith('FTS5'))
      expect(virtualTableOf(sql).columns).toEqual(
        firstColumn(db, 'SELECT name FROM pragma_table_info(?)', name),
      );
  });
});

it.each([
  ['; /* a */ delete FROM t', 'DELETE'],
  ['WITH replace (a) AS NOT MATERIALIZED (SELECT (1)), b AS (VALUES (2)) DELETE FROM t', 'DELETE'],
  ["WITH a AS (SELECT ') DELETE') SELECT replace(a, 'b', 'c') FROM a", 'SELECT'],
  ['WITH a AS (SELECT 1) REPLACE INTO t SELECT * FROM a', 'REPLACE'],
  ['ſelect 1', ''],
])('finds the verb of %s', (sql, verb) => {
  expect(verbOf(sql)).toBe(verb);
});

it('recognizes calls and PRAGMAs that have quotes or comments', () => {
  const calls = [
    'SELECT "changes"()',
    'SELECT 1-last_insert_rowid/**/()',
    'SELECT total_changes( )',
    'SELECT changes',
  ];
  expect(calls.map(mayReadWriteCounts)).toEqual([true, true, true, false]);
  const pragmas = [
    '/* poll */ PRAGMA "main".[DATA_version]; -- a',
    'PRAGMA data_version = 1',
    'SELECT data_version',
  ];
  expect(pragmas.map((sql) => isPragmaQuery(sql, 'data_version'))).toEqual([true, false, false]);
});
