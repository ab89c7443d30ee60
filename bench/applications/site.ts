/**
 * A content management system, in one volume or in one for each of 200 customers. An article consists of blocks of
 * six types, and one select of nested JSON aggregates loads it. Limits, offsets and patterns change with each call.
 */
import { anyId, payload } from '../workloads/rows.ts';
import { type Application, type Call, type Case, callOf, fill, quoted } from './application.ts';

const ARTICLES = 200;
const CUSTOMERS = 200;
/** This many articles have slugs that differ only in their last digit. */
const SLUGS_PER_PREFIX = 10;

const ARTICLE = ['id', 'slug', 'title', 'excerpt', 'status', 'views', 'updated_at'];
const STYLE = ['background_color', 'text_alignment', 'padding_top', 'padding_bottom', 'container_width'];
const BLOCK = [
  'heading',
  'body',
  'appearance',
  'media_url',
  'media_caption',
  'anchor',
  'block_name',
  ...STYLE,
];
const LINK = ['link_type', 'link_label', 'link_url', 'link_target', 'link_appearance'];
const BLOCK_TABLES = ['hero', 'content', 'gallery', 'quote', 'call_to_action', 'archive'].map(
  (type) => `articles_blocks_${type}`,
);

/** Each article has blocks of half of the types, and each block has one link. */
function childTable(table: string, parent: string, columns: readonly string[], parentId: string): string[] {
  return [
    `CREATE TABLE ${table} (id INTEGER PRIMARY KEY, _parent_id INTEGER NOT NULL REFERENCES ${parent} (id) ON DELETE CASCADE,
       _order INTEGER NOT NULL, ${columns.map((name) => `${name} TEXT`).join(', ')})`,
    `CREATE INDEX ${table}_parent ON ${table} (_parent_id)`,
    fill(table, ARTICLES / 2, `i, ${parentId}, 1, ${columns.map((name) => `'${name} ' || i`).join(', ')}`),
  ];
}

const SCHEMA = [
  `CREATE TABLE articles (id INTEGER PRIMARY KEY, slug TEXT COLLATE NOCASE NOT NULL UNIQUE, title TEXT, excerpt TEXT,
     status TEXT DEFAULT 'draft', views INTEGER, updated_at TEXT)`,
  fill(
    'articles',
    ARTICLES,
    `i, 'article-' || (999 + i), 'The title of article ' || i, 'What’s new in "part ' || i || '", in a sentence for the front page',
     'published', i * 37, '2026-03-01T12:00:00.' || (100 + i) || 'Z'`,
  ),
  ...BLOCK_TABLES.flatMap((table, index) => [
    ...childTable(table, 'articles', BLOCK, `2 * i - ${index % 2}`),
    ...childTable(`${table}_links`, table, LINK, 'i'),
  ]),
  `CREATE TABLE comments (id INTEGER PRIMARY KEY, article_id INTEGER NOT NULL REFERENCES articles (id), author TEXT, body TEXT,
     status TEXT DEFAULT 'pending')`,
  'CREATE INDEX comments_article ON comments (article_id)',
];

/** Returns a subquery that gives the child rows as a JSON array. */
function children(table: string, parentAlias: string, values: string): string {
  const alias = `articles_${table}`;
  return [
    `(select coalesce(json_group_array(json_array("_order", "id", ${values})), json_array()) as "data"`,
    `from (select * from "${table}" "${alias}" where "${alias}"."_parent_id" = "${parentAlias}"."id"`,
    `order by "${alias}"."_order" asc) "${alias}")`,
  ].join(' ');
}

function blocks(table: string): string {
  const links = children(`${table}_links`, `articles_${table}`, quoted(LINK));
  return `${children(table, 'articles', `${quoted(BLOCK)}, ${links}`)} as "_${table}"`;
}

const SELECT = `select ${quoted(ARTICLE)}`;
const POINT = `${SELECT} from "articles" where "articles"."id" = ?`;
const PAGE = `${SELECT} from "articles" where "articles"."status" = ? order by "articles"."id" desc limit ? offset ?`;
const DOCUMENT = `${SELECT}, ${BLOCK_TABLES.map(blocks).join(', ')} from "articles" where "articles"."id" >= ? order by "articles"."id" limit ?`;
const LIKE = `${SELECT} from "articles" where "articles"."slug" like ? order by "articles"."slug"`;
const INSERT =
  'insert into "comments" ("article_id", "author", "body") values (?, ?, ?) returning "id", "article_id", "author", "body", "status"';

const point = (): Call => callOf(POINT, [anyId(ARTICLES)], 1);
const insert = (): Call => callOf(INSERT, [anyId(ARTICLES), `reader ${anyId(1e6)}`, payload()], 1);

function page(): Call {
  const limit = 9 + anyId(31);
  return callOf(PAGE, ['published', limit, anyId(ARTICLES - limit)], limit);
}

function document(): Call {
  const limit = anyId(3);
  return callOf(DOCUMENT, [anyId(ARTICLES - limit), limit], limit);
}

function like(): Call {
  return callOf(LIKE, [`article-${99 + anyId(ARTICLES / SLUGS_PER_PREFIX)}%`], SLUGS_PER_PREFIX);
}

const MANY = `select ${quoted(ARTICLE)} from "articles", (values (1), (2), (3), (4), (5)) as "copy" where "id" <= ${ARTICLES} order by "id"`;

function casesOf(group: string, volumes: number): Case[] {
  const usual = { volumes, warmUpCalls: 2_000 } as const;
  return [
    { ...usual, name: `${group}/point`, next: point },
    { ...usual, name: `${group}/page`, next: page },
    { ...usual, name: `${group}/1000-rows`, next: () => callOf(MANY, [], 5 * ARTICLES), warmUpCalls: 300 },
    { ...usual, name: `${group}/document`, next: document, warmUpCalls: 1_200 },
    { ...usual, name: `${group}/like`, next: like },
    { ...usual, name: `${group}/insert`, next: insert, warmUpCalls: 800 },
  ];
}

export const SITE: Application = {
  title: `A content site in one volume and in ${CUSTOMERS}, through @libsql/client with bound tokens`,
  schema: SCHEMA,
  cases: [...casesOf('site', 1), ...casesOf(`${CUSTOMERS}-sites`, CUSTOMERS)],
};
