/** Recognizes the statements with which a dump of the sqlite3 tool writes SQLite's own tables. */
import { foldName } from './names.ts';
import { SAMPLE_TABLES } from './raw-indexes.ts';
import { writeHeadOf } from './row-statements.ts';
import { statementTokens } from './script.ts';
import { keywordOf } from './syntax.ts';
import type { Token } from './tokens.ts';

/** The tokens of such a statement, where `?` stands for a string. */
const ENTRIES = ['SQLITE_SCHEMA', 'SQLITE_MASTER'].map(
  (table) => `INSERT INTO ${table} ( TYPE , NAME , TBL_NAME , ROOTPAGE , SQL ) VALUES ( ? , ? , ? , 0 , ? )`,
);

/** Returns the virtual table if the first statement only inserts its entry into sqlite_schema, otherwise null. */
export function virtualTableEntryOf(sql: string): { readonly name: string; readonly sql: string } | null {
  const tokens = statementTokens(sql);
  if (!ENTRIES.includes(tokens.map(shapeOf).join(' '))) return null;
  const strings = tokens.filter(({ kind }) => kind === 'string').map(({ text }) => text);
  const [type = '', name = '', table, definition = ''] = strings;
  return foldName(type) === 'table' && table === name ? { name, sql: definition } : null;
}

/** Returns true for `INSERT INTO sqlite_stat4 VALUES …`, and for the older tables of samples. */
export function fillsSamples(sql: string): boolean {
  const tokens = statementTokens(sql);
  const head = writeHeadOf(tokens);
  if (head?.verb !== 'INSERT' || !SAMPLE_TABLES.includes(foldName(head.table))) return false;
  return keywordOf(tokens[head.next]) === 'VALUES';
}

function shapeOf(token: Token): string {
  if (token.kind === 'string') return '?';
  return token.kind === 'number' ? token.text : keywordOf(token);
}
