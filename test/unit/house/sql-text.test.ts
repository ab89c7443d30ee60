/**
 * SQL text is read in compute-node/engine/sql/. Other code asks SQLite or those readers, because a search of its own
 * also finds a word in a comment, a string or a name (docs/internals/sql-engine.md#sql-text).
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';

const root = resolve(import.meta.dirname, '../../..');
const READERS = 'compute-node/engine/sql/';
const sources = ['compute-node', 'client', 'cli', 'console']
  .flatMap((folder) =>
    readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' }).map((path) => `${folder}/${path}`),
  )
  .filter((path) => /\.tsx?$/.test(path) && !path.startsWith(READERS) && !path.includes('node_modules'))
  .map((path) => ({ path, source: readFileSync(join(root, path), 'utf8') }));

/** The files that may turn text into tokens, by their reason and the ends of their paths. */
const MAY_LEX: Readonly<Record<string, readonly string[]>> = {
  'parses a language of its own': [
    'timelines/sql/parse.ts',
    'deploy/plan/maps.ts',
    'diff/restore-select.ts',
    'analytics/check-statement.ts',
    'analytics/copy-client.ts',
  ],
  'splits, completes or rewrites text': [
    'shell/splitter.ts',
    'screens/sql/statements.ts',
    'screens/sql/completion.ts',
    'migrate/formats/comments.ts',
    'insights/pattern.ts',
    'mcp/plan-query.ts',
    'concurrent/insert-syntax.ts',
  ],
  'looks inside expressions and the statements that write rows': [
    'session/write-counts.ts',
    'diff/defaults.ts',
    'diff/volatile.ts',
    'deploy/online/index-fills.ts',
    'deploy/online/observe.ts',
    'deploy/online/row-writes.ts',
    'deploy/online/trace.ts',
    'deploy/online/values.ts',
    'deploy/rules/statement-writes.ts',
    'migrate/foreign-keys.ts',
    'migrate/formats/effects.ts',
    'embedded-replicas/client-syntax.ts',
    'embedded-replicas/libsql/expression.ts',
  ],
  'compares two texts token by token': [
    'diff/definitions.ts',
    'deploy/plan/indexes.ts',
    'deploy/replay/compare.ts',
  ],
};

/** The files that may search SQL text. */
const MAY_SEARCH: Readonly<Record<string, readonly string[]>> = {
  'only spares work, and then a reader or SQLite decides': [
    'short-path/plan.ts',
    'session/stream-settings.ts',
    'timelines/sql/find.ts',
    'dump/single-quotes.ts',
    'insights/insights.ts',
    'models/calls.ts',
    'vectors/index-definition.ts',
    'vectors/libsql-graph.ts',
    'screens/data/side-effects.ts',
  ],
  'chooses a thread, a hint or when to stop, and changes no result': [
    'pool/keeps-thread.ts',
    'commands/sql.ts',
    'shell/completion.ts',
    'shell/error-place.ts',
    'shell/write-progress.ts',
    'screens/sql/completion.ts',
  ],
  'matches, from its first character, the exact text that a known program writes': [
    'sqlite/raw-index-reads.ts',
    'commands/upgrade-volumes.ts',
    'http/rust-transactions.ts',
    'deploy/server/routes.ts',
    'import/vector-indexes.ts',
  ],
  "reads what is not SQLite's SQL: DuckDB's, a flag, a comment, any file, or a NUL": [
    'analytics/counterexamples.ts',
    'deploy/follow-options.ts',
    'migrate/formats/markers.ts',
    'migrate/accounting.ts',
    'previews/masked-copies.ts',
  ],
};

const LEXER_IMPORT =
  /import \{[^}]*\b(?:tokensOf|tokenAt|statementTokens|TokenReader)\b[^}]*\} from '[^']*\/sql\//;
const KEYWORD =
  '(?:CREATE|ALTER|DROP|SELECT|INSERT|UPDATE|DELETE|PRAGMA|BEGIN|WHERE|UNIQUE|CONFLICT|AUTOINCREMENT|REFERENCES|WITHOUT)';
const SQL_VALUE = String.raw`(?:\w+\??\.)*(?:sql|\w+Sql|createTable)`;
const SEARCHES: readonly RegExp[] = [
  // A pattern or a substring is looked for in a value with such a name.
  new RegExp(String.raw`(?:/[a-z]*|\b[A-Z_]+)\.(?:test|exec)\(${SQL_VALUE}\b`),
  new RegExp(
    String.raw`\b${SQL_VALUE}(?:\.to\w+Case\(\))?\??\.(?:includes|startsWith|endsWith|match|matchAll|search)\(`,
  ),
  // A pattern has a keyword and what may follow it, so it is not for a single word.
  new RegExp(
    String.raw`(?:^|[ (])/(?![*/ ])[^/ ]*(?<![-a-z\d_]|\[)(?:\\b)?${KEYWORD}(?:\|\w+)*\)?(?:\\[sb]| [A-Z(])`,
    'i',
  ),
  // A query searches the text of a definition.
  /\bsql\)? (?:NOT )?(?:LIKE|GLOB|REGEXP) |\binstr\((?:\w+\()?(?:\w+\.)?sql\b/,
];

/** A comment, a pattern for one of SQLite's errors or for a PEM file, or a comparison of the whole text with a word. */
const HARMLESS = /^\s*(?:\/\/|\/?\*)|constraint failed|-----BEGIN|\/\^[\w(?:|)]+\$\/i?\.test\(/;

function searchesSql(source: string): boolean {
  const code = source.split('\n').filter((line) => !HARMLESS.test(line));
  return code.some((line) => SEARCHES.some((search) => search.test(line)));
}

/** Also fails for an entry that is no longer needed. */
function expectOnly(allowed: typeof MAY_LEX, isFound: (source: string) => boolean): void {
  const ends = Object.values(allowed).flat();
  const found = sources.filter(({ source }) => isFound(source)).map(({ path }) => path);
  const named = found.map((path) => ends.find((end) => path.endsWith(`/${end}`)) ?? path);
  expect(named.sort()).toEqual(ends.sort());
}

it('only the listed files use the lexer: extend a reader in engine/sql/ instead', () => {
  expectOnly(MAY_LEX, (source) => LEXER_IMPORT.test(source));
});

it('only the listed files search SQL text: ask SQLite, or a reader in engine/sql/', () => {
  expectOnly(MAY_SEARCH, searchesSql);
});

it.each([
  [String.raw`const isUnique = /^create\s+unique/i.test(text);`, true],
  [String.raw`const WRITES = /\b(?:INSERT|REPLACE)\b/i;`, true],
  ['if (MENTION.test(object.sql)) return;', true],
  ["if (tableSql.toLowerCase().includes('rowid')) return;", true],
  ['query("SELECT name FROM sqlite_schema WHERE sql LIKE \'%autoincrement%\'");', true],
  ["query('SELECT 1 FROM sqlite_schema s WHERE instr(lower(s.sql), ?)');", true],
  ['const isWrite = /^(?:INSERT|UPDATE)$/.test(verbOf(sql));', false],
  ['database.exec(sql);', false],
])('judges %s', (source, expected) => expect(searchesSql(source)).toBe(expected));
