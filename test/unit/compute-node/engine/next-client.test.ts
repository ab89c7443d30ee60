/** Clients reuse SQLite connections. Whatever one client does with a connection, it looks new to the next. */
import { beforeAll, describe, expect, it } from 'vitest';
import type { SqlValue } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

/** PRAGMAs that describe the database or the build, or that perform an action. */
const NOT_OF_THE_CONNECTION: ReadonlySet<string> = new Set([
  'application_id',
  'data_version',
  'database_list',
  'freelist_count',
  'incremental_vacuum',
  'integrity_check',
  'module_list',
  'optimize',
  'page_count',
  'quick_check',
  'schema_version',
  'shrink_memory',
  'user_version',
  'wal_checkpoint',
]);
/** For every PRAGMA that can be set, at least one of these values changes it. */
const VALUES = ['0', '1', '2', '7', '-64', 'ON', 'OFF', 'FULL', 'EXCLUSIVE', "'UTF-16'"];

const LOOKS = [
  'SELECT changes(), total_changes(), last_insert_rowid()',
  "SELECT 'a' LIKE 'A'",
  'SELECT * FROM sqlite_temp_schema',
  'PRAGMA temp.user_version',
  'PRAGMA temp.application_id',
  // The word is split so that the query does not find itself.
  "SELECT sql FROM sqlite_stmt WHERE sql LIKE '%conf' || 'idential%'",
  // These statements show how the connection behaves when it writes.
  'INSERT INTO child VALUES (777)',
  'INSERT INTO t VALUES (1) RETURNING a, (SELECT count(*) FROM log)',
  'SELECT what FROM log',
] as const;

const HABITS: readonly (readonly [string, ...string[]])[] = [
  ['changes rows', 'INSERT INTO log VALUES (1), (2), (3)', 'DELETE FROM log'],
  ['queries confidential data', "SELECT * FROM t WHERE a = 'confidential'"],
  ['makes a temporary table', 'CREATE TEMP TABLE mine (a)'],
  ['… from rows', 'CREATE TEMP TABLE mine AS SELECT * FROM t'],
  ['… by its schema', 'CREATE TABLE temp.mine (a)'],
  ['… that hides another', 'CREATE TABLE temp.t (a, b)'],
  ['… that is a full-text index', 'CREATE VIRTUAL TABLE temp.mine USING fts5 (a)'],
  ['makes a temporary view', 'CREATE TEMP VIEW mine AS SELECT 1'],
  ['… by its schema', 'CREATE VIEW temp.mine AS SELECT 1'],
  [
    'makes a temporary trigger',
    "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES ('spied'); END",
  ],
  [
    '… by its schema',
    "CREATE TRIGGER temp.g AFTER INSERT ON main.t BEGIN INSERT INTO log VALUES ('spied'); END",
  ],
  ['numbers its temporary database', 'PRAGMA temp.user_version = 4'],
  ['… with quotes', `; PRAGMA "TEMP" . 'application_id' (4)`],
  ['leaves a transaction open', 'BEGIN IMMEDIATE', 'DELETE FROM t'],
  ['leaves a savepoint open', 'SAVEPOINT s', 'DELETE FROM t'],
  ['defers foreign keys', 'BEGIN', 'PRAGMA defer_foreign_keys = ON'],
  ['attaches a database', "ATTACH ':memory:' AS other"],
];

describe('the next client', () => {
  let h: CoreHarness;
  let looks: readonly string[];
  let asNew: ReturnType<typeof seen>;

  /** Returns what a new client sees, with whichever connection it gets. */
  function seen(): Readonly<Record<string, SqlValue[][] | string>> {
    h.ok(owner, 'DELETE FROM t', 'DELETE FROM log');
    const client = h.connect();
    const responses = looks.map((sql) => {
      const [result] = h.run(client, sql);
      return [sql, result?.error?.message ?? result?.rows ?? ''] as const;
    });
    h.disconnect(client);
    return Object.fromEntries(responses);
  }
  let owner: number;
  let pragmas: readonly string[];

  beforeAll(async () => {
    h = await CoreHarness.create();
    owner = h.connect();
    h.ok(
      owner,
      'CREATE TABLE t (a)',
      'CREATE TABLE log (what)',
      'CREATE TABLE parent (id INTEGER PRIMARY KEY)',
      'CREATE TABLE child (parent REFERENCES parent)',
      // Before a trigger's first statement, changes() returns the count that the connection remembers.
      'CREATE TRIGGER counted AFTER INSERT ON t BEGIN INSERT INTO log VALUES (changes()); END',
    );
    pragmas = h.rows(owner, 'SELECT name FROM pragma_pragma_list').map(([name]) => String(name));
    const requested = pragmas.filter((name) => !NOT_OF_THE_CONNECTION.has(name));
    looks = [...LOOKS, ...requested.map((name) => `PRAGMA ${name}`)];
    asNew = seen();
  });

  it.each(HABITS)('sees nothing of a client that %s', (_, ...statements) => {
    const client = h.connect();
    h.run(client, ...statements);
    h.disconnect(client);
    expect(seen()).toEqual(asNew);
  });

  it('sees nothing of a client that sets any PRAGMA', () => {
    for (const name of pragmas) {
      const client = h.connect();
      for (const value of VALUES) h.run(client, `PRAGMA ${name} = ${value}`);
      h.disconnect(client);
      expect(seen(), name).toEqual(asNew);
    }
  });

  it('sees nothing of a client that used the same stream before', () => {
    const client = h.connect();
    h.ok(client, 'INSERT INTO log VALUES (1), (2)', 'PRAGMA busy_timeout = 7', 'PRAGMA foreign_keys = OFF');
    h.core.accept({
      kind: 'resume',
      connection: client,
      state: { connection: client, memory: null, hasState: false, lost: null },
    });
    const requested = [
      'SELECT changes(), total_changes(), last_insert_rowid()',
      'PRAGMA busy_timeout',
      'PRAGMA foreign_keys',
    ];
    for (const sql of requested) expect(h.rows(client, sql), sql).toEqual(asNew[sql]);
  });

  it('learns from data_version that others have committed, on any connection', () => {
    const client = h.connect();
    const version = (): SqlValue | undefined => h.rows(client, 'PRAGMA data_version')[0]?.[0];
    const before = version();
    h.ok(client, 'INSERT INTO log VALUES (1)');
    expect(version()).toBe(before);
    h.ok(owner, 'INSERT INTO log VALUES (2)');
    const after = version();
    expect(after).not.toBe(before);
    expect(h.rows(client, 'PRAGMA main.data_version')).toEqual([[after]]);
    expect(h.rows(client, 'SELECT data_version FROM Pragma_Data_Version()')).toEqual([[after]]);
    h.disconnect(client);
    // In a new connection SQLite would restart the count and reach the same number again.
    const [first, second] = [h.connect(), h.connect()];
    const requested = (of: number): SqlValue[][] => h.rows(of, 'PRAGMA data_version');
    expect(requested(first)).toEqual(requested(second));
  });
});
