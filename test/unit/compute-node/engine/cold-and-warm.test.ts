/** No virtual table, function or PRAGMA can tell a cold cache from a warm one. SQLite itself lists them. */
import { describe, expect, it } from 'vitest';
import { ColdAndWarm, SETTINGS } from '../../../support/engine/cold-and-warm.ts';

const walk = (name: string) => [
  `SELECT id2, j.atom FROM (SELECT id AS id2, k FROM t), ${name}(json_array(k)) j WHERE id2 IN (1, 190)`,
];
const series = (name: string) => [`SELECT body FROM ${name}(1, 200, 60) CROSS JOIN t ON id = value`];
const rtree = (table: string) => [
  `SELECT * FROM ${table} WHERE low <= 150 AND high >= 50`,
  `SELECT rtreecheck('${table}')`,
  `UPDATE ${table} SET high = high + 70 WHERE id % 60 = 0`,
  `DELETE FROM ${table} WHERE id > 150`,
];

/** Statements that succeed, for each module. They include the functions that work only on its tables. */
const MODULES: Readonly<Record<string, readonly string[]>> = {
  fts5vocab: [
    "SELECT * FROM terms WHERE term = 'w5'",
    "SELECT * FROM columns WHERE term > 'n'",
    "SELECT * FROM places WHERE term = 'aga'",
    "SELECT body FROM terms CROSS JOIN t ON id = doc * 10 WHERE term = 'w5'",
  ],
  fts5: [
    "SELECT highlight(doc, 0, '[', ']'), bm25(doc), fts5_get_locale(doc, 0) FROM doc('w5') ORDER BY rank",
    "SELECT rowid FROM doc WHERE doc MATCH fts5_insttoken('w1*')",
    "SELECT snippet(external, 0, '[', ']', '', 2) FROM external('w7')",
    "SELECT rowid FROM contentless('w15')",
    "UPDATE doc SET body = 'changed' WHERE rowid IN (3, 190)",
    'DELETE FROM contentless WHERE rowid IN (3, 190)',
    "INSERT INTO doc (doc) VALUES ('optimize')",
    "INSERT INTO doc (doc) VALUES ('integrity-check')",
  ],
  rtree: rtree('box'),
  rtree_i32: rtree('grid'),
  vector_top_k: ["SELECT body FROM vector_top_k('near', '[1, 9]', 3) JOIN t USING (id)"],
  dbstat: ["SELECT path, ncell FROM dbstat WHERE name = 't'"],
  bytecode: ["SELECT opcode FROM bytecode('SELECT * FROM box, doc')"],
  tables_used: ["SELECT name FROM tables_used('SELECT * FROM t, grid')"],
  // Its counters show the work that SQLite has done, which includes the interrupted attempts.
  sqlite_stmt: ["SELECT sql, body FROM sqlite_stmt, t WHERE busy AND sql LIKE 'SELECT sql%' AND id = 190"],
  generate_series: series('generate_series'),
  stats_seq: series('stats_seq'),
  // SQLite lists these only after their first use.
  ...Object.fromEntries(
    ['json_each', 'json_tree', 'jsonb_each', 'jsonb_tree'].map((name) => [name, walk(name)]),
  ),
};

const PRAGMA_ARGUMENTS: Readonly<Record<string, string>> = {
  foreign_key_check: "'child'",
  foreign_key_list: "'child'",
  index_info: "'by_k'",
  index_list: "'t'",
  index_xinfo: "'by_k'",
  integrity_check: "'doc'",
  optimize: '65538',
  quick_check: "'box'",
  table_info: "'doc'",
  table_list: "'box'",
  table_xinfo: "'grid'",
};
/** Only the type of these functions' results can be compared. */
const VOLATILE = /^(random|current_|uuid[47]?$|gen_random|fts5_locale)/;
/** A function gets the first of these that it accepts. */
const ARGUMENTS = ['k + 1', 'body', 'e', "'$'", "'hex'", '0.5'];

function list({ warm }: ColdAndWarm, sql: string): string[][] {
  return warm.rows(warm.connect(), sql).map((row) => row.map(String));
}

/** Returns a query for each function, which misses a page between two calls. */
function functionQueries(engines: ColdAndWarm): string[] {
  const connection = engines.warm.connect();
  const functions = 'SELECT name, type, max(iif(narg < 0, 2, narg)) FROM pragma_function_list GROUP BY 1, 2';
  return list(engines, functions).map(([name = '', type, count]) => {
    const queries = ARGUMENTS.map((argument) => {
      const call = `"${name}"(${Array(Number(count)).fill(argument)})${type === 'w' ? ' OVER (ROWS 1 PRECEDING)' : ''}`;
      return `SELECT ${VOLATILE.test(name) ? `typeof(${call})` : call}, body FROM t WHERE id IN (1, 100, 190)`;
    });
    return queries.find((sql) => engines.warm.errorOf(connection, sql) === null) ?? (queries[0] as string);
  });
}

it('has statements for every module', async () => {
  const modules = "SELECT name FROM pragma_module_list WHERE name NOT LIKE 'pragma%'";
  expect(Object.keys(MODULES)).toEqual(
    expect.arrayContaining(list(await ColdAndWarm.create(), modules).flat()),
  );
});

describe.each(Object.entries(SETTINGS))('a cold cache changes nothing %s', (_where, around) => {
  it('for any virtual table', async () => {
    const engines = await ColdAndWarm.create();
    for (const sql of Object.values(MODULES).flat()) {
      const copies = sql.startsWith('SELECT') ? [`INSERT INTO note SELECT 1 FROM (${sql})`] : [];
      for (const statement of [sql, ...copies])
        expect(
          engines.compare(around(statement)).flatMap(({ error }) => error ?? []),
          statement,
        ).toEqual([]);
    }
    expect(engines.awaited).toBeGreaterThan(20);
  });

  it('for any PRAGMA, as a table or as a statement', async () => {
    const engines = await ColdAndWarm.create();
    for (const [name = ''] of list(engines, 'SELECT name FROM pragma_pragma_list')) {
      if (name === 'data_version') {
        // Its value counts log records, whose number depends on the cache. Only a change of it has a meaning.
        engines.compare(
          around(
            'SELECT a.data_version = b.data_version FROM pragma_data_version a, t, pragma_data_version b',
          ),
        );
        continue;
      }
      for (const call of [`${name}(${PRAGMA_ARGUMENTS[name] ?? 1})`, name]) {
        engines.compare(around(`SELECT *, (SELECT body FROM t WHERE id = 190) FROM pragma_${call}`));
        engines.compare(around(`PRAGMA ${call}`));
      }
    }
    expect(engines.awaited).toBeGreaterThan(20);
  });
});

it.each(['in autocommit mode', 'in a transaction that has written'] as const)(
  'a cold cache changes the result of no function %s',
  async (where) => {
    const engines = await ColdAndWarm.create();
    const queries = functionQueries(engines);
    for (const sql of queries) engines.compare(SETTINGS[where](sql));
    expect(engines.awaited).toBeGreaterThan(queries.length);
  },
);
