/** A forum with 20,000 posts, and the statements that query builders and ORMs write for it. Its limits are constant. */
import { anyId } from '../workloads/rows.ts';
import { type Application, type Call, callOf, fill, quoted, times } from './application.ts';

const USERS = 1_000;
const POSTS = 20_000;
const TEXTS = 300;
const INSERTED_ROWS = 50;

const USER = ['id', 'email', 'name', 'role', 'karma', 'created_at'];
const POST = ['id', 'user_id', 'slug', 'title', 'summary', 'score', 'created_at', 'deleted_at'];
const PROFILE = times(20, (i) => `preference_${i}`);

const SCHEMA = [
  'CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT, name TEXT, role TEXT, karma INTEGER, created_at INTEGER)',
  'CREATE TABLE posts (id INTEGER PRIMARY KEY, user_id INTEGER, slug TEXT, title TEXT, summary TEXT, score REAL, created_at INTEGER, deleted_at INTEGER)',
  'CREATE INDEX posts_user ON posts (user_id, id)',
  `CREATE TABLE profiles (user_id INTEGER PRIMARY KEY, ${PROFILE.map((name) => `${name} TEXT`).join(', ')})`,
  'CREATE TABLE visits (id INTEGER PRIMARY KEY, a INTEGER, b TEXT, c TEXT, d REAL, e INTEGER, f TEXT, g INTEGER, h TEXT)',
  // Each SQLite connection parses these tables too.
  ...times(
    30,
    (i) =>
      `CREATE TABLE other${i} (id INTEGER PRIMARY KEY, owner INTEGER NOT NULL, code TEXT UNIQUE, title TEXT, state TEXT DEFAULT 'new', at INTEGER)`,
  ),
  fill(
    'users',
    USERS,
    `i, 'user' || i || '@example.com', 'User Number ' || i, 'member', i * 7, 1700000000000 + i`,
  ),
  fill('profiles', USERS, `i, ${PROFILE.map((_, i) => `'value ${i}'`).join(', ')}`),
  fill(
    'posts',
    POSTS,
    `i, 1 + (i - 1) / ${POSTS / USERS}, 'a-post-about-' || i, 'A post about the number ' || i,
     CASE WHEN i % 10 = 0 THEN 'It’s a "café" summary' ELSE 'This is a plain summary' END
       || ' of about one hundred characters, as a list in an application would show: ' || i,
     (i % 500) / 100.0, 1700000000000 + i, NULL`,
  ),
];

function aliased(table: string, columns: readonly string[]): string {
  return columns.map((column) => `"${table}"."${column}" AS "${table}_${column}"`).join(', ');
}

const POINT = `select ${quoted(USER)} from "users" where "users"."id" = ?`;
const PAGE = `select ${quoted(POST)} from "posts" where "posts"."id" > ? order by "posts"."id" limit ?`;
const JOIN = [
  `SELECT ${aliased('Post', POST)}, ${aliased('Post__author', USER)}, ${aliased('Post__author__profile', PROFILE)}`,
  'FROM "posts" "Post" LEFT JOIN "users" "Post__author" ON "Post__author"."id" = "Post"."user_id"',
  'LEFT JOIN "profiles" "Post__author__profile" ON "Post__author__profile"."user_id" = "Post__author"."id"',
  'WHERE "Post"."id" = ? AND "Post"."deleted_at" IS NULL LIMIT 1',
].join(' ');
const AGGREGATE = [
  `select ${quoted(USER)},`,
  `(select coalesce(json_group_array(json_object(${POST.map((name) => `'${name}', "agg"."${name}"`).join(', ')})), '[]')`,
  `from (select ${quoted(POST)} from "posts" where "posts"."user_id" = "users"."id" order by "id" desc limit ?) as "agg")`,
  'as "posts" from "users" where "users"."id" = ?',
].join(' ');
const VARIANTS = times(
  TEXTS,
  (i) =>
    `select ${aliased('p', POST)}, "u"."name" as "name${i}" from "posts" "p" join "users" "u" on "u"."id" = "p"."user_id" where "p"."id" = ?`,
);
const INSERT = `insert into "visits" (${quoted([...'abcdefgh'])}) values ${times(INSERTED_ROWS, () => '(?, ?, ?, ?, ?, ?, ?, ?)').join(', ')}`;

const point = (): Call => callOf(POINT, [anyId(USERS)], 1);
const page = (rows: number): Call => callOf(PAGE, [anyId(POSTS - rows), rows], rows);
const join = (): Call => callOf(JOIN, [anyId(POSTS)], 1);
const aggregate = (): Call => callOf(AGGREGATE, [10, anyId(USERS)], 1);

/** The share of the k-th text is about proportional to 1 / k. */
function variant(): Call {
  return callOf(VARIANTS[Math.floor((TEXTS + 1) ** Math.random()) - 1]!, [anyId(POSTS)], 1);
}

function batch(): Call {
  const calls = [point(), point(), point(), page(5), page(5)];
  return {
    statements: calls.flatMap(({ statements }) => statements),
    rows: calls.reduce((sum, { rows }) => sum + rows, 0),
  };
}

function insert(): Call {
  const rows = times(INSERTED_ROWS, () => [
    anyId(USERS),
    'page_view',
    `/posts/${anyId(POSTS)}`,
    anyId(1e4) / 100,
    1.7e12 + anyId(1e9),
    'en-GB',
    anyId(9),
    null,
  ]);
  return callOf(INSERT, rows.flat(), 0);
}

const USUAL = { client: 'light HTTP', volumes: 1, warmUpCalls: 3_000 } as const;

export const FORUM: Application = {
  title: 'A forum, through a light client',
  schema: SCHEMA,
  hasTokens: false,
  cases: [
    { ...USUAL, name: 'forum/point', next: point },
    { ...USUAL, name: 'forum/20-rows', next: () => page(20) },
    { ...USUAL, name: 'forum/join', next: join, mostOfPostgres: 1 },
    { ...USUAL, name: 'forum/aggregate', next: aggregate },
    { ...USUAL, name: 'forum/300-texts', next: variant },
    { ...USUAL, name: 'forum/batch', next: batch, mostOfPostgres: 1 },
    { ...USUAL, name: 'forum/1000-rows', next: () => page(1_000), warmUpCalls: 200 },
    {
      ...USUAL,
      name: 'forum/websocket',
      next: point,
      client: 'light WebSocket',
      warmUpCalls: 10_000,
    },
    { ...USUAL, name: 'forum/insert', next: insert, warmUpCalls: 800 },
  ],
};
