/** Generates an application's schema and statements. Few texts recur with changing arguments, as caches need. */
import type { SeededRandom } from '../support/seeded-random.ts';
import {
  anyExpression,
  anyLimit,
  anyObstacle,
  anyPattern,
  anyValue,
  LOOKALIKES,
  numberBelow,
  text,
  type Value,
} from './values.ts';

export interface Stmt {
  readonly sql: string;
  readonly args?: readonly Value[];
  readonly named_args?: readonly { readonly name: string; readonly value: Value }[];
  readonly want_rows?: boolean;
}

/** Returns a statement with the same text each time, and new arguments. */
export type Template = () => Stmt;

const USERS = 40;
const POSTS = 300;
const TYPES = ['', 'TEXT', 'INTEGER', 'REAL', 'BLOB', 'NUMERIC', 'varchar(255)', 'DATETIME', 'boolean'];

export function schemaOf(random: SeededRandom): string[] {
  const maybe = (sql: string): string => (random.chance(0.5) ? sql : '');
  const upTo = (count: number): string =>
    `WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
  const odd = `CASE i % 9 ${[0, 1, 2, 3, 4, 5, 6, 7].map((i) => `WHEN ${i} THEN ${anyExpression(random)}`).join(' ')} END`;
  return [
    `CREATE TABLE users (id INTEGER PRIMARY KEY ${maybe('AUTOINCREMENT')}, name TEXT COLLATE NOCASE UNIQUE,
       data ${random.pick(TYPES)}, "é""x" ${random.pick(TYPES)} DEFAULT 1 ${maybe(', shout AS (upper(name))')})`,
    `CREATE TABLE posts (id INTEGER PRIMARY KEY, user_id INTEGER NOT NULL REFERENCES users ${maybe('ON DELETE CASCADE')},
       name TEXT CHECK (name <> ''), status TEXT DEFAULT 'draft', score REAL, data ${random.pick([')', 'BLOB)', 'ANY) STRICT'])}`,
    `CREATE TABLE options (name TEXT PRIMARY KEY, data ${random.pick(TYPES)}) ${maybe('WITHOUT ROWID')}`,
    'CREATE TABLE events (id INTEGER PRIMARY KEY, what)',
    'CREATE INDEX posts_user ON posts (user_id)',
    'CREATE INDEX posts_name ON posts (name)',
    "CREATE INDEX posts_drafts ON posts (score) WHERE status = 'draft'",
    `CREATE INDEX posts_some ON posts (status) WHERE ${random.pick(['score = 1', 'score > 2', 'user_id = 2', "name LIKE '%7'"])}`,
    'CREATE VIEW feed AS SELECT posts.*, users.name AS author FROM posts JOIN users ON users.id = user_id',
    'CREATE VIRTUAL TABLE search USING fts5 (name)',
    `${upTo(USERS)} INSERT INTO users (name, data) SELECT 'Name-' || i, ${odd} FROM n`,
    `${upTo(POSTS)} INSERT INTO posts SELECT i, 1 + i % ${USERS}, 'name-' || i, iif(i % 20, 'live', 'draft'), i % 7 / 2.0, ${odd} FROM n`,
    'INSERT INTO search SELECT name FROM users',
    maybe('CREATE TRIGGER noted AFTER UPDATE ON posts BEGIN INSERT INTO events (what) VALUES (new.id); END'),
  ].filter((sql) => sql !== '');
}

type Shape = readonly [sql: string, ...args: ((random: SeededRandom) => Value)[]];

const anyId = (random: SeededRandom): Value => numberBelow(random, USERS + 3);
const anySmall = (random: SeededRandom): Value => numberBelow(random, 4);
const anyName = (random: SeededRandom): Value => text(`name-${random.below(2 * USERS)}`);
const anyStatus = (random: SeededRandom): Value => text(random.pick(['draft', 'live']));

export function anyRead(random: SeededRandom): Template {
  const table = random.pick(['users', 'posts', 'feed']);
  const group = random.pick(LOOKALIKES);
  const alike = (): Value => random.pick(group);
  const order = random.pick(['', 'ORDER BY id DESC', 'ORDER BY name', 'ORDER BY data']);
  const wide = Array.from(
    { length: random.pick([40, 500]) },
    (_, i) => `"${table}"."name" AS "${table}__column_${i}"`,
  );
  const ids = new Array<typeof anyId>(30 + random.below(4)).fill(anyId);
  const [sql, ...args] = random.pick<Shape>([
    [`SELECT * FROM ${table} WHERE id = ?`, anyId],
    [`SELECT * FROM ${random.pick([table, 'options', 'events'])}`],
    [`SELECT ${wide} FROM ${table} WHERE id = ? LIMIT ?`, anyId, anyLimit],
    [`SELECT * FROM ${table} ${order} LIMIT ?`, anyLimit],
    [`SELECT id, name FROM ${table} ${order} LIMIT ? OFFSET ?`, anyLimit, anyLimit],
    [`SELECT id, ?2 FROM ${table} WHERE id > ?1 ${order} LIMIT ?1, ?2`, anyLimit, anyLimit],
    [
      `SELECT id FROM ${table} WHERE name > :name ${order} LIMIT @count OFFSET $skip`,
      anyName,
      anyLimit,
      anyLimit,
    ],
    // An index can either filter or sort here, and the limit decides which is cheaper.
    ['SELECT id FROM posts WHERE user_id > ? AND user_id < 30 ORDER BY name LIMIT ?', anyId, anyLimit],
    ['SELECT id FROM posts WHERE status = ? ORDER BY score LIMIT ?', anyStatus, anyLimit],
    [
      'SELECT id FROM users UNION ALL SELECT * FROM (SELECT id FROM posts LIMIT ?) LIMIT ? OFFSET 38',
      anyLimit,
      anyLimit,
    ],
    ['SELECT (SELECT name FROM posts LIMIT ?), EXISTS (SELECT 1 FROM users LIMIT ?)', anyLimit, anyLimit],
    [
      "SELECT rowid, name FROM search WHERE search MATCH 'name' ORDER BY rank LIMIT ? OFFSET ?",
      anyLimit,
      anyLimit,
    ],
    [
      `SELECT id, (SELECT json_group_array(json_array(id, name, score)) FROM
         (SELECT * FROM posts WHERE user_id = users.id ORDER BY id DESC LIMIT ?)) AS posts FROM users WHERE id >= ? LIMIT ?`,
      anyLimit,
      anyId,
      anyLimit,
    ],
    // A partial index may fit one of these values.
    ['SELECT id FROM posts WHERE score = ? AND user_id > ? ORDER BY status', anySmall, anySmall],
    [
      `SELECT id FROM posts WHERE ${random.pick(['score > ?', 'user_id = ?', 'user_id IN (?)'])} AND status = ?`,
      anySmall,
      anyStatus,
    ],
    [
      'SELECT id FROM posts WHERE name LIKE ? ORDER BY status',
      () => text(random.pick(['%7', '%8', 'name-1%'])),
    ],
    // SQLite does not tell apart which of the parameters beyond the 31st its planner has read.
    [
      `SELECT id FROM posts WHERE user_id NOT IN (${ids.map(() => '?')}) AND status = ? ORDER BY score LIMIT ?`,
      ...ids,
      anyStatus,
      anyLimit,
    ],
    ['SELECT id, name FROM users WHERE name LIKE ?', anyPattern],
    [
      `SELECT id FROM ${table} WHERE name ${random.pick(['GLOB ?', 'LIKE ?', "LIKE ? ESCAPE '\\'"])} LIMIT ?`,
      anyPattern,
      anyLimit,
    ],
    ['SELECT status, count(*), avg(score), max(data) FROM posts WHERE user_id < ? GROUP BY 1', anyId],
    ['SELECT ?1, typeof(?1), hex(?1), atan2(?1, -1)', alike],
    ['SELECT :a, @b, $c', anyValue, alike, anyValue],
    ['SELECT ?, ?, ?, ?', anyValue, anyValue, anyValue, anyValue],
    [`SELECT ${Array.from({ length: 8 }, () => anyExpression(random))}`],
    [`SELECT id, name, iif(id = 7 * ?, ${anyObstacle(random)}, data) FROM posts`, anyId],
    [`SELECT id, iif(id >= ? % 8, ${anyObstacle(random)}, name) FROM users WHERE id < 6`, anyId],
    [
      random.pick([
        `PRAGMA table_xinfo(${table})`,
        'SELECT * FROM missing',
        'SELEC 1',
        '',
        'SELECT 1; SELECT 2',
      ]),
    ],
  ]);
  return templateOf(random, [random.chance(0.15) ? `EXPLAIN QUERY PLAN ${sql}` : sql, ...args]);
}

export function anyWrite(random: SeededRandom): Template {
  const returning = random.pick(['', 'RETURNING *', 'RETURNING *', 'RETURNING name, typeof(data)']);
  const shape = random.pick<Shape>([
    [`INSERT INTO users (name, data) VALUES (?, ?) ${returning}`, anyName, anyValue],
    [
      `INSERT INTO posts (user_id, name, data) VALUES (?, 'a', ?), (?, 'b', ?) ${returning}`,
      anyId,
      anyValue,
      anyId,
      anyValue,
    ],
    [
      `INSERT INTO options (name, data) VALUES (:name, :data) ON CONFLICT DO UPDATE SET data = excluded.data ${returning}`,
      anyStatus,
      anyValue,
    ],
    [`UPDATE posts SET data = ? WHERE id = ? ${returning}`, anyValue, anyId],
    [
      `UPDATE posts SET score = score + 1 WHERE id IN (SELECT id FROM posts ORDER BY name LIMIT ?) ${returning}`,
      anyLimit,
    ],
    [
      `UPDATE posts SET score = score + 1 WHERE id < 5 RETURNING id, iif(id = ? % 6, ${anyObstacle(random)}, score)`,
      anyId,
    ],
    [`DELETE FROM ${random.pick(['users', 'posts'])} WHERE id = ? ${returning}`, anyId],
  ]);
  return templateOf(random, shape);
}

/** Each argument often keeps its value. Sometimes one is missing, or there is one too many. */
function templateOf(random: SeededRandom, [sql, ...makers]: Shape): Template {
  const names = sql.match(/[:@$][a-z]+/g);
  let values = makers.map((make) => make(random));
  return () => {
    values = values.map((value, i) => (random.chance(0.35) ? value : makers[i]!(random)));
    const args = random.chance(0.9)
      ? values
      : random.pick([[], values.slice(0, -1), [...values, text('more')]]);
    const rest = { sql, want_rows: random.chance(0.93) };
    if (names === null || random.chance(0.3)) return { ...rest, args };
    const named = args.map((value, i) => ({ name: (names[i] ?? ':other').slice(random.below(2)), value }));
    return { ...rest, named_args: named.toReversed() };
  };
}

/** Changes the columns or the plans of statements that have already run. */
export function anySchemaChange(random: SeededRandom): string {
  const table = random.pick(['users', 'posts']);
  return random.pick([
    `ALTER TABLE ${table} ADD COLUMN c${random.id(3)} ${random.pick(['TEXT', 'INTEGER', 'REAL'])} DEFAULT 7`,
    `ALTER TABLE ${table} RENAME COLUMN data TO ${random.pick(['DATA', 'Data', 'dAtA'])}`,
    'ALTER TABLE users DROP COLUMN "é""x"',
    `DROP INDEX posts_name; CREATE INDEX posts_name ON posts (${random.pick(['name', 'name COLLATE NOCASE', 'data'])})`,
    `DROP TABLE options; CREATE TABLE options (name TEXT PRIMARY KEY, data ${random.pick(TYPES)})`,
    `DROP VIEW feed; CREATE VIEW feed AS SELECT data, name, id FROM ${table}`,
  ]);
}

const setting = (name: string, value: string | number): readonly [string, string] => [
  `PRAGMA ${name} = ${value}`,
  `PRAGMA ${name}`,
];
const COUNTERS = 'SELECT last_insert_rowid(), changes(), total_changes()';

/** A statement that leaves state on its stream, and one that shows that state. */
export const STATES: readonly (readonly [leave: string, show: string])[] = [
  setting('foreign_keys', 'OFF'),
  setting('query_only', 'ON'),
  setting('recursive_triggers', 'ON'),
  setting('defer_foreign_keys', 'ON'),
  setting('ignore_check_constraints', 'ON'),
  setting('busy_timeout', 54_321),
  setting('cache_size', 77),
  ['PRAGMA case_sensitive_like = ON', "SELECT count(*) FROM users WHERE name LIKE 'NAME-1%'"],
  ['PRAGMA reverse_unordered_selects = ON', 'SELECT id FROM users LIMIT 2'],
  ['CREATE TEMP TABLE scratch AS SELECT 1 AS a', 'SELECT * FROM scratch'],
  ['CREATE TEMP VIEW events AS SELECT 1 AS hidden', 'SELECT * FROM events LIMIT 1'],
  ["INSERT INTO events (what) VALUES ('a'), ('b')", COUNTERS],
  ["INSERT OR FAIL INTO events (id) VALUES (NULL), ('x')", COUNTERS],
  ['UPDATE posts SET status = status WHERE id < 9', COUNTERS],
  ['BEGIN', 'SELECT count(*) FROM events'],
  ['BEGIN IMMEDIATE', 'INSERT INTO events DEFAULT VALUES RETURNING id'],
  ['BEGIN TRANSACTION READONLY', 'INSERT INTO events DEFAULT VALUES RETURNING id'],
  ['SAVEPOINT open', 'INSERT INTO events DEFAULT VALUES RETURNING id'],
];
