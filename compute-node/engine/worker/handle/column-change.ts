/**
 * Parses libSQL's `ALTER TABLE t ALTER COLUMN c TO c TEXT NOT NULL …`, which SQLite does not support. The new
 * declaration replaces the old one in the table's CREATE statement. alter-column.ts decides which changes are
 * allowed.
 */
import { type Token, tokensOf } from '../../sql/tokens.ts';
import { firstWords } from '../../sql/words.ts';

const BEFORE_IT = /^[\s;]*/;

export interface ColumnChange {
  /** The schema name, or null if the table name is unqualified. */
  readonly schema: string | null;
  readonly table: string;
  readonly column: string;
  /** The name at the start of the new declaration, which must equal `column`. */
  readonly declared: string;
  readonly declaration: string;
  /** The offset in the parsed text at which the statement ends, including its semicolon. */
  readonly end: number;
}

/** Parses the first statement of `text`. Returns null if it is not an ALTER COLUMN. */
export function parseColumnChange(text: string): ColumnChange | null {
  if (firstWords(text, 1)[0] !== 'ALTER') return null;
  const offset = BEFORE_IT.exec(text)?.[0].length ?? 0;
  const sql = text.slice(offset);
  const tokens = tokensOf(sql, true);
  let next = 0;
  const word = (wanted: string): boolean => {
    const token = tokens[next];
    if (token?.kind !== 'word' || token.text.toUpperCase() !== wanted) return false;
    next += 1;
    return true;
  };
  const name = (): string | null => {
    const token = tokens[next];
    if (token?.kind !== 'word' && token?.kind !== 'quoted') return null;
    next += 1;
    return token.text;
  };
  if (!word('ALTER') || !word('TABLE')) return null;
  const first = name();
  let table = first;
  if (tokens[next]?.text === '.') {
    next += 1;
    table = name();
  }
  if (!word('ALTER') || !word('COLUMN')) return null;
  const column = name();
  if (!word('TO')) return null;
  const from = tokens[next]?.at ?? 0;
  const declared = name();
  if (table === null || column === null || declared === null) return null;
  const written = tokens.filter(({ kind }) => kind !== 'semicolon' && kind !== 'end');
  return {
    schema: table === first ? null : first,
    table,
    column,
    declared,
    declaration: sql.slice(from, written.at(-1)?.end),
    end: offset + (tokens.at(-1)?.end ?? 0),
  };
}

/** Replaces the declaration of column `index` in a CREATE TABLE from sqlite_schema. Columns come first. */
export function replaceColumn(createSql: string, index: number, declaration: string): string {
  let depth = 0;
  let column = 0;
  const own: Token[] = [];
  for (const token of tokensOf(createSql)) {
    const isSign = token.kind === 'other';
    if (isSign && token.text === ')') depth -= 1;
    if (depth === 1 && isSign && token.text === ',') column += 1;
    else if (depth >= 1 && column === index) own.push(token);
    if (isSign && token.text === '(') depth += 1;
    if (depth === 0 && own.length > 0) break;
  }
  return `${createSql.slice(0, own[0]?.at)}${declaration}${createSql.slice(own.at(-1)?.end)}`;
}

interface CheckConstraint {
  readonly expression: string;
  /** Every word and quoted name in the expression, in lower case. */
  readonly names: readonly string[];
}

/** Returns the CHECK constraints in a CREATE TABLE statement or in a column's declaration. */
export function checksOf(sql: string): readonly CheckConstraint[] {
  const tokens = tokensOf(sql);
  return tokens.flatMap(({ kind, text }, at) => {
    if (kind !== 'word' || text.toUpperCase() !== 'CHECK') return [];
    const inside: Token[] = [];
    let depth = 1;
    for (const token of tokens.slice(at + 2)) {
      if (token.kind === 'other' && token.text === '(') depth += 1;
      if (token.kind === 'other' && token.text === ')') depth -= 1;
      if (depth === 0) break;
      inside.push(token);
    }
    // The tokenizer reads `a-b` as one word, for the names of volumes.
    const names = inside.flatMap((token) => (token.kind === 'word' ? token.text.split('-') : [token.text]));
    const expression = sql.slice(inside[0]?.at, inside.at(-1)?.end);
    return [{ expression, names: names.map((name) => name.toLowerCase()) }];
  });
}
